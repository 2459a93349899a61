"""The text of a foreign file: its encoding, its lines, and those of them that cannot be read."""

import re
from contextlib import suppress

from kisscluster.base.config_text import UNREAD, as_text

CODE_PAGE = re.compile(r"""encoding *= *["'](windows-[0-9]+|iso-8859-[0-9]+|shift_jis|gbk|big5)["']""", re.I)
MAX_NAMED = 20  # items of a list in one message


def decode(content: bytes) -> str:
    """VMware Workstation writes its files in the code page of Windows, and names that at their start."""
    text = as_text(content)
    if UNREAD in text and (named := CODE_PAGE.search(text[:200])):
        with suppress(LookupError):
            return content.decode(named[1], errors="replace")
    return text


def numbered_lines(text: str) -> list[tuple[int, str]]:
    """The lines that are not blank, with their numbers. A file that was joined from two has a second BOM."""
    lines = (line.strip().strip("\0\x1a\ufeff\u200b").strip() for line in re.split(r"\r\n?|\n", text))
    return [(position, line) for position, line in enumerate(lines, 1) if line]


def local_name(name: str) -> str:
    """The name of an XML element or attribute without its namespace."""
    return name.rpartition("}")[2]


def some(names: list[str]) -> str:
    more = f" and {len(names) - MAX_NAMED} more" if len(names) > MAX_NAMED else ""
    return ", ".join(names[:MAX_NAMED]) + more
