"""Output for a terminal: colours, and tables without control characters."""

import os
import sys
from collections.abc import Sequence

from kisscluster.base.state import printable


def has_colours() -> bool:
    return sys.stdout.isatty() and os.environ.get("TERM") != "dumb" and not os.environ.get("NO_COLOR")


def paint(text: str, colour: int) -> str:
    return f"\x1b[{colour}m{text}\x1b[0m" if has_colours() else text


def print_table(lines: Sequence[tuple[str, ...]]) -> None:
    """The last column may be empty."""
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    for line in lines:
        cells = [text.ljust(width) for text, width in zip(line[:-1], widths, strict=False)]
        print(printable("  ".join(["", *cells, line[-1]])).rstrip())
