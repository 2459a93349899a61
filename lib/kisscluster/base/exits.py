"""The exit codes of all commands (kisscluster(7)). Only OK permits the next step."""

import errno
import os
from enum import IntEnum

RESOURCE_ERRORS = [errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.EAGAIN]


class Exit(IntEnum):
    """kc-fence-peer and kc-check translate these into the codes of DRBD and of monitoring plugins."""

    OK = 0  # yes, done, or nothing to do
    NO = 1
    USAGE = 2
    UNAVAILABLE = 69  # something needed is not available
    BUG = 70
    AGAIN = 75  # stale or busy, try again
    PERMISSION = 77
    CONFIG = 78
    NO_QUORUM = 106
    UNSAFE = 107  # refused to protect data
    CANNOT_TELL = 112
    TIMEOUT = 124


class Failure(Exception):
    """An expected error, with its exit status and a message for the user."""

    def __init__(self, status: Exit, message: str) -> None:
        super().__init__(message)
        self.status = status


def is_out_of_resources(message: str) -> bool:
    """True if an error message shows that this node lacks resources. The guest is not at fault then."""
    return any(os.strerror(code) in message for code in RESOURCE_ERRORS)


def is_out_of_space(message: str) -> bool:
    """True if an error message has the system's words for a full disk. ssh and restic pass on no errno."""
    return any(words in message.lower() for words in ("no space left", "quota exceeded"))
