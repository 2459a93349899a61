"""What all linters need: the tree, its files, and how to call a tool."""

from __future__ import annotations

import os
import re
import subprocess
from functools import cache
from pathlib import Path

from tests.lab.build import source_names
from tests.lab.host import require

ROOT = Path(__file__).resolve().parents[2]
LIB = ROOT / "lib/kisscluster"
COMMANDS = sorted(path.name for path in (ROOT / "bin").glob("kc-*"))
UNITS = sorted((ROOT / "systemd").iterdir()) if (ROOT / "systemd").is_dir() else []
PAGES = sorted((ROOT / "man").glob("*.[1-8]"))
MODULES = sorted(LIB.rglob("*.py"))


def files() -> list[Path]:
    """Every file that git knows or would add."""
    return [ROOT / name for name in source_names() if (ROOT / name).is_file()]


def lint(*command: str | Path, **environment: str) -> str:
    """A linter's output. A failure without output gives its exit status."""
    done = subprocess.run(
        command,
        cwd=ROOT,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        env={**os.environ, "LC_ALL": "C.UTF-8", **environment},
        timeout=900,
        check=False,
    )
    if done.returncode and not done.stdout.strip():
        return f"{command[0]}: exit status {done.returncode}"
    return done.stdout


@cache
def help_of(command: str) -> str:
    require("libraries")
    return lint(ROOT / "bin" / command, "--help")


def text(path: str | Path) -> str:
    """The text of a file of the tree."""
    return (ROOT / path).read_text(encoding="utf-8")


def section(page: Path, title: str) -> str:
    """One section of a manual page's source, without its heading; empty where there is none."""
    found = re.search(rf"^\.Sh {title}\n(.*?)(?=^\.Sh |\Z)", text(page), re.M | re.S)
    return found[1] if found else ""


def source_of(command: str) -> str:
    """The text of the module that a script of bin/ starts."""
    (module,) = re.findall(r'^run\("([\w.]+)"', text(f"bin/{command}"), re.M)
    return text(LIB / f"{module.replace('.', '/')}.py")
