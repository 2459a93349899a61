"""Keep passwords out of a store that is not encrypted. Definitions can have them in `extra`, `backup` and comments."""

import re

from kisscluster.backup.store.restic import without_password

HIDDEN = "***"
WORDS = r"(?:passw(?:or[dt]|d)?|passphrase|(?<!-)secret|token)"  # QEMU's password-secret only names an object
KEYS = rf"(?:{WORDS}|\b(?:pass|data|o?sk|key))=|\b(?:string|value)=(?!\d+(?![\w.-]))"
# In quotes, or up to the next option. QEMU's options have a comma twice.
VALUE = r"""(\\?["']+).*?\2|(?:,,|(?! +-|\\?["']+(?: +-| *$))[^,\n])+"""
IN_OPTION = re.compile(rf"({KEYS})(?:{VALUE})", re.I | re.M)
IN_COMMENT = re.compile(rf"((?:^|[\s+-])#).*{WORDS}.*", re.I | re.M)


def masked(text: str) -> str:
    return IN_COMMENT.sub(rf"\1 {HIDDEN}", IN_OPTION.sub(rf"\1{HIDDEN}", without_password(text)))
