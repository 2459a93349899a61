"""The verdict of make test-long: what fails the run, and what CI tries once more."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.cli.node import status, until
from tests.plugins import toy_checkout
from tests.runner import __main__ as runner
from tests.runner import part, targets, worlds
from tests.runner.part import name_of

FILES = [f"tests/{name}.py" for name in ("cli/test_a", "container/test_a", "container/test_b", "lab/test_a",
                                         "lint/test_a", "net/test_a", "scenario/test_a", "unit/test_a",
                                         "virtual/test_a")]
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


@pytest.fixture
def tests_folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty tests/ that the target `long` runs as one part."""
    toy_checkout.create(tmp_path)
    for name in ("ROOT", "LOGS"):
        monkeypatch.setattr(part, name, tmp_path)
    monkeypatch.setattr(runner.targets, "long", lambda: [part.Part("one", ["tests"])])
    monkeypatch.setattr("signal.signal", lambda *_: None)
    return tmp_path / "tests"


@pytest.mark.parametrize(("folder", "ci", "count", "heals", "last"), [
    ("container", "true", 1, True, "1 passed, 0 failed"),
    ("container", "true", 1, False, "0 passed, 1 failed"),
    ("container", "true", 4, True, "0 passed, 4 failed"),
    ("container", "", 1, True, "0 passed, 1 failed"),
    ("unit", "true", 1, True, "0 passed, 1 failed"),
])
def test_runner_retries_only_laboratory_tests_only_in_ci_and_only_if_few_have_failed(
    tests_folder: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], folder: str,
    ci: str, count: int, heals: bool, last: str
) -> None:
    (tests_folder / folder).mkdir()
    (tests_folder / folder / "test_it.py").write_text(TESTS.format(count=count, heals=heals))
    monkeypatch.setenv("CI", ci)
    passes = last.endswith(" 0 failed")
    assert runner.main("long") == (0 if passes else 1)
    out = capsys.readouterr().out
    assert out.endswith(f"\n{last}, 0 skipped\n") and "the first failure" in out and ("unsteady tests" in out) == passes
    until(lambda: not any(status(int(pid)) for pid in (tests_folder.parent / "left").read_text().split()))


def test_last_lines_of_a_run_show_the_values_of_an_assert_that_failed_in_a_helper_module(
        tests_folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    folder = tests_folder / "container"
    folder.mkdir()
    (folder / "checks.py").write_text("def at_home(node): assert node == 'node1'\n")
    (folder / "test_it.py").write_text("from tests.container.checks import at_home\ndef test_it(): at_home('node2')\n")
    assert runner.main("long") == 1
    assert "assert 'node2' == 'node1'" in capsys.readouterr().out.rpartition("\nfailed\n")[2]


@pytest.mark.parametrize(("next_one", "running", "begins"), [
    ("virtual", [], True),
    ("virtual", ["container"], False),
    ("container", ["virtual"], False),
    ("container", ["container"], True),
    ("container", ["container", "container"], False),
])
def test_runner_starts_no_other_laboratory_beside_tests_on_virtual_machines(
        next_one: str, running: list[str], begins: bool) -> None:
    first, *others = (worlds.Recorded("worlds", f"tests/{folder}/test_it.py", []) for folder in (next_one, *running))
    assert runner.has_room(first, list(others), 2) == begins


@pytest.mark.parametrize(("next_one", "running", "begins"), [
    ("scenario", ["virtual"], True),
    ("virtual", ["scenario"], True),
    ("lint", ["virtual"], False),
    ("cli", ["virtual", "scenario"], False),
    ("container", ["container", "cli", "scenario"], True),
    ("container", ["container", "container"], False),
    ("cli", ["container", "container", "scenario"], True),
    ("lab", ["cli"], False),
])
def test_long_tests_without_a_pair_take_no_place_of_a_pair(next_one: str, running: list[str], begins: bool) -> None:
    by_folder = {one.name.partition("-")[0]: one for one in targets.parts(FILES)}
    assert runner.has_room(by_folder[next_one], [by_folder[folder] for folder in running], 2) == begins


def test_spare_lane_gives_way_only_to_the_virtual_machines(monkeypatch: pytest.MonkeyPatch) -> None:
    gives_way: list[bool] = []
    monkeypatch.setattr(part.Part, "start", lambda _: None)
    monkeypatch.setattr(part.Part, "give_way", lambda _, wanted: gives_way.append(wanted))
    waiting, running = targets.parts(FILES), list[part.Part]()
    runner.advance(waiting, running, 2)
    assert len(running) == 3 and running.pop(0).alone
    runner.advance(waiting, running, 2)
    assert len(running) == 5 and gives_way == [True, True, False, False]


def test_last_parts_use_the_free_places_of_the_main_lane(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(part.Part, "start", lambda _: None)
    waiting, running = [one for one in targets.parts(FILES) if one.lane is part.Lane.SIDE], list[part.Part]()
    for _ in range(5):
        runner.advance(waiting, running, 2)
    assert len(running) == 3


def test_runner_turns_the_path_of_a_nested_test_file_into_a_log_name_without_slashes() -> None:
    assert name_of("tests/unit/configure/test_act.py") == "unit-configure-act"
