"""What the Ansible collection calls on a node, and the JSON between them."""

import json
import os

import pytest

from kisscluster.base.run import Completed
from kisscluster.configure import api
from kisscluster.configure.decide.facts import Node, Resource, Volume
from tests.unit.configure.model import Pair
from tests.unit.unsynced import Unsynced


def test_failed_configuration_step_stops_only_the_guest_that_it_belongs_to(pair: Pair) -> None:
    pair.define("a")
    pair.define("b")
    pair.broken["drbdadm adjust a"] = Completed(1, "", "no\x1b[2J way")
    done = pair.run()
    assert done.errors == [f"vm/a.yml: {node}: drbdadm adjust a: no?[2J way" for node in ("node1", "node2")]
    assert [bool(pair.node2.conf(vm)) for vm in "ab"] == [False, True] and not done.refused


def test_configure_names_the_node_that_has_no_kisscluster_conf(pair: Pair) -> None:
    (pair.node2.etc / "kisscluster.conf").unlink()
    assert pair.refusal().startswith(f"node2: {pair.node2.etc}/kisscluster.conf: No such file")


def test_facts_of_a_node_are_unchanged_after_json_encoding_and_decoding() -> None:
    resource = Resource(7790, [Volume(0, 10, "/dev/vg0/web1")], "/etc/drbd.d/web1.res", "resource web1 {}")
    node = Node("node1", {"node1": "10.0.0.1"}, resources={"web1": resource}, running={"web1", "db"})
    assert api.decode(api.encode(node)) == node


def test_unknown_fact_from_a_newer_node_is_dropped() -> None:
    sent = json.loads(api.encode(Node("node2", {}))) | {"added_next_year": 1}
    assert api.decode(json.dumps(sent)) == Node("node2", {})


def test_files_of_a_created_renamed_and_removed_guest_survive_a_power_loss_after_each_run(
        pair: Pair, monkeypatch: pytest.MonkeyPatch) -> None:
    def at_risk() -> list[str]:
        files = Unsynced(pair.folder, *(node.root / part for node in pair.nodes for part in ("etc", "state")))
        pair.fsync = files.fsync
        monkeypatch.setattr(os, "fsync", files.fsync)
        assert pair.apply()
        return files.at_risk()

    pair.define("a")
    assert at_risk() == []
    pair.node1.mark("words/generation/a", "yes 1")
    pair.undefine("a")
    pair.define("b", was="a")
    assert at_risk() == []
    pair.define("b", state="absent", remove_disks=True)
    assert at_risk() == []


def test_imported_image_and_the_removal_of_a_volume_are_flushed(pair: Pair) -> None:
    flushed: list[str] = []
    pair.fsync = lambda fd: flushed.append(os.readlink(f"/proc/self/fd/{fd}"))
    pair.define("a", **{"import": pair.image("old")})
    pair.apply()
    assert str(pair.node1.device("a", 0)) in flushed
    physical = [node.file("/dev/sdb1") for node in pair.nodes]
    for disk in physical:
        disk.touch()
    pair.define("a", state="absent", remove_disks=True)
    pair.apply()
    assert set(map(str, physical)) <= set(flushed)
