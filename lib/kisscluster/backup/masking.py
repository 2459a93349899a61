"""Keep passwords out of a store that is not encrypted. Values such as `extra` and `backup` can have them."""

import re
import shlex

from kisscluster.backup.store.restic import without_password

HIDDEN = "***"
WORDS = r"passw(?:or[dt]|d)?|passphrase|(?<!-)secret|token"  # QEMU's password-secret only names an object
KEYS = rf"(?:{WORDS}|\b(?:pass|data|o?sk|key))=|\b(?:string|value)=(?!\d+(?![\w.-]))"
OPTION = re.compile(rf"({KEYS})(?:,,|[^,])+", re.I)  # QEMU's options have a comma twice
MEMBER = re.compile(rf"""((?:{WORDS}|"data)\\?"\s*:\s*)\\?"(?:\\.|[^"\\])*"?""", re.I)  # of QEMU's JSON options
ISCSI = re.compile(r"(iscsi://[^%/@\s]*%)[^@\s]{1,255}@")  # a CHAP secret has at most 255 characters


def masked(value: str) -> str:
    """`value`: parsed already, so that its only quotes are a shell's."""
    value = ISCSI.sub(rf"\1{HIDDEN}@", without_password(value))
    if not OPTION.search(value) and not MEMBER.search(value):
        return value
    try:
        words = [MEMBER.sub(rf'\1"{HIDDEN}"', word) for word in shlex.split(value)]
    except ValueError:
        return HIDDEN
    return shlex.join(OPTION.sub(rf"\1{HIDDEN}", word) for word in words)
