"""The file with the pair's secret."""

import os
from pathlib import Path

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.secret import read_secret


def test_secret_must_exist_and_be_private_and_long_enough(tmp_path: Path) -> None:
    file = tmp_path / "secret"
    with pytest.raises(Failure, match="kc-keygen"):
        read_secret(str(file))
    file.write_text("x" * 64 + "\n")
    for mode, good in ((0o600, True), (0o640, False), (0o604, False), (0o400, True)):
        file.chmod(mode)
        if good:
            assert read_secret(str(file)) == b"x" * 64
        else:
            with pytest.raises(Failure, match="0600"):
                read_secret(str(file))
    file.chmod(0o600)
    file.write_text("short")
    with pytest.raises(Failure, match="32"):
        read_secret(str(file))


def test_named_pipe_is_refused_as_the_file_with_the_shared_secret(tmp_path: Path) -> None:
    os.mkfifo(tmp_path / "secret", 0o600)
    with pytest.raises(Failure, match="32"):
        read_secret(str(tmp_path / "secret"))
