"""kc-status on both nodes while node2 is installed and alive, but does not have the guests yet."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from kisscluster.base.state import State
from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.heartbeat.exchange_facts import FOLDERS
from tests.cli.drbd_states import PRIMARY, PRIMARY_ALONE, SECONDARY
from tests.cli.node import DEAD, FakeNode, put

pytestmark = pytest.mark.long

VMS = ("web1", "web2")
LINE = "! pair: node2 does not have the guests yet: nothing is mirrored"


class NamedNode(FakeNode):
    def __init__(self, base: Path, name: str) -> None:
        super().__init__(base / name)
        self.name = name
        assert self.call("kc-keygen").returncode == 0

    def environment(self) -> dict[str, str]:
        return super().environment() | {"KC_NODE": self.name}

    def remove_guest(self, vm: str) -> None:
        for file in (self.etc / f"vm/{vm}.conf", self.base / f"proc.{vm}", self.run / f"drbd/{vm}"):
            file.unlink()
        shutil.rmtree(self.base / "by-res" / vm)
        self._kernel()

    def receive_from(self, peer: NamedNode) -> None:
        """Copy the files that the heartbeat carries."""
        theirs = State(str(peer.run))
        for file in self.run.glob("drbd/*"):
            os.utime(file, (0, 0))  # the peer has had time for its report
        shutil.rmtree(self.run / "peer/local")
        self.facts({"peer/local/lan": "steady"})
        for folder in ("drbd", "local", *FOLDERS):
            names = [f"{folder}/{name}" for name in theirs.names(folder) if (peer.run / folder / name).is_file()]
            self.facts({f"peer/{name}": theirs.read(name) for name in names})

    def problems(self) -> list[str]:
        """The lines of kc-status below its table."""
        done = self.call("kc-status")
        assert done.returncode == 1, done
        return done.stdout[done.stdout.index("\n!") + 1 :].splitlines()

    def topics(self) -> list[tuple[str, str]]:
        return [(one["topic"], one["about"]) for one in json.loads(self.call("kc-status", "--json").stdout)["problems"]]


def exchange(node1: NamedNode, node2: NamedNode) -> None:
    """A node lists its files only after it has heard that the configurations differ."""
    for _ in range(2):
        for node, peer in ((node1, node2), (node2, node1)):
            node.settle()
            peer.receive_from(node)


def make_pair(base: Path, absent: tuple[str, ...] = VMS, defined: tuple[str, ...] = VMS) -> tuple[NamedNode, NamedNode]:
    """Both guests run on node1."""
    node1, node2 = NamedNode(base, "node1"), NamedNode(base, "node2")
    for vm in VMS:
        node1.drbd(vm, PRIMARY_ALONE if vm in absent else PRIMARY)
        node1.facts({f"local/running/{vm}": ""})
        if vm in absent:
            node1.ahead(vm).touch()
            node2.remove_guest(vm)
        else:
            node2.drbd(vm, SECONDARY)
    for vm in defined:
        put(node1.etc / f"definitions/vm/{vm}.yml", "memory: 64")
    exchange(node1, node2)
    return node1, node2


def test_status_reports_a_peer_that_has_no_guests_yet_as_one_problem_with_one_command(tmp_path: Path) -> None:
    node1, node2 = make_pair(tmp_path)
    assert node1.problems() == [f"{LINE} [resource]", "    kc-configure"]
    assert node2.problems() == [f"{LINE}; type on node1 [resource]", "    kc-configure"]
    for node in (node1, node2):
        done = node.call("kc-check")
        assert (done.returncode, done.stdout.partition(" | ")[0]) == (2, LINE.replace("! pair:", "CRITICAL -"))
    rows = json.loads(node1.call("kc-status", "--json").stdout)["vms"]
    assert [row["wrong"] for row in rows] == [["its DRBD disk is not up on node2; type on node2"]] * 2


def test_status_names_the_guest_that_the_peer_does_not_have_yet(tmp_path: Path) -> None:
    node1, node2 = make_pair(tmp_path, absent=("web2",))
    for node, digest in ((node1, "aaaaaaaa"), (node2, "bbbbbbbb")):
        node.facts({"local/resources": digest})
        for vm in VMS if node is node1 else VMS[:1]:
            put(node.base / f"root/etc/drbd.d/{vm}.res", f"resource {vm} {{}}")
    exchange(node1, node2)
    line = "! pair: node2 does not have web2 yet: only node1 has a copy"
    assert node1.problems() == [f"{line} [resource]", "    kc-configure"]
    assert node2.problems() == [f"{line}; type on node1 [resource]", "    kc-configure"]


def test_status_offers_scp_for_guests_that_one_node_lacks_if_they_have_no_definition(tmp_path: Path) -> None:
    node1, node2 = make_pair(tmp_path, defined=())
    line = f"{LINE}; copy the files; kc-status then shows how to create the disks"
    shown, command = node2.problems()
    assert shown == f"{line} [resource]"
    assert node1.problems() == [f"{line}; type on node2 [resource]", command.replace(str(node2.etc), str(node1.etc))]
    shutil.copy(node2.base / "bin/ip", node2.base / "bin/scp")  # records its arguments
    node2.called()
    subprocess.run(["sh", "-c", command], env=node2.environment(), check=True)
    files = [("/etc/drbd.d", "res"), (f"{node2.etc}/vm", "conf")]
    assert node2.called() == [f"scp -p node1:{folder}/{vm}.{kind} {folder}/" for vm in VMS for folder, kind in files]


def test_status_offers_kc_configure_and_not_scp_if_any_guest_missing_on_a_node_has_a_definition(tmp_path: Path) -> None:
    assert [node.problems()[1:] for node in make_pair(tmp_path, defined=("web2",))] == [["    kc-configure"]] * 2


def test_guests_that_one_node_lacks_do_not_hide_other_problems_in_kc_status(tmp_path: Path) -> None:
    node1, node2 = make_pair(tmp_path)
    node1.drbd("web1", "WFConnection Primary/Unknown Diskless/Outdated r")
    node1.drbd("web2", "WFConnection Secondary/Unknown UpToDate/Outdated r")
    node1.facts({"local/running/web2": None, "local/failed/web2": ""})
    file = node2.etc / "kisscluster.conf"
    file.write_text("settle = 7\n" + file.read_text())
    exchange(node1, node2)
    for node in (node1, node2):
        node.links(str(Links(production=False, production_ip=False)))
    both = [("production", "pair"), ("config", "pair"), ("resource", "pair")]
    assert node1.topics() == [*both, ("disk", "web1"), ("down", "web2")]
    assert node2.topics() == both
    assert "kisscluster.conf (newer on node2); " in node2.problems()[1] and "vm/web" not in node2.problems()[1]


def test_status_reports_a_drbd_disk_that_is_down_even_if_the_peer_lacks_that_guest(tmp_path: Path) -> None:
    node1, _ = make_pair(tmp_path)
    configuration = (node1.etc / "vm/web2.conf").read_text()
    node1.remove_guest("web2")
    (node1.etc / "vm/web2.conf").write_text(configuration)
    assert "! web2: its DRBD disk is not up on node1 [resource]" in node1.problems()


def test_status_of_a_node_without_guests_reports_only_the_dead_peer_and_the_guests_it_lacks(tmp_path: Path) -> None:
    _, node2 = make_pair(tmp_path)
    node2.links(DEAD)
    assert node2.topics() == [("peer", "pair"), ("resource", "pair")]


def test_deleted_guest_configuration_is_not_reported_as_a_guest_that_the_node_never_had(tmp_path: Path) -> None:
    node1, node2 = make_pair(tmp_path, absent=())
    (node2.etc / "vm/web2.conf").unlink()
    exchange(node1, node2)
    assert node1.topics() == [("config", "pair")]
    assert node2.topics() == [("config", "pair"), ("config", "configuration")]


def test_node_reports_the_guests_it_lacks_before_its_peer_has_listed_its_files(tmp_path: Path) -> None:
    _, node2 = make_pair(tmp_path)
    for folder in ("handmade", "conffile"):
        shutil.rmtree(node2.run / "peer/local" / folder, ignore_errors=True)
    assert node2.problems() == [f"{LINE}; type on node1 [resource]", "    kc-configure"]


def test_status_does_not_assume_that_the_peer_lacks_guests_if_it_sends_no_file_list(tmp_path: Path) -> None:
    node1, _ = make_pair(tmp_path)
    shutil.rmtree(node1.run / "peer/local/conffile")
    assert node1.topics() == [("config", "pair"), ("resource", "web1"), ("resource", "web2")]
    assert "type kc-configure" in node1.problems()[0]


def test_guests_that_the_peer_lacks_are_one_problem_also_just_after_a_change_of_drbd(tmp_path: Path) -> None:
    node1, _ = make_pair(tmp_path)
    for file in node1.run.glob("drbd/*"):
        file.touch()
    assert node1.topics() == [("resource", "pair")]
