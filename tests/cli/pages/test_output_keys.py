"""The section OUTPUT of each manual page has the keys that its command prints, and no others."""

import ast
import json
import re
from collections.abc import Iterator

import pytest

from tests.lint.project import COMMANDS, ROOT, section, source_of
from tests.released.outputs import play
from tests.released.scenes import SCENES

# These are run. The module of each other command passes all its keys to Call.answer(), which is cheaper to read.
PLAYED = {"kc-check", "kc-doctor", "kc-import", "kc-list", "kc-log", "kc-maintenance", "kc-resolve", "kc-restore",
          "kc-standby", "kc-status", "kc-vm-start", "kc-vm-stop"}


def paths(value: object, prefix: str = "") -> Iterator[str]:
    """Each key at every depth, such as vms[].name."""
    if isinstance(value, list):
        for item in value:
            yield from paths(item, f"{prefix}[]")
    elif isinstance(value, dict):
        for key, item in value.items():
            path = f"{prefix}.{key}" if prefix else re.sub(r"^web\d$", "VM", key)
            yield path
            yield from paths(item, path)


def printed(command: str) -> set[str]:
    source = source_of(command)
    calls = [node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call)]
    keys = {key.arg for call in calls if ast.unparse(call.func) == "call.answer" for key in call.keywords if key.arg}
    for scene in SCENES[command].values() if command in PLAYED else ():
        keys.update(paths(json.loads(play(command, scene, "--json"))))
    keys -= {"error", "warnings"}  # of any command
    if '"--all"' in source:  # backup/each_guest.py collects the answers
        keys |= {"vms", "failed", *(f"vms[].{key}" for key in keys if not key.startswith("backups"))}
    if '{"node": ' in source and command == "kc-backup":  # passed as **, because only --all has it
        keys.add("vms[].node")
    return keys


@pytest.mark.parametrize("command", COMMANDS)
def test_man_page_lists_exactly_the_keys_of_the_output(command: str) -> None:
    heads = re.findall(r"^\.It Li (.*)", section(ROOT / f"man/{command}.8", "OUTPUT"), re.M)
    documented = {key for head in heads for key in head.split(" , ")}
    by_name = ("power.", "memory_left.", "disk_left.", "failed.", "vms[].settings.")  # nodes, guests, and so on
    assert documented == {key for key in printed(command) if not key.startswith(by_name)}
