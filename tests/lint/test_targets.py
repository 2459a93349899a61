"""The make targets agree with docs/testing.md."""

from __future__ import annotations

import re

import pytest

from tests.lint.project import ROOT, text
from tests.runner import worlds
from tests.runner.targets import long


@pytest.mark.long
def test_ci_runs_the_laboratory_tests_that_the_manual_lists_for_each_feature() -> None:
    """The manual's table names them."""
    table = text("docs/testing.md").partition("| subject |")[2].partition("\n\n")[0]
    column = " ".join(row.split("|")[3] for row in table.splitlines()[2:])
    found = re.findall(r"(?:([\w/]+)/)?(test_\w+)", column)
    named = {f"tests/{folder or 'container'}/{name}.py" for folder, name in found}
    files = {file for part in long() for file in part.tests}
    assert {file for file in files if file.startswith(("tests/container/", "tests/virtual/"))} <= named <= files


def test_files_that_make_worlds_runs_alone_or_as_a_whole_exist() -> None:
    assert not [name for name in (*worlds.ALONE, *worlds.WHOLE) if not (ROOT / name).exists()]


def test_testing_page_runs_modules_with_the_path_that_they_need() -> None:
    page = text("docs/testing.md")
    assert page.count("python3 -m tests.") == page.count("PYTHONPATH=lib:. /usr/bin/python3 -m tests.") > 0
