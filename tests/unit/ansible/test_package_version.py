"""The playbooks choose one version of the package for both nodes."""

import os
import runpy
import subprocess

import pytest

from kisscluster import VERSION
from tests.lab.host import tool
from tests.lint.project import ROOT

PLUGIN = runpy.run_path(str(ROOT / "ansible/plugins/filter/package_version.py"))
INSTALL, UPGRADE = PLUGIN["version_to_install"], PLUGIN["version_to_upgrade_to"]
Facts = dict[str, object]


def node(installed: str = "", offered: str = "0.2 0.3", held: bool = False) -> Facts:
    candidate = max([installed, *offered.split()])
    return {"installed": installed, "candidate": candidate, "offered": offered.split(), "held": held}


def test_ansible_collection_has_the_same_release_number_as_the_program() -> None:
    assert PLUGIN["RELEASE"] == VERSION


@pytest.mark.long
def test_collection_that_ansible_galaxy_installs_knows_its_release(tmp_path) -> None:
    command = [tool("ansible-galaxy"), "collection", "install", "--offline", "-p", tmp_path, ROOT / "ansible"]
    subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=True,
                   env=os.environ | {"HOME": str(tmp_path), "LC_ALL": "C.UTF-8"})
    plugins = tmp_path / "ansible_collections/kisscluster/pair/plugins"
    assert runpy.run_path(str(plugins / "filter/package_version.py"))["RELEASE"] == VERSION
    assert (plugins / "module_utils/drbd_config.py").exists()


@pytest.mark.parametrize(("first", "second", "version"), [
    (node(), node(), "0.3"), (node("0.2"), node(), "0.2"), (node(), node("0.2", held=True), "0.2"),
    (node("0.2"), node("0.2"), ""), (node("0.2", ""), node("0.3", ""), ""),
])
def test_new_node_gets_the_package_version_of_its_peer_or_else_the_newest(
        first: Facts, second: Facts, version: str) -> None:
    choice = INSTALL({"node1": first, "node2": second})
    assert (choice["version"], choice["refusal"]) == (version, "")


@pytest.mark.parametrize(("first", "second", "reason"), [
    (node(), node(offered=""), "No package source of node2"),
    (node(), node(offered="0.2"), "0.3 on node1, 0.2 on node2"),
    (node("0.1"), node(), "node2 needs its peer's kisscluster 0.1, but its package sources have only 0.2, 0.3"),
    (node(held=True), node(), "on hold on node1"),
])
def test_installation_is_refused_if_both_nodes_cannot_get_the_same_package_version(
        first: Facts, second: Facts, reason: str) -> None:
    assert reason in INSTALL({"node1": first, "node2": second})["refusal"]


@pytest.mark.parametrize(("first", "second", "version", "note"), [
    (node("0.2"), node("0.2"), "0.3", "will be upgraded"),
    (node("0.3"), node("0.2"), "0.3", "from 0.3 on node1, 0.2 on node2"),
    (node("0.3", held=True), node("0.2"), "0.3", "will be upgraded"),
    (node("0.3"), node("0.3"), "0.3", "nothing newer"),
    (node("0.3", ""), node("0.3", "0.2"), "0.3", "nothing newer"),
    (node("0.2", held=True), node("0.2", held=True), "0.2", "on hold on node1 and node2"),
    (node("0.3", ""), node("0.2", ""), "", "stays at different versions: 0.3 on node1, 0.2 on node2"),
    (node("0.3"), node("0.2", held=True), "", "stays at different versions"),
])
def test_upgrade_takes_the_newest_package_version_unless_apt_holds_the_package(
        first: Facts, second: Facts, version: str, note: str) -> None:
    choice = UPGRADE({"node1": first, "node2": second})
    assert (choice["version"], choice["refusal"]) == (version, "") and note in choice["note"]


@pytest.mark.parametrize(("first", "second", "reason"), [
    (node("0.2"), node("0.2", held=True), "on hold on node2"),
    (node("0.2"), node("0.2", ""), "0.3 on node1, 0.2 on node2"),
    (node("0.4"), node("0.2"), "0.4 on node1, 0.3 on node2"),
])
def test_upgrade_is_refused_if_the_nodes_would_end_with_different_package_versions(
        first: Facts, second: Facts, reason: str) -> None:
    assert reason in UPGRADE({"node1": first, "node2": second})["refusal"]


@pytest.mark.parametrize(("offered", "newer"), [(VERSION, False), (f"{VERSION}+site1", False), ("0.100", True)])
def test_installing_a_package_newer_than_the_ansible_collection_prints_a_notice(offered: str, newer: bool) -> None:
    choice = INSTALL({"node1": node(offered=offered)})
    assert choice["version"] == offered and ("Upgrade the collection" in choice["note"]) is newer
