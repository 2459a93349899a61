"""Temporary folders, and the free space that has to remain beside them."""

import os
import re
import shutil
import sys
import tempfile

RESERVE = 1 << 28  # bytes that stay free for the node's own files


def remove_leftovers(parent: str) -> None:
    """Remove the folders of this program's dead predecessors."""
    program = os.path.basename(sys.argv[0])
    for name in os.listdir(parent):
        found = re.fullmatch(rf"{re.escape(program)}\.(\d+)(\..*)?", name)
        if found and not os.path.exists(f"/proc/{found[1]}"):
            shutil.rmtree(f"{parent}/{name}", ignore_errors=True)


def own_folder(parent: str) -> str:
    """Create a folder for this process in `parent`."""
    remove_leftovers(parent)
    return tempfile.mkdtemp(prefix=f"{os.path.basename(sys.argv[0])}.{os.getpid()}.", dir=parent)


def leaves_room(found: os.statvfs_result, reserve: int = RESERVE, size: int = 0) -> bool:
    """Whether `reserve` bytes, or a tenth of a small file system, stay free after writing `size` bytes."""
    return found.f_bavail * found.f_frsize - size >= min(reserve, found.f_blocks * found.f_frsize // 10)
