"""Tests are where the name of a module or a command leads."""

import ast
import re
from collections.abc import Iterator
from pathlib import Path

from tests.lint.project import COMMANDS, LIB, MODULES, ROOT, text

TESTS = ROOT / "tests"
UNIT = TESTS / "unit"
INDEX = "tests/unit/README.md"


def unit_test_of(module: Path) -> Path:
    return UNIT / module.relative_to(LIB).with_name(f"test_{module.name}")


def modules_without_test_file() -> set[str]:
    """A file in tests/cli counts only if its name leaves no doubt about the module."""
    without_unit_test = [module for module in MODULES if not unit_test_of(module).exists()]
    names = [module.name for module in without_unit_test]
    in_cli = {file.name.removeprefix("test_") for file in TESTS.glob("cli/*/test_*.py") if file.parent.name != "pages"}
    return {
        str(module.relative_to(LIB))
        for module in without_unit_test
        if module.name not in in_cli or names.count(module.name) > 1
    }


def imported_names(file: Path) -> Iterator[str]:
    """The full dotted name of everything that the file imports."""
    for node in ast.walk(ast.parse(file.read_text())):
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names)
        elif isinstance(node, ast.ImportFrom):
            yield from (f"{node.module}.{alias.name}" for alias in node.names)


def test_each_unit_test_file_is_named_after_a_module() -> None:
    files = {file for file in UNIT.rglob("test_*.py") if not file.is_relative_to(UNIT / "ansible")}
    assert files and not files - set(map(unit_test_of, MODULES))


def test_each_module_has_a_test_file_of_its_name_or_a_row_in_the_readme() -> None:
    rows = dict(re.findall(r"^\| ([\w/]+\.py) \| (.*) \|$", text(INDEX), re.M))
    without_file = modules_without_test_file()
    needs_row = {name for name in without_file if not re.fullmatch(r"__init__|api|kc_\w+", Path(name).stem)}
    assert not needs_row - rows.keys(), f"add a test_MODULE.py, or a row in {INDEX}"
    assert not rows.keys() - without_file, f"remove the row from {INDEX}"
    assert not [place for places in rows.values() for place in places.split(", ") if not (TESTS / place).exists()]


def test_each_command_has_a_file_or_a_folder_in_tests_cli() -> None:
    def has_tests(name: str) -> bool:
        return (TESTS / f"cli/test_{name}.py").exists() or any(TESTS.glob(f"cli/{name}/test_*.py"))

    assert COMMANDS and not [command for command in COMMANDS if not has_tests(command.replace("-", "_"))]


def test_no_file_imports_from_a_test_file() -> None:
    """Shared code belongs in a helper module, or in conftest.py."""
    files = [file for file in TESTS.rglob("*.py") if re.search(r"(?<!def )\btest_", file.read_text())]
    imports = [(str(file.relative_to(ROOT)), name) for file in files for name in imported_names(file)]
    assert not [(file, name) for file, name in imports if re.search(r"(^|\.)test_", name)]
