"""Which tests pytest selects."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.runner.part import PYTEST, ROOT

TESTS = """\
import pytest
def test_short(): pass
def test_long(): pass
def test_hours(): pass
for name in ("long", "hours"):
    getattr(pytest.mark, name)(globals()[f"test_{name}"])
"""


@pytest.mark.parametrize(("words", "selected"), [
    ([], "short"), (["tests"], "short"), (["tests/test_it.py"], "short long hours"),
    (["tests/test_it.py::test_hours"], "hours"), (["-m", "long"], "long"), (["-m", ""], "short long hours"),
])
def test_pytest_selects_slow_tests_only_by_name_or_by_mark(tmp_path: Path, words: list[str], selected: str) -> None:
    (tmp_path / "tests").mkdir()
    for name in ("pyproject.toml", "tests/conftest.py"):
        shutil.copy(ROOT / name, tmp_path / name)
    (tmp_path / "tests/test_it.py").write_text(TESTS)
    out = subprocess.check_output([*PYTEST, "--collect-only", "--quiet", *words], cwd=tmp_path, text=True,
                                  env={**os.environ, "PYTHONPATH": str(ROOT)})
    assert re.findall(r"::test_(\w+)", out) == selected.split()
