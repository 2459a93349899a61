"""No test is in none of the make targets, and no two parts write into the same files."""

from __future__ import annotations

import re

from tests.lint.project import ROOT, text
from tests.runner import worlds
from tests.runner.targets import long, short

FILES = sorted((ROOT / "tests").glob("*/**/test_*.py"))


def test_every_test_file_belongs_to_a_make_target() -> None:
    places = {place for part in short() for place in part.tests} | {"tests/virtual"}
    files = [file.relative_to(ROOT) for file in FILES]
    assert not [file for file in files if not {str(file), *map(str, file.parents)} & places]


def test_each_test_marked_as_long_states_its_duration_in_minutes() -> None:
    texts = {file: file.read_text() for file in FILES}
    marks = {name: len(re.findall(r"mark\.long\b", text)) for name, text in texts.items()}
    assert marks == {name: len(re.findall(r"mark\.long\(minutes=\d+\)", text)) for name, text in texts.items()}


def test_groups_of_tests_in_the_test_runner_have_unique_names() -> None:
    names = [part.name for part in short() + long()]
    assert len(set(names)) == len(names) > 10


def test_ci_runs_the_laboratory_tests_that_the_manual_lists_for_each_feature() -> None:
    """The manual's table names them. A part fails the run if all its tests have moved to make worlds."""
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
