"""Earlier versions of the project, out of this checkout's history."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.lab import build
from tests.lab.host import Unavailable

FIRST_RELEASE = "26c90a7"


def git(*arguments: str) -> bytes:
    """Raises Unavailable without the whole history."""
    if not (build.CHECKOUT / ".git").exists():
        raise Unavailable("this folder has no history of the releases; get the sources with git clone")
    if build.git("rev-parse", "--is-shallow-repository").strip() == b"true":
        raise Unavailable("this clone lacks the history of the releases; type: git fetch --unshallow")
    if not build.git("rev-list", "--ignore-missing", "--max-count=1", FIRST_RELEASE):
        raise Unavailable("this repository has another history than the releases; get the sources with git clone")
    return build.git(*arguments)


def extract(tree: str, folder: Path, *paths: str) -> Path:
    """Unpack COMMIT or COMMIT:FOLDER into `folder`, and return that. With `paths`, unpack only those."""
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", folder], input=git("archive", tree, *paths), check=True)
    return folder
