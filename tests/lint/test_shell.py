"""Every shell file passes shellcheck."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.lab.host import tool
from tests.lint.documents import PROSE, SCRIPTED, examples, scripts
from tests.lint.project import ROOT, files, lint

SHEBANG = re.compile(rb"#!\s*/\S*(?:/|/env )(?:ba|da)?sh\b")


def is_shell(path: Path) -> bool:
    """A script with a shell on its first line, or a completion."""
    return path.parent.name == "completions" or bool(SHEBANG.match(path.read_bytes()[:64]))


SHELL = [path for path in files() if is_shell(path)]


@pytest.mark.parametrize("path", SHELL, ids=lambda path: str(path.relative_to(ROOT)))
def test_shellcheck_passes(path: Path) -> None:
    shell = ["--shell=bash"] if path.parent.name == "completions" else []
    assert lint(tool("shellcheck"), *shell, path) == ""


def test_shellcheck_passes_on_the_scripts_and_examples_of_the_manual(tmp_path: Path) -> None:
    pages = {page: scripts(page) for page in PROSE} | {page: examples(page) for page in SCRIPTED}
    for page, found in pages.items():
        for number, script in enumerate(found, 1):
            (tmp_path / f"{Path(page).name}-{number}").write_text(script)
    assert lint(tool("shellcheck"), "--shell=sh", *tmp_path.iterdir()) == ""
