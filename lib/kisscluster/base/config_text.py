"""Read a configuration file, and format the errors in it."""

import os
import re

LARGEST = 64 << 10  # bytes; more than any real configuration needs
MAX_VALUE_LENGTH = 100  # characters of a value in an error message
UNREAD = "\ufffd"  # replaces bytes that are not valid UTF-8
COMMAND_KEYS = ("fence", "power_on")  # their values may contain a password
SHELL_KEYS = (*COMMAND_KEYS, "extra")  # their quotes and comments follow a shell's rules
SECRET = object()  # hides the value of a command, also under a misspelt key
MISSING = "missing"
TOP_MISTAKE = rf": section top, (key (\w+), ({MISSING})?.*)"  # the rest of a mistake() outside any section


def short(text: str) -> str:
    return text if len(text) <= MAX_VALUE_LENGTH else f"{text[:MAX_VALUE_LENGTH]}..."


def mistake(file: str, section: str, key: str, value: object, expected: str) -> str:
    """Format one error."""
    if value is None:
        shown = MISSING
    elif value is SECRET:
        shown = "value not shown"
    else:
        shown = f"value {short(repr(value))}"
    return f"{file}: section {short(section or 'top')}, key {short(key)}, {shown}: expected {expected}"


def as_text(found: bytes, errors: str = "replace") -> str:
    """Decode UTF-8, or UTF-16 with a byte order mark. Invalid bytes become UNREAD; no other encoding is guessed."""
    return found.decode("utf-16" if found.startswith((b"\xff\xfe", b"\xfe\xff")) else "utf-8-sig", errors)


def cut_off(text: str) -> list[tuple[str, str, str]]:
    """Find (key, value, comment) where `#` follows the value without a blank, and may be meant as part of it."""
    found = re.findall(r"""(?m)^[ \t]*(\w+)[ \t]*=[ \t]*([^\s'"#](?:[^'"#\r\n]*[^\s'"#])?)(#[^\r\n]*)""", text)
    return [(key, value, rest) for key, value, rest in found if key not in SHELL_KEYS]


def contents(file: str) -> bytes:
    """Read at most LARGEST + 1 bytes. Never blocks on a FIFO."""
    fd = os.open(file, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    try:
        return os.read(fd, LARGEST + 1)
    finally:
        os.close(fd)
