"""The playbook `install` refuses a pair's first fence commands unless the inventory states a timeout."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

from tests.lab.host import tool
from tests.lint.project import ROOT
from tests.unit.ansible.conf_file import FILE

DEBIAN_12, DEBIAN_13 = "/usr/bin/ansible-playbook", "ansible-playbook"
TASKS = "roles/kisscluster/tasks"
CONSEQUENCES = ("must set kisscluster_fence_timeout", "stops all guests", "both nodes run all guests")
PASSED = "the check of the fence commands has passed"
FENCE = {"kisscluster_fence": "ipmi off"}
UNFENCED = FILE.format(lines="fence_timeout = 30", fence='fence = ""')
FENCED = FILE.format(lines="", fence="fence = ipmi off")
FACTS = {"distribution": "Debian", "distribution_major_version": "13", "distribution_version": "13",
         "architecture": "x86_64"}


def install(top: Path, program: str, files: tuple[str, str], variables: dict[str, object]) -> str:
    """A dry run on two folders of this machine. It ends after this check, because later ones use the network."""
    collection = top / "ansible_collections/kisscluster/pair"
    shutil.copytree(ROOT / "ansible", collection)
    check = collection / TASKS / "check_fencing.yml"
    text = check.read_text().replace("/etc/kisscluster/kisscluster.conf", f"{top}/{{{{ inventory_hostname }}}}.conf")
    check.write_text(f"{text}\n- ansible.builtin.fail: {{msg: {PASSED}}}\n")
    hosts = {}
    for number, file in enumerate(files, 1):
        if file:
            (top / f"node{number}.conf").write_text(file)
        hosts[f"node{number}"] = {"kisscluster_production": f"192.0.2.1{number}",
                                  "kisscluster_storage": f"10.0.0.{number}"}
    settings = {"ansible_connection": "local", "ansible_become": False, "ansible_pipelining": True,
                "ansible_python_interpreter": "/usr/bin/python3", "kisscluster_cluster": "lab",
                "kisscluster_ping": "192.0.2.1", "kisscluster_deb": "new.deb", **variables}
    (top / "pair.json").write_text(json.dumps({"kisscluster": {"hosts": hosts, "vars": settings}}))
    environment = {"ANSIBLE_COLLECTIONS_PATH": str(top), "ANSIBLE_HOME": str(top), "PYTHONPATH": ""}
    words = ["--check", "-i", "pair.json", "-e", json.dumps({"ansible_facts": FACTS}), "kisscluster.pair.install"]
    done = subprocess.run([tool(program), *words], cwd=top, env=os.environ | environment, stdin=subprocess.DEVNULL,
                          capture_output=True, text=True)
    assert done.returncode == 2 and set(re.findall(r"changed=(\d+)", done.stdout)) == {"0"}, done.stdout + done.stderr
    return done.stdout


@pytest.mark.long
@pytest.mark.parametrize(("program", "files"), [(DEBIAN_12, ("", "")), (DEBIAN_13, (UNFENCED, UNFENCED))],
                         ids=["new pair", "with the 30 of an earlier release"])
def test_first_fence_commands_without_a_timeout_are_refused_with_both_consequences(
        tmp_path: Path, program: str, files: tuple[str, str]) -> None:
    output = install(tmp_path, program, files, {**FENCE})
    assert all(words in output for words in CONSEQUENCES) and PASSED not in output, output


@pytest.mark.hours
@pytest.mark.parametrize(("program", "files", "variables"), [
    (DEBIAN_12, ("", ""), {**FENCE, "kisscluster_fence_timeout": 0}),
    (DEBIAN_13, ("", FENCED), FENCE),
    (DEBIAN_12, ("", ""), {}),
], ids=["timeout 0", "replaced node of a fenced pair", "no fence commands"])
def test_other_inventories_pass(
        tmp_path: Path, program: str, files: tuple[str, str], variables: dict[str, object]) -> None:
    output = install(tmp_path, program, files, variables)
    assert PASSED in output, output
