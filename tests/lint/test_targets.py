"""The make targets agree with the manual."""

from __future__ import annotations

from tests.lint.project import ROOT, text
from tests.runner import worlds


def test_files_that_make_worlds_runs_alone_or_as_a_whole_exist() -> None:
    assert not [name for name in (*worlds.ALONE, *worlds.WHOLE) if not (ROOT / name).exists()]


def test_each_named_part_of_make_worlds_has_tests_and_a_row_in_the_manual() -> None:
    files = [str(file.relative_to(ROOT)) for file in ROOT.glob("tests/**/test_*.py")]
    assert set(map(worlds.named_part, files)) == set(worlds.NAMED)
    assert not [name for name in worlds.NAMED if f"\n| `{name}` |" not in text("docs/dev/testing.md")]


def test_manual_runs_modules_with_the_path_that_they_need() -> None:
    page = "".join(text(page) for page in (ROOT / "docs").rglob("*.md"))
    assert page.count("python3 -m tests.") == page.count("PYTHONPATH=lib:. /usr/bin/python3 -m tests.") > 0
