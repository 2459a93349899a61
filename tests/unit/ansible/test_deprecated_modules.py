"""The seven deprecated modules give the results of release 0.3, and keep what later versions have stored."""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from plugins.module_utils.deprecated.planning import Mistakes, Plan, planned
from tests.lab import history
from tests.lab.host import tool
from tests.lint.project import ROOT

pytestmark = pytest.mark.long

SAMPLE = ROOT / "tests/samples/deprecated_modules"
MODULES = {"check", "disk", "grow", "look", "pieces", "plan", "resource"}
GUEST = {"node": "node1", "memory": 64, "cpus": 1, "bridge": "br0", "disks": ["8M"], "pool": "vg0"}
NUMBERS = {"port": 7790, "disks": [{"minor": 10, "path": "/dev/vg0/db"}]}
RECORD = {**NUMBERS, "hardware": 10, "identity": "5b0c8f0e-7a36-5d55-9d0b-0a4c1c1f6a11", "deletion": "1 done"}


def play(tree: Path, work: Path) -> tuple[dict[str, Any], str]:
    """With the collection and the library of `tree`. Return the results and effects, and Ansible's warnings."""
    shutil.rmtree(work, ignore_errors=True)
    shutil.copytree(SAMPLE, work)
    shutil.copytree(tree / "ansible", work / "collections/ansible_collections/kisscluster/pair")
    (work / "lib").symlink_to(tree / "lib")
    command = ["unshare", "--mount", "--uts", "sh", "node.sh", tool("/usr/bin/ansible-playbook"), "play.yml"]
    done = subprocess.run(command, cwd=work, env=os.environ | {"PYTHONPATH": ""}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    results = json.loads((work / "results").read_text())
    for result in results.values():
        result.pop("deprecations", None)
    effects = {name: (work / name).read_text() for name in ("calls", "definitions/numbers.yml")}
    return {**results, **effects, "size": (work / "disks/new").stat().st_size}, done.stderr


@pytest.mark.needs("namespaces")
@pytest.mark.hours
def test_playbook_that_calls_each_deprecated_module_gets_the_results_of_release_0_3(tmp_path: Path) -> None:
    now, warnings = play(ROOT, tmp_path / "node")
    released, _ = play(history.extract("08077b03", tmp_path / "0.3", "ansible", "lib"), tmp_path / "node")
    assert now == released
    assert set(re.findall(r"kisscluster\.pair\.(\w+)\s+has\s+been\s+deprecated", warnings)) == MODULES
    assert {name for name in MODULES if now[name]["changed"]} == {"disk", "grow", "plan", "resource"}
    assert now["look"]["machine"]["hardware"] == 7 and now["look"]["resources"]["old"]["port"] == 7790
    assert list(now["check"]["mistakes"]) == ["vm/twin.yml", "vm/wrong.yml"] and now["check"]["kept"] == ["old"]
    assert now["pieces"]["pieces"][0]["total"] == 1 << 20 and now["size"] == 9 << 20
    assert "create-md new/0" in now["calls"] and "block_resize" in now["calls"]


def plan(files: dict[str, Any], numbers: dict[str, Any]) -> Plan:
    return planned(files, numbers, {"node1": {"db": NUMBERS}, "node2": {"db": NUMBERS}}, 7790, 10)


def test_plan_keeps_what_later_versions_have_recorded_in_numbers_yml() -> None:
    made = plan({"db": GUEST, "web": GUEST}, {"db": RECORD})
    assert made.numbers["db"] == RECORD and f"identity = {RECORD['identity']}\n" in made.vms[0]["text"]


def test_plan_keeps_a_guests_uuid_when_an_unfinished_rename_is_taken_back() -> None:
    assert plan({"db": GUEST}, {"erp": {**RECORD, "was": "db"}}).numbers == {"db": RECORD}


def test_plan_does_not_apply_an_earlier_guests_remove_disks_to_its_successor() -> None:
    files = {"db": {"state": "absent", "remove_disks": True}}
    assert plan(files, {"db": NUMBERS}).absent[0]["remove_disks"]
    made = plan(files, {"db": RECORD})
    assert not made.absent[0]["remove_disks"] and "left to kc-configure" in made.notes[0]


def test_plan_refuses_a_new_guest_that_would_get_the_uuid_of_a_deleted_one() -> None:
    with pytest.raises(Mistakes, match="create this guest with kc-configure"):
        planned({"db": GUEST}, {"db": {**NUMBERS, "deletion": "1 open"}}, {"node1": {}, "node2": {}}, 7790, 10)
