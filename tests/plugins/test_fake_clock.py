"""The faked clock reaches tests, commands and the ages of files."""

import getpass
import os
import subprocess
import time
from pathlib import Path

import pytest

from kisscluster.base.state import State
from tests.cli.night import Night
from tests.cli.node import FakeNode, until
from tests.runner.part import PYTEST, ROOT

NEW_YEAR = 4_102_444_800
pytestmark = pytest.mark.clock("2099-12-31T23:59:59.9")


def test_faked_clock_runs_on_into_the_new_year() -> None:
    until(lambda: time.gmtime()[:3] == (2100, 1, 1))


def test_files_keep_their_age_under_the_faked_clock(tmp_path: Path) -> None:
    begun, file = time.time(), tmp_path / "file"
    file.touch()
    age = State(str(tmp_path)).age("file")
    assert age is not None and age < time.time() - begun + 1
    os.utime(file, (0, NEW_YEAR - 60))
    assert file.stat().st_mtime == NEW_YEAR - 60


def test_forked_command_sees_the_faked_clock(tmp_path: Path) -> None:
    node = FakeNode(tmp_path)
    Night(node).run()
    assert NEW_YEAR - 1 <= int((node.run / "tried/backup/web1").read_text()) <= time.time()


def test_pytest_with_a_faked_clock_keeps_the_folders_of_other_running_pytests(tmp_path: Path) -> None:
    locks = [tmp_path / f"pytest-of-{getpass.getuser()}/pytest-{number}/.lock" for number in range(5)]
    for lock in locks:
        lock.parent.mkdir(parents=True)
        lock.touch()
    subprocess.run([*PYTEST, f"{__file__}::test_files_keep_their_age_under_the_faked_clock"], cwd=ROOT,
                   env={**os.environ, "TMPDIR": str(tmp_path)}, check=True)
    assert all(lock.exists() for lock in locks)
