"""The playbooks refuse to skip 0.10 on a running pair."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any, NamedTuple

import pytest

from tests.lab.host import tool
from tests.lint.project import ROOT, text
from tests.released.offer import modules

MODULE = modules()["check_version"]
DEBIAN_12, DEBIAN_13 = "/usr/bin/ansible-playbook", "ansible-playbook"
SILENT = "a heartbeat without a version"
WAYS_OUT = ("apt install kisscluster=0.10", "of the collection 0.10",
            "Or stop all guests and kisscluster.target on both nodes, upgrade both, and reboot.")


class Node(NamedTuple):
    version: str = ""
    heard: str = ""  # of the peer
    active: str = "kc-heartbeat.service"
    status: str = "installed"

    def create(self, folder: Path) -> Path:
        """The folder has the node's programs, and is its peer/local."""
        folder.mkdir()
        scripts = {
            "dpkg-query": f"printf '{self.status} {self.version}'" if self.version else "exit 1",
            "systemctl": f'for pattern; do case "{self.active}" in $pattern) echo {self.active};; esac; done',
            "python": f'PATH={folder}:/usr/bin:/bin PEER={folder} exec /usr/bin/python3 "$@"',
            "ssh": "exit 255",
        }
        for name, script in scripts.items():
            (folder / name).write_text(f"#!/bin/sh\n{script}\n")
            (folder / name).chmod(0o755)
        if self.heard:
            (folder / "fit").write_text("yes\n")
        if self.heard not in ("", SILENT):
            (folder / "version").write_text(f"{self.heard}\n")
        return folder


class Module(NamedTuple):
    folder: Path

    def run_command(self, words: list[str], **_: object) -> tuple[int, str, str]:
        done = subprocess.run(words, env={"PATH": f"{self.folder}:/usr/bin:/bin"}, capture_output=True, text=True)
        return done.returncode, done.stdout, done.stderr


@pytest.mark.parametrize(("node", "upgrades_stopped", "refused"), [
    (Node("0.10", "0.10"), False, ""), (Node("0.10+site1", "0.11"), False, ""), (Node("1.0"), False, ""),
    (Node("0.9", "0.10"), True, "node1 has KISScluster 0.9"),
    (Node("0.1", SILENT), True, "node1 has KISScluster 0.1"),
    (Node("0.9+site1", active="kc-vm@web1.service"), True, "node1 has KISScluster 0.9+site1"),
    (Node("0.10", "0.9"), True, "node2 has KISScluster 0.9"),
    (Node("0.10", SILENT), True, "node2 has KISScluster 0.1"),
    (Node("0.9", "0.9", active=""), True, ""), (Node("0.9", active=""), False, "node1 has KISScluster 0.9"),
    (Node("0.11", "0.9", active=""), False, ""),
    (Node(active=""), False, ""), (Node("0.9", active="", status="config-files"), False, ""),
])
def test_older_node_or_peer_is_refused_unless_the_node_is_stopped_and_gets_upgraded(
        node: Node, upgrades_stopped: bool, refused: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    folder = node.create(tmp_path / "node1")
    monkeypatch.setattr(MODULE, "PEER", folder)
    assert " ".join(MODULE.check(Module(folder), "node1", "node2", upgrades_stopped)).partition(",")[0] == refused


def test_link_in_place_of_the_peers_version_is_not_followed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "other").write_text("0.5")
    (tmp_path / "version").symlink_to("other")
    monkeypatch.setattr(MODULE, "PEER", tmp_path)
    with pytest.raises(OSError, match="symbolic links"):
        MODULE.peer_version()


def test_playbooks_and_the_package_need_the_same_release() -> None:
    (oldest,) = re.findall(r'^OLDEST = "(.*)"', text("ansible/plugins/module_utils/oldest_release.py"), re.M)
    assert f"\nprevious={oldest}\n" in text("debian/kisscluster.preinst")


def dry_run(top: Path, nodes: tuple[Node, Node], program: str, *words: str, **of_node2: object) -> str:
    """Both nodes are folders of this machine. The run must fail."""
    collection = top / "ansible_collections/kisscluster/pair"
    shutil.copytree(ROOT / "ansible", collection)
    module = collection / "plugins/modules/check_version.py"
    module.write_text(module.read_text().replace(f'"{MODULE.PEER}"', 'os.environ["PEER"]'))
    hosts: dict[str, Any] = {}
    for number, node in enumerate(nodes, 1):
        folder = node.create(top / f"node{number}")
        hosts[folder.name] = {
            "ansible_python_interpreter": f"{folder}/python", "ansible_ssh_executable": f"{folder}/ssh",
            "kisscluster_production": f"192.0.2.1{number}", "kisscluster_storage": f"10.0.0.{number}"}
    hosts["node2"] |= of_node2
    settings = {"ansible_connection": "local", "ansible_become": False, "ansible_pipelining": True,
                "kisscluster_cluster": "lab", "kisscluster_ping": "192.0.2.1", "kisscluster_deb": "new.deb",
                "vms_definitions": str(top)}
    (top / "pair.json").write_text(json.dumps({"kisscluster": {"hosts": hosts, "vars": settings}}))
    environment = {"ANSIBLE_COLLECTIONS_PATH": str(top), "ANSIBLE_HOME": str(top), "ANSIBLE_JINJA2_NATIVE": "1",
                   "PYTHONPATH": ""}
    done = subprocess.run([tool(program), "--check", "-i", "pair.json", *words], cwd=top, env=os.environ | environment,
                          stdin=subprocess.DEVNULL, capture_output=True, text=True)
    assert done.returncode == 2, done.stdout + done.stderr
    return done.stdout


def assert_ends_with_refusal(output: str, beginning: str) -> None:
    assert re.findall(r"^TASK \[(.*)\]", output, re.M)[-1].endswith("Refuse to skip a release"), output
    assert f'"{beginning}, and these playbooks need 0.10 or later.",\n' in output
    assert all(way in output for way in WAYS_OUT) and not re.search("changed=[1-9]", output)


@pytest.mark.long
@pytest.mark.parametrize("program", [DEBIAN_12, DEBIAN_13])
@pytest.mark.parametrize(("heard", "connection"), [("", "local"), ("0.9", "ssh")], ids=["asked", "unreachable"])
def test_upgrade_of_one_node_is_refused_if_its_peer_is_older(
        tmp_path: Path, program: str, heard: str, connection: str) -> None:
    output = dry_run(tmp_path, (Node("0.10", heard), Node("0.9")), program, "kisscluster.pair.upgrade",
                     "--limit", "node1", ansible_connection=connection)
    assert_ends_with_refusal(output, "node2 has KISScluster 0.9")


@pytest.mark.hours
@pytest.mark.parametrize("entry", ["check", "network", "main"])
def test_new_machine_does_not_join_a_running_older_peer(tmp_path: Path, entry: str) -> None:
    task = {"import_role": {"name": "kisscluster.pair.kisscluster", "tasks_from": entry}}
    (tmp_path / "play.json").write_text(json.dumps([{"hosts": "node1", "gather_facts": False, "tasks": [task]}]))
    output = dry_run(tmp_path, (Node(active=""), Node("0.1")), DEBIAN_12, "play.json")
    assert_ends_with_refusal(output, "node2 has KISScluster 0.1")


@pytest.mark.long
def test_node_that_is_marked_as_missing_is_not_asked_for_its_version(tmp_path: Path) -> None:
    output = dry_run(tmp_path, (Node("0.10"), Node("0.9")), DEBIAN_12, "kisscluster.pair.upgrade",
                     kisscluster_missing=True)
    assert "A node has kisscluster_missing" in output and "has KISScluster" not in output


@pytest.mark.long
def test_vms_playbook_refuses_each_older_node_and_names_the_step(tmp_path: Path) -> None:
    output = dry_run(tmp_path, (Node("0.10"), Node("0.9")), DEBIAN_12, "kisscluster.pair.vms")
    assert "node2: this node has KISScluster 0.9" in output and all(way in output for way in WAYS_OUT)
    assert "node1: this node has" not in output
