"""The Ansible collection: ansible-lint's strictest profile, both ends of the versions, every variable explained."""

from __future__ import annotations

import ast
import importlib
import json
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.lab import history, package
from tests.lab.host import tool
from tests.lint.project import ROOT, files, lint, text

COLLECTION = ROOT / "ansible"
ROLES = sorted(path.name for path in (COLLECTION / "roles").iterdir())
DEBIAN = Path("/usr/bin/ansible-playbook")  # 2.14 on Debian 12; build/venv has what Debian 13 has
REMOVED = ("check", "disk", "grow", "look", "pieces", "plan", "resource")


@pytest.fixture(scope="module")
def collection(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """A copy where Ansible looks for it: by its name, and what the tools leave beside it is gone afterwards."""
    top = tmp_path_factory.mktemp("collections")
    target = top / "ansible_collections/kisscluster/pair"
    (top / "ansible.cfg").write_text("")
    for path in files():
        if path.is_relative_to(COLLECTION):
            copy = target / path.relative_to(COLLECTION)
            copy.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(path, copy)
    return target


def surroundings(collection: Path) -> dict[str, str]:
    """Ansible looks here, and nowhere else."""
    top = collection.parents[2]
    return {
        "ANSIBLE_COLLECTIONS_PATH": str(top),
        "ANSIBLE_HOME": str(top / "home"),
        "ANSIBLE_CONFIG": str(top / "ansible.cfg"),
        "ANSIBLE_NOCOLOR": "1",
        "PYTHONPATH": "",
    }


def test_collection_of_the_last_release_finds_all_that_it_imports_from_the_library(tmp_path: Path) -> None:
    """Its deprecated modules do not count: its README tells users not to rely on them."""
    plugins = history.extract(f"{package.RELEASED[-1]}:ansible/plugins", tmp_path)
    sources = [path.read_text() for path in plugins.rglob("*.py") if path.parent.name != "deprecated"]
    imports = [(node.module, alias.name) for source in sources if "\ndeprecated:" not in source
               for node in ast.walk(ast.parse(source)) if isinstance(node, ast.ImportFrom)
               for alias in node.names if node.module and node.module.startswith("kisscluster")]
    assert ("kisscluster.configure.api", "serve") in imports
    assert not [(module, name) for module, name in imports if not hasattr(importlib.import_module(module), name)]


def test_collection_imports_only_what_the_library_of_the_last_release_has(tmp_path: Path) -> None:
    """The playbook `upgrade` runs on nodes of that release."""
    library = history.extract(package.RELEASED[-1], tmp_path, "lib", "ansible") / "lib"  # it links to the collection
    imports = [line for path in COLLECTION.glob("plugins/**/*.py")
               for line in re.findall(r"^ *(from kisscluster\b.*)", text(path), re.M)]
    assert imports
    subprocess.run(["/usr/bin/python3", "-c", "\n".join(imports)], cwd=library, env={}, check=True)


@pytest.mark.hours
@pytest.mark.parametrize("program", [str(DEBIAN), "ansible-playbook"])
@pytest.mark.parametrize("module", [*(f"kisscluster.pair.{name}" for name in REMOVED), "plan"])
def test_playbook_that_calls_a_removed_module_gets_an_error_that_names_the_role_vms(
        collection: Path, tmp_path: Path, program: str, module: str) -> None:
    play = {"hosts": "localhost", "gather_facts": False, "collections": ["kisscluster.pair"], "tasks": [{module: {}}]}
    (tmp_path / "play.yml").write_text(json.dumps([play]))
    done = subprocess.run([tool(program), f"{tmp_path}/play.yml"], env=os.environ | surroundings(collection),
                          capture_output=True, text=True)
    error = " ".join(done.stderr.split())
    assert done.returncode and "has been removed" in error and "the role kisscluster.pair.vms" in error, error


@pytest.mark.long
def test_ansible_doc_and_the_readme_mark_each_plugin_as_stable_or_internal(collection: Path) -> None:
    rows = re.findall(r"^\| (stable|internal) \| (.*?) \|", text("ansible/README.md"), re.M)
    in_readme = {name: status for status, names in rows for name in re.findall(r"`(\w+)`", names)}
    shown = {path.stem: "undocumented" for path in collection.glob("plugins/action/*.py")}
    for folder in {path.name for path in collection.glob("plugins/*")} - {"action", "module_utils"}:
        command = [tool("ansible-doc"), "--list", "--json", "-t", folder.removesuffix("s"), "kisscluster.pair"]
        listed = subprocess.check_output(command, env=os.environ | surroundings(collection))
        for name, summary in json.loads(listed).items():
            shown[name.rpartition(".")[2]] = "internal" if summary.endswith("(internal)") else "stable"
    assert shown == in_readme
    assert [name for name, status in shown.items() if status == "stable"] == ["settings"]


@pytest.mark.parametrize("path", ["lib/kisscluster/__init__.py", "docs/dev/code.md", "ansible/README.md"])
def test_python_library_is_marked_as_internal(path: str) -> None:
    assert re.search(r"library[^.]* internal", text(path))


def test_ansible_lint_passes(collection: Path) -> None:
    command = [tool("ansible-lint"), "--offline", "--nocolor", "-q"]
    environment = surroundings(collection) | {"PATH": f"{Path(command[0]).parent}:/usr/bin:/bin"}
    done = subprocess.run(command, cwd=collection, env=environment, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("playbook", sorted(path.stem for path in (COLLECTION / "playbooks").glob("*.yml")))
def test_each_playbook_passes_the_syntax_check_of_debians_ansible(collection: Path, playbook: str) -> None:
    """ansible-lint runs the same check with the newer Ansible."""
    tool(str(DEBIAN))
    example = collection / "inventory.example.yml"
    output = lint(DEBIAN, "--syntax-check", "-i", example, f"kisscluster.pair.{playbook}", **surroundings(collection))
    assert output.splitlines()[-1] == f"playbook: {collection}/playbooks/{playbook}.yml"


@pytest.mark.long
@pytest.mark.parametrize("playbook", ["install", "upgrade", "vms"])
@pytest.mark.parametrize("text", ["kisscluster:\n\thosts:\n", "cluster: {hosts: {node1: {}}}"], ids=["tab", "group"])
def test_playbooks_refuse_an_ansible_inventory_without_nodes(
        collection: Path, tmp_path: Path, text: str, playbook: str) -> None:
    inventory = tmp_path / "pair.yml"
    inventory.write_text(text)
    command = [tool("ansible-playbook"), "-i", str(inventory), f"kisscluster.pair.{playbook}"]
    done = subprocess.run(command, env=os.environ | surroundings(collection), capture_output=True, text=True)
    assert done.returncode == 2 and f"It was read from {inventory}: " in done.stdout


@pytest.mark.hours
@pytest.mark.parametrize("program", [str(DEBIAN), "ansible-playbook"])
def test_playbook_fails_if_limited_to_a_node_that_the_inventory_marks_as_missing(
        collection: Path, tmp_path: Path, program: str) -> None:
    inventory = tmp_path / "pair.yml"
    inventory.write_text("kisscluster: {hosts: {node1: {}, node2: {kisscluster_missing: true}}}")
    command = [tool(program), "-i", str(inventory), "kisscluster.pair.inventory"]
    for options, status in (([], 0), (["--limit", "node1"], 0), (["--limit", "node2"], 2)):
        done = subprocess.run(command + options, env=os.environ | surroundings(collection), capture_output=True)
        assert done.returncode == status and b"changed=1" not in done.stdout, done.stdout


@pytest.mark.long
def test_vms_role_names_each_node_that_lacks_the_kisscluster_package(collection: Path, tmp_path: Path) -> None:
    """Both nodes are this machine, which has no KISScluster."""
    variables = {"ansible_connection": "local", "ansible_python_interpreter": "/usr/bin/python3",
                 "vms_definitions": str(tmp_path), "vms_report": f"{tmp_path}/report"}
    play = {"hosts": "all", "gather_facts": False, "any_errors_fatal": True, "roles": ["kisscluster.pair.vms"]}
    (tmp_path / "play.yml").write_text(json.dumps([play]))
    command = [tool(str(DEBIAN)), "-i", "node1,node2", "-e", json.dumps(variables), f"{tmp_path}/play.yml"]
    done = subprocess.run(command, env=os.environ | surroundings(collection), capture_output=True, text=True)
    report = json.loads((tmp_path / "report").read_text())
    assert done.returncode == 2 and not report["done"], done.stdout
    assert [line.partition(": run ")[0] for line in report["told"]] == [
        f"{node}: KISScluster is not installed" for node in ("node1", "node2")]


def names_of_results(tasks: list[dict[str, Any]], conditional: bool = False) -> Iterator[tuple[str, bool]]:
    """What these tasks register, and whether one may be skipped."""
    for task in tasks:
        maybe = conditional or "when" in task
        if "register" in task:
            yield task["register"], maybe
        for part in ("block", "rescue", "always"):
            yield from names_of_results(task.get(part, []), maybe)


@pytest.mark.parametrize("role", ROLES)
def test_no_skipped_ansible_task_overwrites_a_registered_result(role: str) -> None:
    """A task that is skipped registers that it was, in place of what was there."""
    files = (COLLECTION / "roles" / role / "tasks").glob("*.yml")
    found = [item for path in files for item in names_of_results(yaml.safe_load(path.read_text()))]
    names = [name for name, _ in found]
    assert not {name for name, maybe in found if maybe and names.count(name) > 1}


def mappings(data: object) -> Iterator[dict[str, Any]]:
    """Every mapping in a YAML document, at any depth."""
    if isinstance(data, dict):
        yield data
        data = list(data.values())
    if isinstance(data, list):
        for item in data:
            yield from mappings(item)


def test_no_registered_result_or_fact_hides_another_ansible_variable() -> None:
    """Results and facts last for the whole run, and take precedence over the variables of a task or a role."""
    lasting, hidden = set(), set()
    for path in COLLECTION.rglob("*.yml"):
        document = yaml.safe_load(path.read_text())
        if path.parent.name in ("vars", "defaults"):
            hidden |= set(document)
        for task in mappings(document):
            lasting |= {task.get("register"), *task.get("ansible.builtin.set_fact", ())}
            hidden |= set(task.get("vars", ()))
    assert not lasting & hidden
    assert "kisscluster_read" in lasting and "kisscluster_confs" in hidden


def variables(path: str, pattern: str) -> set[str]:
    """The inventory's variables that a file names."""
    return set(re.findall(pattern, text(path), re.M))


@pytest.mark.parametrize("role", ROLES)
def test_every_ansible_variable_has_a_specification_an_example_and_unless_required_a_default(role: str) -> None:
    folder = f"ansible/roles/{role}"
    specified = variables(f"{folder}/meta/argument_specs.yml", r"^ +((?:kisscluster|vms|upgrade)_\w+):$")
    defaults = variables(f"{folder}/defaults/main.yml", r"^(\w+):")
    required = variables(f"{folder}/meta/argument_specs.yml", r"^ +(\w+):\n +type: .*\n +required: true$")
    shown = variables("ansible/inventory.example.yml", r"^ +(?:# )?((?:kisscluster|vms|upgrade)_\w+):")
    assert defaults == specified - required
    assert specified <= shown


def test_ansible_collection_has_the_version_of_the_debian_package() -> None:
    (version,) = re.findall(r"^version: (\d+\.\d+)\.0$", text("ansible/galaxy.yml"), re.M)
    assert text("debian/changelog").startswith(f"kisscluster ({version})")
