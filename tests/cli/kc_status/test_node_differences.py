"""kc-rehearse measures each node, and kc-status compares the two."""

import json
import os
import shutil
from pathlib import Path

import pytest

from tests.cli.node import FakeNode, put

DUMP = """\
for vm in web1 web2; do echo "resource $vm { disk { fencing resource-and-stonith; }"
for node in node1 node2; do echo "on $node { volume 0 { disk /dev/$node-vg/$vm; meta-disk internal; } }"; done
echo }; done"""


class Machine(FakeNode):
    def __init__(self, base: Path, name: str) -> None:
        super().__init__(base / name)
        self.name, self.root = name, self.base / "root"
        self.answer("drbdadm", "dump", DUMP)
        self.zone("Europe/Berlin")
        put(self.root / "sys/class/net/br0/mtu", "1500")
        for vm in ("web1", "web2"):
            self.sectors(vm, 512)

    def zone(self, name: str) -> None:
        (self.root / "etc").mkdir(parents=True, exist_ok=True)
        (self.root / "etc/localtime").unlink(missing_ok=True)
        (self.root / "etc/localtime").symlink_to(f"/usr/share/zoneinfo/{name}")

    def sectors(self, vm: str, size: int) -> None:
        put(self.root / f"sys/class/block/dm-{vm[-1]}/queue/logical_block_size", str(size))
        link = self.root / f"dev/{self.name}-vg/{vm}"
        link.parent.mkdir(parents=True, exist_ok=True)
        if not link.is_symlink():
            link.symlink_to(f"../dm-{vm[-1]}")

    def add(self, file: str, line: str) -> None:
        (self.etc / file).write_text(f"{line}\n{(self.etc / file).read_text()}")


class MachinePair:
    def __init__(self, base: Path) -> None:
        self.one, self.two = Machine(base, "node1"), Machine(base, "node2")

    def problems(self, topic: str) -> list[tuple[str, str]]:
        """What node1 reports after both have been rehearsed."""
        for machine in (self.one, self.two):
            done = machine.call("kc-rehearse", KC_NODE=machine.name)
            assert done.returncode in (0, 1), done.stderr
        shutil.rmtree(self.one.run / "peer/local")
        shutil.copytree(self.two.run / "local", self.one.run / "peer/local")
        self.one.facts({"peer/local/lan": "steady"})
        found = json.loads(self.one.call("kc-status", "--json").stdout)["problems"]
        return [(item["text"], item["command"]) for item in found if item["topic"] == topic]


@pytest.fixture
def pair(tmp_path: Path) -> MachinePair:
    return MachinePair(tmp_path)


def test_identical_nodes_have_no_reported_difference(pair: MachinePair) -> None:
    pair.two.zone("Europe/Vienna")  # the same clock
    assert pair.problems("unlike") == [] == pair.problems("sectors")


@pytest.mark.parametrize("guests", [["web1", "web2"], ["web1"], ["web2"]])
def test_different_sector_sizes_are_reported(pair: MachinePair, guests: list[str]) -> None:
    for vm in guests:
        pair.two.sectors(vm, 4096)
    [(text, _)] = pair.problems("sectors")
    assert text.startswith(f"the disks of {', '.join(guests)} have sectors of 512 bytes on node1, and of 4096 on node2")


def test_missing_volume_is_not_reported_as_a_different_sector_size(pair: MachinePair) -> None:
    for machine in (pair.one, pair.two):
        machine.sectors("web1", 4096)
    (pair.two.root / "dev/node2-vg/web1").unlink()
    assert pair.problems("sectors") == []


@pytest.mark.parametrize("zone", ["Europe/London", "Africa/Algiers"])
def test_different_time_zones_are_reported_in_any_season(pair: MachinePair, zone: str) -> None:
    pair.two.zone(zone)
    [(text, typed)] = pair.problems("unlike")
    assert text.startswith(f"the time zone is Europe/Berlin on node1, and {zone} on node2")
    assert typed == "timedatectl set-timezone ZONE" and "type on" not in text


@pytest.mark.parametrize("machine", ["one", "two"])
def test_node_in_utc_is_offered_the_time_zone_of_its_peer(pair: MachinePair, machine: str) -> None:
    getattr(pair, machine).zone("Etc/UTC")
    [(text, typed)] = pair.problems("unlike")
    assert typed == "timedatectl set-timezone Europe/Berlin" and text.endswith("type on node2") == (machine == "two")


def test_guest_with_local_time_on_nodes_in_utc_is_reported(pair: MachinePair) -> None:
    pair.one.add("vm/web1.conf", "clock = localtime")
    assert pair.problems("clock") == []
    for machine in (pair.one, pair.two):
        machine.zone("Etc/UTC")
    [(text, _)] = pair.problems("clock")
    assert "gives it UTC at every boot" in text


def test_different_mtus_are_reported(pair: MachinePair) -> None:
    put(pair.one.root / "sys/class/net/br0/mtu", "9000")
    [(text, _)] = pair.problems("unlike")
    assert text.startswith("the MTU of br0 is 9000 on node1, and 1500 on node2")


def test_backup_store_that_only_one_node_reaches_is_reported(pair: MachinePair) -> None:
    for machine in (pair.one, pair.two):
        machine.add("kisscluster.conf", f"backup = {machine.base}/store")
    assert pair.problems("unlike") == []  # the overdue backup is the alarm for a store that neither node reaches
    (pair.one.base / "store").mkdir()
    [(text, typed)] = pair.problems("unlike")
    assert text.startswith("node2 cannot reach the backup store of web1, web2: ") and typed == "kc-rehearse"
    (pair.two.base / "store").mkdir()
    assert pair.problems("unlike") == []


def test_backup_server_is_probed_again_only_while_the_nodes_disagree(pair: MachinePair) -> None:
    logins = pair.one.base / "logins"
    for machine in (pair.one, pair.two):
        machine.add("kisscluster.conf", "backup = backup@nas:/srv/backup")
    (pair.one.base / "bin/ssh").write_text(f"#!/bin/sh\necho >> {logins}\n")
    assert "node2 cannot reach" in pair.problems("unlike")[0][0]
    shutil.copy(pair.one.base / "bin/ssh", pair.two.base / "bin/ssh")
    pair.two.facts({"peer/local/store/all": "yes"})
    assert pair.problems("unlike") == []
    before = logins.read_text()
    assert pair.problems("unlike") == [] and logins.read_text() == before


@pytest.mark.parametrize(("has", "lacks"), [("one", "node2"), ("two", "node1")])
def test_ups_on_only_one_node_is_reported_a_minute_after_a_boot(pair: MachinePair, has: str, lacks: str) -> None:
    getattr(pair, has).facts({"local/ups": "mains"})
    pair.two.facts({"local/version": "0.3"})
    assert pair.problems("unlike") == []
    os.utime(pair.one.run / "peer/boot", (0, 0))
    [(text, _)] = pair.problems("unlike")
    assert text.startswith(f"{lacks} has no UPS")


def test_peer_with_an_older_release_causes_no_reported_difference(pair: MachinePair) -> None:
    pair.one.facts({"local/ups": "mains", "peer/local/version": "0.2"})
    os.utime(pair.one.run / "peer/boot", (0, 0))
    assert pair.one.call("kc-rehearse").returncode in (0, 1)
    assert "[unlike]" not in pair.one.call("kc-status").stdout


@pytest.mark.parametrize("change", ["zone", "mtu"])
def test_changed_time_zone_or_mtu_starts_a_rehearsal(pair: MachinePair, change: str) -> None:
    node = pair.one
    put(node.root / "sys/class/net/br0/bridge/stp_state", "0")
    node.answer("drbdadm", "sh-nop", "exit 1")
    node.settle()
    node.call("kc-rehearse")
    node.called()
    node.call("kc-quorum")
    assert not [line for line in node.called() if "kc-rehearse" in line]
    node.zone("Asia/Tokyo") if change == "zone" else put(node.root / "sys/class/net/br0/mtu", "9000")
    node.call("kc-quorum")
    assert [line for line in node.called() if "kc-rehearse" in line]
