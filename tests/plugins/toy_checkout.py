"""A checkout with our plugins and the runner, but without tests."""

import shutil
from pathlib import Path

from tests.lab.build import CHECKOUT

FILES = ("pyproject.toml", ".gitignore", "tests/conftest.py", "tests/lab/build.py", "tests/lab/history.py",
         "tests/lab/host.py", "tests/lab/package.py", "tests/lab/progress.py")


def create(top: Path) -> None:
    for folder in ("tests/runner", "tests/plugins"):
        shutil.copytree(CHECKOUT / folder, top / folder, ignore=shutil.ignore_patterns("test_*.py", "__pycache__"))
    for name in FILES:
        write(top / name, (CHECKOUT / name).read_text())
    with (top / "tests/plugins/needs.py").open("a") as plugin:
        plugin.write("FOLDERS.clear()\n")  # toy tests in the folder of a laboratory need no privilege


def write(file: Path, text: str) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)
