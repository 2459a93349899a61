"""make worlds on a tiny checkout: it continues where it was interrupted, and leaves nothing behind."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cli.node import status, until
from tests.plugins import toy_checkout
from tests.runner import worlds

TESTS = """\
import os, subprocess, time, pytest

@pytest.fixture
def laboratory():
    yield
    open("build/tidied", "w").close()

@pytest.mark.hours
@pytest.mark.parametrize("name", {names})
def test_it(laboratory, name):
    with open("build/ran", "a") as ran:
        print(name, file=ran)
    if os.path.exists(f"build/{{name}}.hangs"):
        os.unlink("build/tidied")
        with open("build/left.new", "w") as left:
            print(os.getpid(), subprocess.Popen(["sleep", "300"]).pid, file=left)
        os.rename("build/left.new", "build/left")
        time.sleep(300)
    assert not os.path.exists(f"build/{{name}}.fails")

def test_of_another_target():
    assert False
"""


class Checkout:
    def __init__(self, top: Path) -> None:
        self.top, self.build = top, top / "build"
        toy_checkout.create(top)
        self.write("build/ran", "")
        subprocess.run(["git", "init", "--quiet", top], check=True)

    def write(self, name: str, text: str) -> None:
        toy_checkout.write(self.top / name, text)

    def add(self, file: str, *names: str) -> None:
        self.write(file, TESTS.format(names=names))

    def start(self, *options: str) -> subprocess.Popen[str]:
        self.write("build/ran", "")
        environment = {**os.environ, "PYTHONPATH": ".", "PYTHONDONTWRITEBYTECODE": "1"}
        return subprocess.Popen([sys.executable, "-m", "tests.runner", "worlds", *options], cwd=self.top,
                                env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def run(self, *options: str, expect: int = 0) -> list[str]:
        """The tests that ran."""
        runner = self.start(*options)
        self.output = runner.communicate()[0]
        assert runner.returncode == expect, self.output
        return (self.build / "ran").read_text().splitlines()


@pytest.fixture
def checkout(tmp_path: Path) -> Checkout:
    return Checkout(tmp_path)


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGKILL], ids=lambda number: number.name)
def test_interrupted_test_run_leaves_no_process_and_resumes_where_it_stopped(checkout: Checkout, number: int) -> None:
    checkout.add("tests/container/test_it.py", "a", "b", "c [::] d")
    checkout.write("build/b.hangs", "")
    runner = checkout.start()
    try:
        until((checkout.build / "left").exists)
    finally:
        runner.send_signal(number)
        runner.communicate()
    assert runner.returncode == (130 if number == signal.SIGINT else -number)
    until(lambda: not any(status(int(pid)) for pid in (checkout.build / "left").read_text().split()))
    assert (checkout.build / "tidied").exists()
    (checkout.build / "b.hangs").unlink()
    assert checkout.run() == ["b", "c [::] d"]
    assert checkout.output.startswith("All parts run, because ") and "\n1 of 3 tests have passed" in checkout.output


def test_make_worlds_repeats_only_failed_tests_unless_the_sources_change_or_afresh_is_given(checkout: Checkout) -> None:
    checkout.add("tests/container/test_it.py", "a", "b")
    checkout.write("build/a.fails", "")
    assert checkout.run(expect=1) == ["a", "b"]
    (checkout.build / "a.fails").unlink()
    assert checkout.run() == ["a"]
    assert checkout.run() == [] and "\n2 of 2 tests have passed" in checkout.output
    assert checkout.run("--afresh") == ["a", "b"]
    for page in ("README.md", "docs/new.md", "man/kc-new.8"):
        checkout.write(page, "")
    assert checkout.run() == []
    checkout.write("lib/new.py", "")
    assert checkout.run() == ["a", "b"]


def test_named_part_runs_and_forgets_only_its_own_tests(checkout: Checkout) -> None:
    checkout.add("tests/container/test_it.py", "a")
    checkout.add("tests/unit/test_it.py", "b")
    assert checkout.run("--part", "containers") == ["a"]
    assert checkout.run() == ["b"]
    assert checkout.run("--part", "containers", "--afresh") == ["a"]
    assert checkout.run() == []
    assert sorted(checkout.run("--part", "all", "--afresh")) == ["a", "b"] and "All parts" not in checkout.output


def test_make_worlds_repeats_a_whole_file_of_dependent_tests_if_one_of_them_failed(checkout: Checkout) -> None:
    checkout.add(worlds.WHOLE[0], "a", "b")
    checkout.write("build/b.fails", "")
    assert checkout.run(expect=1) == checkout.run(expect=1) == ["a", "b"]


def test_runner_fails_if_a_test_file_cannot_be_imported(checkout: Checkout) -> None:
    checkout.add("tests/container/test_it.py", "a")
    checkout.write("tests/container/test_broken.py", "import nothing_of_that_name\n")
    assert checkout.run(expect=1) == [] and "nothing_of_that_name" in checkout.output
