"""The commands on a node whose peer is not installed yet."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path

import pytest

from tests.cli.node import DEAD, HEALTHY, SILENCE, STUB, FakeNode, put

BLANK = "WFConnection Secondary/Unknown Inconsistent/DUnknown r"
LINE = "node2 is not installed yet: nothing is mirrored"


def mark(node: FakeNode, name: str = "node2") -> None:
    node.configure(fence="true")
    file = node.etc / "kisscluster.conf"
    file.write_text(f"missing = {name}\nfence_timeout = 30\n" + file.read_text().replace(
        "10.0.0.1\n", "10.0.0.1\n    fence = true\n"))


@pytest.fixture
def alone(tmp_path: Path) -> FakeNode:
    """Both guests run here. Another system answers at node2's address."""
    node = FakeNode(tmp_path)
    mark(node)
    node.links(str(SILENCE._replace(trace=True, unbroken=False)))
    node.facts({"peer/local/lan": None, "peer/boot": None})
    for vm in ("web1", "web2"):
        node.drbd(vm, "WFConnection Primary/Unknown UpToDate/Outdated r", oos=4096)
        node.facts({f"local/running/{vm}": ""})
        node.ahead(vm).touch()
    for program in ("ssh", "ansible-playbook"):
        stub = tmp_path / "bin" / program
        stub.write_text(STUB.format(log=node.log, answers=tmp_path / "answers"))
        stub.chmod(0o755)
    return node


def status(node: FakeNode) -> dict[str, object]:
    return dict(json.loads(node.call("kc-status", "--json").stdout))


def test_one_line_and_no_alarm(alone: FakeNode) -> None:
    for links in (None, DEAD):
        if links:
            alone.links(links)
        done = alone.call("kc-status")
        assert done.returncode == 0, done.stdout
        assert done.stdout.splitlines()[:2] == ["● demo: this is node1", f"  decision  all: {LINE}"]
        assert [line.split()[-1] for line in done.stdout.splitlines()[2:]] == ["DISKS", *["UpToDate/Outdated"] * 2]
    assert alone.call("kc-check").stdout.startswith(f"OK - node1 is healthy; {LINE} |")


def test_nothing_is_sent_to_the_other_machine(alone: FakeNode) -> None:
    alone.links(DEAD)
    (alone.etc / "definitions/vm").mkdir(parents=True)
    (alone.etc / "definitions/vm/web1.yml").write_text("memory: 64\n")
    for command in ("kc-configure", "kc-log", "kc-failover", "kc-maintenance on --wait"):
        done = alone.call(*command.split())
        assert done.returncode == 0 and "unreachable" not in done.stderr, done.stderr
    for words in ([], ["--confirm"]):
        done = alone.call("kc-fence", *words)
        assert (done.returncode, done.stderr) == (1, "kc-fence: node2 is not installed yet: not fencing it\n")
    assert not [line for line in alone.called() if line.startswith("ssh") or "kc-fence.service" in line.split()]


@pytest.mark.parametrize(("command", "code", "line"), [
    ("kc-standby on", 69, "node2 is not installed yet: no guest can leave node1"),
    ("kc-standby on --wait", 69, "node2 is not installed yet: no guest can leave node1"),
    ("kc-migrate web1", 75, "web1: node2 is not installed yet"),
    ("kc-migrate web1 --no-wait", 75, "web1: node2 is not installed yet"),
])
def test_no_guest_is_sent_away(alone: FakeNode, command: str, code: int, line: str) -> None:
    before, words = alone.snapshot(), command.split()
    done = alone.call(*words, "--timeout", "2")
    assert (done.returncode, done.stdout, done.stderr) == (code, "", f"{words[0]}: {line}\n")
    assert alone.snapshot() == before and not alone.called()


@pytest.mark.parametrize(("options", "code", "outcome"), [([], 69, "not compared"), (["--mend"], 107, "not repaired")])
def test_there_is_no_copy_to_compare(alone: FakeNode, options: list[str], code: int, outcome: str) -> None:
    alone.facts({"peer/local/version": None})
    done = alone.call("kc-compare", "web1", *options)
    assert (done.returncode, done.stderr) == (code, f"kc-compare: web1: {outcome}: node2 is not installed yet\n")
    assert not alone.called()


def test_an_earlier_standby_can_be_ended(alone: FakeNode) -> None:
    alone.facts({"local/standby": "yes 1"})
    assert alone.call("kc-standby", "status").stdout == "standby=on\n"
    assert alone.call("kc-standby", "off", "--wait").returncode == 0
    assert alone.call("kc-standby", "status").stdout == "standby=off\n"


@pytest.mark.parametrize("sign", ["heard", "heard before", "met", "another secret", "this node"])
def test_the_line_is_ignored_once_the_peer_exists(alone: FakeNode, sign: str) -> None:
    assert status(alone)["peer_missing"]
    alone.links({"heard": HEALTHY, "another secret": str(SILENCE._replace(secret=False))}.get(sign, DEAD))
    if sign == "heard before":
        alone.facts({"peer/boot": "ab" * 16})
    if sign == "met":
        put(alone.lib / "met", "0.3")
    if sign == "this node":
        mark(alone, "node1")
    found = status(alone)
    assert not found["peer_missing"] and not found["healthy"]
    (command,) = [line for line in alone.call("kc-status").stdout.splitlines() if line.startswith("    sed ")]
    subprocess.run(command, shell=True, check=True)
    assert "as missing" not in alone.call("kc-status").stdout


def test_the_tick_remembers_the_peer(tmp_path: Path) -> None:
    node = FakeNode(tmp_path)
    node.facts({"peer/local/version": "0.3"})
    node.settle()
    assert (node.lib / "met").exists()


def test_another_name_is_an_error(alone: FakeNode) -> None:
    mark(alone, "node3")
    done = alone.call("kc-status")
    assert done.returncode == 78 and "key missing, value 'node3': expected node1 or node2" in done.stderr


def new_disk(node: FakeNode, identifiers: str = "0000000000000004:0000000000000000") -> None:
    """web3 has no configuration yet."""
    node.drbd("web3", BLANK)
    node.answer("drbdadm", "get-gi", f"echo {identifiers}:0:0:0:0:0:0:0:0")
    node.answer("drbdadm", "primary", f"test -e {node.ahead('web3')} || exit 99")


def test_first_copy_marks_first_and_leaves_the_disk_secondary(alone: FakeNode) -> None:
    new_disk(alone)
    before = alone.snapshot()
    assert alone.call("kc-adjust", "-n", "--first-copy", "web3").returncode == 0 and alone.snapshot() == before
    alone.called()
    done = alone.call("kc-adjust", "--first-copy", "web3")
    assert (done.returncode, done.stdout) == (0, "vm=web3 adjusted=yes\n"), done.stderr
    assert alone.called() == ["drbdadm get-gi web3", "drbdadm primary --force web3", "drbdadm secondary web3"]
    new_disk(alone, "5A1C7F0000000003:0000000000000004")
    assert alone.call("kc-adjust", "--first-copy", "web3").stdout == "vm=web3 adjusted=no\n"
    assert alone.called() == ["drbdadm get-gi web3"]


@pytest.mark.parametrize("identifiers", ["5A1C7F0000000002:0000000000000000", "no:identifier", "met"])
def test_first_copy_refuses_and_changes_nothing(alone: FakeNode, identifiers: str) -> None:
    if identifiers == "met":
        new_disk(alone)
        put(alone.lib / "met", "0.3")
    else:
        new_disk(alone, identifiers)
    assert alone.call("kc-adjust", "--first-copy", "web3").returncode == 107
    assert alone.called() == ["drbdadm get-gi web3"] and not alone.ahead("web3").exists()


def test_a_forgotten_first_copy_is_named(alone: FakeNode) -> None:
    alone.drbd("web1", BLANK)
    alone.facts({"local/running/web1": None})
    alone.ahead("web1").unlink()
    done = alone.call("kc-status")
    assert done.returncode == 1 and done.stdout.endswith("[down]\n    kc-adjust --first-copy web1\n")


def test_the_handler_does_not_hold_up_a_second_volume(alone: FakeNode) -> None:
    """The kernel calls it during `primary --force`, once the first volume is primary."""
    alone.drbd("web3", "WFConnection Primary/Unknown Inconsistent/DUnknown r")
    alone.ahead("web3").touch()
    assert alone.call("kc-fence-peer", "web3").returncode == 1 and alone.ahead("web3").exists()
