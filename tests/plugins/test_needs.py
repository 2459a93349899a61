"""The tests on a machine that lacks a privilege or a program, and in a checkout without history."""

import os
import subprocess
from pathlib import Path

import pytest

from tests.lab import host
from tests.plugins import toy_checkout
from tests.runner.part import PYTEST

TESTS = """\
import pytest
from tests.lab import build, history
@pytest.mark.needs("namespaces")
def test_privilege(): pass
@pytest.mark.needs("no-such-program")
def test_program(): pass
def test_history(): history.git("log")
def test_sources(): assert "pyproject.toml" in build.source_names() and "build/ignored" not in build.source_names()
"""
COMMIT = "git init -q && git add . && git -c user.name=a -c user.email=a@example.org commit -qm first"


def run_confined(top: Path, ci: str, preparation: str) -> subprocess.CompletedProcess[str]:
    toy_checkout.create(top)
    toy_checkout.write(top / "tests/test_it.py", TESTS)
    toy_checkout.write(top / "build/ignored", "")
    subprocess.run(preparation, shell=True, cwd=top, check=True)
    confine = [] if host.obstacle("namespaces") else ["setpriv", "--bounding-set=-sys_admin"]
    return subprocess.run([*confine, *PYTEST], cwd=top, env={**os.environ, "CI": ci}, capture_output=True, text=True)


@pytest.mark.parametrize(("preparation", "remedy"), [
    ("true", "git clone"), (COMMIT, "git clone"),
    (f"{COMMIT} && git rev-parse HEAD > .git/shallow", "git fetch --unshallow"),
], ids=["archive", "imported archive", "shallow clone"])
def test_tests_that_cannot_run_are_skipped_with_the_remedy(tmp_path: Path, preparation: str, remedy: str) -> None:
    done = run_confined(tmp_path, "", preparation)
    assert done.returncode == 0 and "1 passed, 3 skipped" in done.stdout, done.stdout + done.stderr
    for advice in (remedy, "run the tests as root", "no-such-program is not installed; type: make deps"):
        assert advice in done.stdout


def test_tests_that_cannot_run_fail_in_ci(tmp_path: Path) -> None:
    done = run_confined(tmp_path, "true", "true")
    assert done.returncode == 1 and "1 failed, 1 passed, 2 errors" in done.stdout, done.stdout + done.stderr
    assert "CI may leave out no test, but " in done.stdout
