"""The verdict of make test: what fails the run, and what CI tries once more."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.cli.node import status, until
from tests.runner import __main__ as runner
from tests.runner import part, worlds
from tests.runner.part import name_of

TESTS = """\
import os, subprocess, pytest

@pytest.mark.parametrize("number", range({count}))
def test_it(number):
    with open("left", "a") as left:
        print(subprocess.Popen(["sleep", "300"]).pid, file=left)
    again = os.path.exists(f"ran{{number}}")
    open(f"ran{{number}}", "w").close()
    assert again and {heals}, "the first failure"
"""


@pytest.mark.parametrize(("folder", "ci", "count", "heals", "last"), [
    ("container", "true", 1, True, "1 passed, 0 failed"),
    ("container", "true", 1, False, "0 passed, 1 failed"),
    ("container", "true", 4, True, "0 passed, 4 failed"),
    ("container", "", 1, True, "0 passed, 1 failed"),
    ("unit", "true", 1, True, "0 passed, 1 failed"),
])
def test_runner_retries_only_laboratory_tests_only_in_ci_and_only_if_few_have_failed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], folder: str,
    ci: str, count: int, heals: bool, last: str
) -> None:
    (tmp_path / "tests" / folder).mkdir(parents=True)
    shutil.copy(part.ROOT / "tests/conftest.py", tmp_path / "tests")
    (tmp_path / "tests" / folder / "test_it.py").write_text(TESTS.format(count=count, heals=heals))
    for name in ("ROOT", "LOGS"):
        monkeypatch.setattr(part, name, tmp_path)
    monkeypatch.setitem(runner.TARGETS, "short", lambda: [part.Part("one", ["tests"])])
    monkeypatch.setattr("signal.signal", lambda *_: None)
    monkeypatch.setenv("CI", ci)
    passes = last.endswith(" 0 failed")
    assert runner.main("short") == (0 if passes else 1)
    out = capsys.readouterr().out
    assert out.endswith(f"\n{last}, 0 skipped\n") and "the first failure" in out and ("unsteady tests" in out) == passes
    until(lambda: not any(status(int(pid)) for pid in (tmp_path / "left").read_text().split()))


@pytest.mark.parametrize(("next_one", "running", "begins"), [
    ("virtual", [], True),
    ("virtual", ["container"], False),
    ("container", ["virtual"], False),
    ("container", ["container"], True),
    ("container", ["container", "container"], False),
])
def test_runner_starts_no_other_test_beside_tests_on_virtual_machines(
        next_one: str, running: list[str], begins: bool) -> None:
    first, *others = (worlds.Recorded(f"tests/{folder}/test_it.py", []) for folder in (next_one, *running))
    assert runner.has_room(first, list(others), 2) == begins


def test_runner_turns_the_path_of_a_nested_test_file_into_a_log_name_without_slashes() -> None:
    assert name_of("tests/unit/configure/test_act.py") == "unit-configure-act"
