"""A file is replaced as a whole or not at all."""

import os
import resource
from pathlib import Path

import pytest

from kisscluster.base.atomic_write import replace


def test_atomic_write_on_a_full_disk_leaves_the_old_file_unchanged(tmp_path: Path) -> None:
    """write(2) first returns a short count, and fails only at the next call."""
    file = tmp_path / "web1.conf"
    file.write_text("before")
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (4096, hard))
    try:
        with pytest.raises(OSError) as error:
            replace(str(file), b"x" * 6000)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))
    assert error.value.filename == str(file)
    assert os.listdir(tmp_path) == ["web1.conf"] and file.read_text() == "before"


def test_atomic_write_can_copy_the_permissions_of_another_file(tmp_path: Path) -> None:
    secret, copy = tmp_path / "secret", tmp_path / "copy"
    secret.touch(mode=0o640)
    secret.chmod(0o640)
    copy.write_text("older")
    replace(str(copy), b"new", like=str(secret))
    assert (copy.read_text(), copy.stat().st_mode & 0o777) == ("new", 0o640)
