"""Find out whether a file is open to every user of the node."""

import os
import stat
from pathlib import Path


def is_public(file: str) -> bool:
    """Others may read the file, and pass each folder above it."""
    path = Path(os.path.realpath(file))
    try:
        return bool(path.stat().st_mode & stat.S_IROTH) and all(up.stat().st_mode & stat.S_IXOTH for up in path.parents)
    except OSError:
        return False
