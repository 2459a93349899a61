"""Output for a terminal: colours, and tables without control characters."""

import os
import sys
from collections.abc import Sequence

from kisscluster.base.state import printable


def paint(text: str, colour: int) -> str:
    bare = not sys.stdout.isatty() or os.environ.get("TERM") == "dumb" or os.environ.get("NO_COLOR")
    return text if bare else f"\x1b[{colour}m{text}\x1b[0m"


def print_table(lines: Sequence[tuple[str, ...]]) -> None:
    """The last column may be empty."""
    widths = [max(map(len, column)) for column in zip(*lines, strict=True)]
    for line in lines:
        cells = [text.ljust(width) for text, width in zip(line[:-1], widths, strict=False)]
        print(printable("  ".join(["", *cells, line[-1]])).rstrip())
