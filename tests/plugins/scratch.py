"""Temporary folders lie on a disk, and have short paths."""

from __future__ import annotations

import itertools
import os
import subprocess
import tempfile
from pathlib import Path

import pytest

_numbers = itertools.count()


def pytest_configure() -> None:
    """Debian 13's /tmp is a tmpfs. There QEMU's direct I/O refuses a disk whose size is no multiple of 4 KiB."""
    if subprocess.check_output(["stat", "--file-system", "--format=%T", tempfile.gettempdir()]) == b"tmpfs\n":
        os.environ["TMPDIR"] = tempfile.tempdir = "/var/tmp"


@pytest.fixture
def tmp_path(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A socket's path has at most 107 bytes. pytest's own fixture spends up to 32 of them on the test's name."""
    folder = tmp_path_factory.getbasetemp() / f"t{next(_numbers)}"
    folder.mkdir(mode=0o700)
    return folder
