"""The make targets agree with the manual."""

from __future__ import annotations

from tests.lint.project import ROOT, text
from tests.runner import worlds


def test_files_that_make_worlds_runs_alone_or_as_a_whole_exist() -> None:
    assert not [name for name in (*worlds.ALONE, *worlds.WHOLE) if not (ROOT / name).exists()]


def test_manual_runs_modules_with_the_path_that_they_need() -> None:
    page = "".join(text(page) for page in (ROOT / "docs").rglob("*.md"))
    assert page.count("python3 -m tests.") == page.count("PYTHONPATH=lib:. /usr/bin/python3 -m tests.") > 0
