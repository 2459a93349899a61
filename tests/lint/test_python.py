"""The Python code: what ruff and mypy say, its size, and who imports whom."""

from __future__ import annotations

import ast
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lint.project import COMMANDS, LIB, MODULES, ROOT, lint, text, tool
from tests.scenario.mutants import MUTANTS

MODULE_LINES = 400
FUNCTION_LINES = 40
CORE_LINES = 8400
LAYERS = ["base", "hypervisor", "cluster"]  # each may import those before it
FOR_ANSIBLE = ["act", "see"]
TOOLS = sorted({path.parent.name for path in LIB.glob("*/__init__.py")} - {*LAYERS, *FOR_ANSIBLE})
IMPURE = {"os", "subprocess", "time", "pathlib", "datetime", "socket", "random", "shutil", "threading"}


def imported(path: Path) -> set[str]:
    """The full names of the modules that a file imports."""
    names: set[str] = set()
    for node in ast.walk(ast.parse(text(path))):
        if isinstance(node, ast.Import):
            names |= {alias.name for alias in node.names}
        elif isinstance(node, ast.ImportFrom):
            assert not node.level, f"{path}: relative import"
            names |= {node.module or ""} | {f"{node.module}.{alias.name}" for alias in node.names}
    return names


def functions(path: Path) -> Iterator[tuple[str, int]]:
    """The functions of a file with their lengths in lines."""
    for node in ast.walk(ast.parse(text(path))):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
            yield (
                f"{path.relative_to(ROOT)}:{node.lineno} {node.name}",
                (node.end_lineno or 0) - node.lineno + 1,
            )


def test_ruff() -> None:
    assert lint(tool("ruff"), "check", "--quiet", "--output-format=concise") == ""


def test_mypy() -> None:
    report = lint(tool("mypy"), "--python-executable=/usr/bin/python3", "lib", "tests")
    assert report.startswith("Success"), report


def test_mypy_on_the_ansible_plugins() -> None:
    """From the top of the checkout, mypy would take our folder `ansible` for Ansible."""
    options = [f"--config-file={ROOT}/pyproject.toml", f"--cache-dir={ROOT}/build/mypy-plugins"]
    done = subprocess.run([tool("mypy"), "--python-executable=/usr/bin/python3", *options, "."], text=True,
                          cwd=ROOT / "ansible/plugins", env=os.environ | {"MYPYPATH": str(LIB.parent)},
                          capture_output=True)
    assert done.stdout.startswith("Success"), done.stdout + done.stderr


def test_modules_are_short() -> None:
    lengths = {path.relative_to(ROOT): len(text(path).splitlines()) for path in MODULES}
    assert lengths
    assert not {path: length for path, length in lengths.items() if length >= MODULE_LINES}


def test_functions_are_short() -> None:
    long = [
        f"{name}: {length} lines" for path in MODULES for name, length in functions(path) if length > FUNCTION_LINES
    ]
    assert not long


@pytest.mark.parametrize("path", MODULES, ids=lambda path: str(path.relative_to(LIB)))
def test_module_says_in_one_sentence_what_it_is(path: Path) -> None:
    """What follows after an empty line is a comment: why not the obvious."""
    sentence = (ast.get_docstring(ast.parse(text(path))) or "").split("\n\n")[0]
    assert sentence.endswith("."), f"{path}: no sentence at the top"


def own_imports(path: Path) -> set[str]:
    """The modules of ours that a file imports, as in `cluster.decide.plan`."""
    names = {name.removeprefix("kisscluster.") for name in imported(path) if name.startswith("kisscluster.")}
    return {name for name in names if (LIB / f"{name.replace('.', '/')}.py").exists()}


@pytest.mark.parametrize("package", [*LAYERS, *TOOLS])
def test_the_core_imports_no_tool_and_a_tool_only_the_api_of_another(package: str) -> None:
    below = LAYERS[: LAYERS.index(package)] if package in LAYERS else LAYERS
    apis = {f"{tool}.api" for tool in TOOLS if package in TOOLS}
    for path in (LIB / package).rglob("*.py"):
        assert not {name for name in own_imports(path) - apis if name.split(".")[0] not in (package, *below)}, path


def test_the_core_stays_small() -> None:
    assert sum(len(text(path).splitlines()) for path in LIB.glob("cluster/**/*.py")) <= CORE_LINES


@pytest.mark.parametrize("path", sorted(LIB.glob("cluster/decide/*.py")), ids=lambda path: path.name)
def test_decisions_are_pure(path: Path) -> None:
    assert not {name for name in imported(path) if name.split(".")[0] in IMPURE}
    assert all(name.startswith(("base.", "cluster.decide.")) for name in own_imports(path))


@pytest.mark.parametrize("path", sorted(LIB.glob("configure/decide/*.py")), ids=lambda path: path.name)
def test_the_planner_is_pure(path: Path) -> None:
    assert not {name for name in imported(path) if name.split(".")[0] in IMPURE}
    acting = ("base.run", "base.cli", "base.clock", "cluster.observe", "cluster.act", "cluster.commands")
    assert not {name for name in own_imports(path) if name.startswith(acting)}
    assert all(name.startswith("configure.decide.") for name in own_imports(path) if name.startswith("configure."))


@pytest.mark.parametrize(("part", "known"), [("act", ""), ("observe", "decide"), ("heartbeat", "decide observe")])
def test_parts_of_the_core_know_only_those_below_them(part: str, known: str) -> None:
    for path in LIB.glob(f"cluster/{part}/*.py"):
        parts = {name.split(".")[1] for name in own_imports(path) if name.startswith("cluster.")}
        assert parts <= {part, *known.split()}, path


def test_time_comes_from_the_one_clock() -> None:
    """The simulator replaces it."""
    assert not [path for path in MODULES if "time" in imported(path) and path.parent.name != "base"]


def test_mutants_can_be_planted() -> None:
    """Who renames a function that one of them replaces learns it here, and not from make mutants."""
    for mutant in MUTANTS:
        assert mutant.made()


@pytest.mark.parametrize("command", COMMANDS)
def test_script_only_starts_its_module(command: str) -> None:
    head, *lines = filter(None, text(f"bin/{command}").splitlines())
    assert head == "#!/usr/bin/python3 -IS" and len(lines) == 5
    (module,) = re.findall(r'^run\("([\w.]+\.kc_\w+)"', lines[-1])
    assert (LIB / f"{module.replace('.', '/')}.py").exists()
