"""Earlier versions of the project, out of this checkout's history."""

from __future__ import annotations

import subprocess
from pathlib import Path

from tests.lab.build import CHECKOUT


def git(*arguments: str) -> bytes:
    """The checkout may belong to another user than the one that runs the tests."""
    return subprocess.check_output(["git", "-c", "safe.directory=*", *arguments], cwd=CHECKOUT)


def extract(tree: str, folder: Path, *paths: str) -> Path:
    """Unpack COMMIT or COMMIT:FOLDER into `folder`, and return that. With `paths`, unpack only those."""
    folder.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "-x", "-C", folder], input=git("archive", tree, *paths), check=True)
    return folder
