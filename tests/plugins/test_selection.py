"""Which tests pytest selects."""

import re
import subprocess
from pathlib import Path

import pytest

from tests.plugins import toy_checkout
from tests.runner import targets, worlds
from tests.runner.part import PYTEST

TESTS = """\
import pytest
def test_short(): pass
@pytest.mark.long
def test_long(): pass
@pytest.mark.long
@pytest.mark.hours
def test_hours(): pass
@pytest.mark.hours
@pytest.mark.rare
def test_rare(): pass
"""


@pytest.mark.parametrize(("words", "selected"), [
    ([], "short"), (["tests/container"], "container"),
    (["tests/unit/test_it.py"], "short long hours rare"),
    (["tests/virtual/test_it.py::test_virtual"], "virtual"), (["-m", targets.LONG], "container long"),
    (["-m", worlds.MARKS["worlds"]], "hours"), (["-m", worlds.MARKS["rare"]], "rare virtual"),
    (["-m", ""], "container short long hours rare virtual"),
])
def test_pytest_selects_slow_tests_only_by_name_or_by_mark(tmp_path: Path, words: list[str], selected: str) -> None:
    toy_checkout.create(tmp_path)
    toy_checkout.write(tmp_path / "tests/unit/test_it.py", TESTS)
    for folder in ("container", "virtual"):
        toy_checkout.write(tmp_path / f"tests/{folder}/test_it.py", f"def test_{folder}(): pass\n")
    output = subprocess.check_output([*PYTEST, "--collect-only", "--quiet", *words], cwd=tmp_path, text=True)
    assert re.findall(r"::test_(\w+)", output) == selected.split()
