"""Keep passwords out of a store that is not encrypted. Definitions can have them in `extra`, `backup` and comments."""

import re

from kisscluster.backup.store.restic import without_password

HIDDEN = "***"
WORDS = r"(?:passw(?:or[dt]|d)?|passphrase|secret|token)"
IN_OPTION = re.compile(rf"""((?:{WORDS}|\b(?:pass|data|o?sk|key|string|value))=\\?["']?)(?:,,|[^\s,"'\\])+""", re.I)
IN_COMMENT = re.compile(rf"((?:^|[\s+-])#.*?{WORDS}\b[: =]).*", re.I | re.M)


def masked(text: str) -> str:
    return IN_COMMENT.sub(rf"\1 {HIDDEN}", IN_OPTION.sub(rf"\1{HIDDEN}", without_password(text)))
