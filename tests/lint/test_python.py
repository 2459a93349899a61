"""The Python code: ruff, mypy, plain expressions, and which module may import which."""

from __future__ import annotations

import ast
import os
import re
import subprocess
import sys
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path

import pytest

from tests.lab.host import tool
from tests.lint.project import COMMANDS, LIB, MODULES, ROOT, lint, text
from tests.scenario.mutants import MUTANTS

LAYERS = ["base", "hypervisor", "cluster", "toolkit"]  # each may import those before it
TOOLS = sorted({path.parent.name for path in LIB.glob("*/__init__.py")} - set(LAYERS))
OPEN_TO_TOOLS = ["observe", "decide", "peer_ssh", "arguments", "for_tools"]  # parts of cluster/
ACTING_FOR_TOOLS = {
    "act.closed_ports", "act.cut_resync", "act.disk_role", "act.drbd", "act.flags", "act.markers", "act.reset",
    "act.starting", "act.stopping", "act.wakeups", "heartbeat.ethernet", "heartbeat.gap_log", "migration.leaving",
    "heartbeat.contest", "migration.scheduling", "act.stale_raid",
}
# Each part of cluster/ may import those before it
CORE = ["decide", "observe", "peer_ssh", "forwarding", "arguments", "for_tools", "heartbeat", "act", "migration",
        "housekeeping", "commands"]
PURE_RULES = [LIB / f"cluster/for_tools/{name}.py" for name in ("overwrite_rules", "snapshot_state")]
PLUGINS = sorted(ROOT.glob("ansible/plugins/**/*.py"))
PREDICATES = {"bool", "any", "all", "isinstance", "exists", "has", "startswith", "endswith", "isdecimal"}
IMPURE = {"os", "subprocess", "time", "pathlib", "datetime", "socket", "random", "shutil", "threading"}


@cache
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


def own_imports(path: Path) -> set[str]:
    """The modules of ours that a file imports, as in `cluster.decide.plan`."""
    names = {name.removeprefix("kisscluster.") for name in imported(path) if name.startswith("kisscluster.")}
    return {name for name in names if (LIB / f"{name.replace('.', '/')}.py").exists()}


def is_truth_value(node: ast.expr) -> bool:
    """As far as the syntax shows it. `a or b` may also choose between two numbers."""
    match node:
        case ast.Compare() | ast.UnaryOp(op=ast.Not()) | ast.BoolOp(op=ast.And()):
            return True
        case ast.BoolOp(values=values):
            return any(map(is_truth_value, values))
        case ast.Call(func=function):
            return is_truth_value(function)
        case ast.Name(id=name) | ast.Attribute(attr=name):
            return name in PREDICATES or name.lstrip("_").startswith(("is_", "has_", "may_"))
    return False


def products_with_truth_values(source: str) -> list[int]:
    """Their line numbers."""
    lines = []
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.BinOp(left, ast.Mult(), right) | ast.AugAssign(left, ast.Mult(), right):
                if is_truth_value(left) or is_truth_value(right):
                    lines.append(node.lineno)
    return lines


def private_uses(source: str) -> list[str]:
    """Imports of the standard library's private modules and names, and uses of its modules' private attributes."""
    names, modules = [], re.findall(r"(?m)^ *import (\w+)$", source)
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Import(aliases):
                names += [alias.name for alias in aliases]
            case ast.ImportFrom(module, aliases):
                names += [f"{module}.{alias.name}" for alias in aliases]
            case ast.Attribute(ast.Name(module), attribute) if module in modules:
                names.append(f"{module}.{attribute}")
    of_python = [name for name in names if name.partition(".")[0] in sys.stdlib_module_names]
    return [name for name in of_python if re.search(r"(^|\.)_(?!_)", name) and name != "os._exit"]  # that is public


def test_ruff_finds_nothing() -> None:
    assert lint(tool("ruff"), "check", "--quiet", "--output-format=concise") == ""


def test_mypy_finds_no_type_error() -> None:
    report = lint(tool("mypy"), "--python-executable=/usr/bin/python3", "lib", "debian/trouble_page.py")
    assert report.startswith("Success"), report


def test_status_has_no_value_of_the_type_any_which_would_hide_a_misspelt_field_from_mypy() -> None:
    others = [LIB / f"{name}.py" for name in ("base/terminal", "cluster/observe/resync", "monitoring/notify/kc_notify")]
    for path in [*LIB.glob("monitoring/status/*.py"), *others]:
        assert not imported(path) & {"typing.Any", "typing.cast"}, path
        assert not re.search(r"getattr\(|_asdict\(\)\[|type: ignore", text(path)), path


@pytest.mark.long
def test_mypy_finds_nothing_in_the_ansible_plugins() -> None:
    """From the top of the checkout, mypy would take our folder `ansible` for Ansible."""
    options = [f"--config-file={ROOT}/pyproject.toml", f"--cache-dir={ROOT}/build/mypy-plugins"]
    done = subprocess.run([tool("mypy"), "--python-executable=/usr/bin/python3", *options, "plugins"], text=True,
                          cwd=ROOT / "ansible", env=os.environ | {"MYPYPATH": str(LIB.parent)},
                          capture_output=True)
    assert done.stdout.startswith("Success"), done.stdout + done.stderr


@pytest.mark.parametrize(("source", "is_refused"), [
    ('"s" * (count > 1)', True), ("(not done) * [name]", True), ("NAME * bool(name)", True),
    ("text * vm.has_disk", True), ("text * (a and b)", True), ("text * (a or b == c)", True),
    ("words *= any(flags)", True), ("text * os.path.exists(file)", True),
    ('"-" * width', False), ("[0] * len(names)", False), ("2 * (size or 1)", False),
])
def test_linter_recognises_a_multiplication_by_a_boolean(source: str, is_refused: bool) -> None:
    assert bool(products_with_truth_values(source)) == is_refused


def test_no_code_multiplies_by_a_boolean() -> None:
    """Write `text if condition else ""`."""
    tests = ROOT.glob("tests/**/*.py")
    assert not [f"{path.relative_to(ROOT)}:{line}" for path in [*MODULES, *PLUGINS, *tests]
                for line in products_with_truth_values(text(path))]


@pytest.mark.parametrize(("source", "expected"), [
    ("import _signal", ["_signal"]), ("from _json import make_scanner", ["_json.make_scanner"]),
    ("from re import _parser", ["re._parser"]), ("import argparse\nargparse._ = str", ["argparse._"]),
    ("from __future__ import annotations\nimport os\nos._exit(os.__name__)", []),
])
def test_linter_recognises_a_use_of_pythons_private_modules_or_names(source: str, expected: list[str]) -> None:
    assert private_uses(source) == expected


def test_no_code_uses_pythons_private_modules_or_names() -> None:
    """A new Python may change any of them, and break the fence handler."""
    assert not [f"{path.relative_to(ROOT)}: {name}" for path in [*MODULES, *PLUGINS]
                for name in private_uses(text(path))]


@pytest.mark.parametrize("path", MODULES, ids=lambda path: str(path.relative_to(LIB)))
def test_a_module_begins_with_a_sentence_that_describes_it(path: Path) -> None:
    """Further paragraphs may follow after an empty line."""
    sentence = (ast.get_docstring(ast.parse(text(path))) or "").split("\n\n")[0]
    assert sentence.endswith("."), f"{path}: no sentence at the top"


@pytest.mark.parametrize("package", [*LAYERS, *TOOLS])
def test_each_python_package_imports_only_lower_layers_and_the_api_modules_of_tools(package: str) -> None:
    below = LAYERS[: LAYERS.index(package)] if package in LAYERS else LAYERS
    apis = {f"{tool}.api" for tool in TOOLS if package in TOOLS}
    for path in (LIB / package).rglob("*.py"):
        assert not {name for name in own_imports(path) - apis if name.split(".")[0] not in (package, *below)}, path


def test_tools_import_only_the_open_parts_of_the_core_and_the_listed_modules_that_act() -> None:
    used = {name.removeprefix("cluster.") for package in ("toolkit", *TOOLS) for path in (LIB / package).rglob("*.py")
            for name in own_imports(path) if name.startswith("cluster.")}
    assert {name for name in used if name.split(".")[0] not in OPEN_TO_TOOLS} == ACTING_FOR_TOOLS


@pytest.mark.parametrize("path", sorted([*LIB.glob("cluster/decide/**/*.py"), *PURE_RULES]), ids=lambda path: path.name)
def test_decision_modules_import_nothing_that_does_input_or_output(path: Path) -> None:
    assert not {name for name in imported(path) if name.split(".")[0] in IMPURE}
    others = {LIB / f"{name.replace('.', '/')}.py" for name in own_imports(path)
              if not name.startswith(("base.", "cluster.decide."))}
    assert others <= (set(PURE_RULES) if path in PURE_RULES else set())


@pytest.mark.parametrize("path", sorted(LIB.glob("configure/decide/*.py")), ids=lambda path: path.name)
def test_planner_of_kc_configure_imports_nothing_that_does_input_or_output(path: Path) -> None:
    assert not {name for name in imported(path) if name.split(".")[0] in IMPURE}
    acting = ("base.run", "base.cli", "base.clock", "toolkit")
    assert not {name for name in own_imports(path) if name.startswith(acting)}
    assert all(name.startswith("configure.decide.") for name in own_imports(path) if name.startswith("configure."))
    assert all(name.startswith("cluster.decide.") for name in own_imports(path) if name.startswith("cluster."))


def test_each_part_of_the_core_imports_only_the_parts_before_it_and_no_modules_form_a_circle() -> None:
    graph = {".".join(path.relative_to(LIB).with_suffix("").parts): own_imports(path)
             for path in LIB.glob("cluster/**/*.py") if path.stem != "__init__"}
    for module, imports in graph.items():
        known = CORE[: CORE.index(module.split(".")[1]) + 1]
        assert not [name for name in imports & graph.keys() if name.split(".")[1] not in known], module
    TopologicalSorter(graph).prepare()


def test_no_modules_of_the_backups_form_a_circle() -> None:
    paths = LIB.glob("backup/**/*.py")
    graph = {".".join(path.relative_to(LIB).with_suffix("").parts): own_imports(path) for path in paths}
    assert "backup.catalogue" in TopologicalSorter(graph).static_order()


def test_the_folder_of_commands_holds_only_commands() -> None:
    """And an import path of the last release's Ansible collection."""
    others = {path.stem for path in LIB.glob("cluster/commands/*.py") if not path.stem.startswith("kc_")}
    assert others == {"__init__", "resync_checksums"}


def test_only_the_base_package_imports_pythons_time_module() -> None:
    """All other code uses base/clock.py, which the simulator replaces."""
    assert not [path for path in MODULES if "time" in imported(path) and path.parent.name != "base"]


def test_each_deliberate_bug_of_the_mutation_tests_can_still_be_inserted_into_the_code() -> None:
    """A renamed function that a mutant replaces fails here already, and not only in `make mutants`."""
    for mutant in MUTANTS:
        assert mutant.made()


@pytest.mark.parametrize("command", COMMANDS)
def test_each_script_in_bin_only_starts_its_python_module(command: str) -> None:
    head, *lines = filter(None, text(f"bin/{command}").splitlines())
    assert head == "#!/usr/bin/python3 -IS" and len(lines) == 5
    (module,) = re.findall(r'^run\("([\w.]+\.kc_\w+)"', lines[-1])
    assert (LIB / f"{module.replace('.', '/')}.py").exists()


def test_no_module_imports_the_module_of_a_command() -> None:
    """Commands talk by exit codes and state files. What they share has a module of its own."""
    assert not [f"{path.name}: {name}" for path in MODULES for name in own_imports(path) if ".kc_" in name]
