"""While kc-restore or kc-rollback overwrites a guest's disks, neither node starts the guest."""

import json
import os
import pwd
import subprocess
from pathlib import Path

import pytest

from kisscluster.backup import overwrite_disks
from tests.cli.drbd_states import FROZEN, PRIMARY
from tests.cli.node import BIN, DEAD, HEALTHY, FakeNode, until

PROGRAM = """\
import sys
from kisscluster.base.cli import Command
from kisscluster.base.exits import Exit, Failure
from kisscluster.cluster.arguments import load_node, named_vm, vm_argument
from kisscluster.backup.overwrite_disks import rewriting

def work(call):
    place = load_node(call)
    with rewriting(call, place, named_vm(call, place), "kc-restore web1") as devices:
        for number, path in devices.items() if not call.dry else ():
            with open(path, "w") as stream:
                stream.write("half")
                stream.flush()
                exec(call.environment.get("KC_MEANWHILE", ""))
                stream.write(f" and {number}")
    return 0

sys.exit(Command("overwrite", "", work, vm_argument)())
"""
KILLED = {"KC_MEANWHILE": "import os; os.kill(os.getpid(), 9)"}
FAILED = {"KC_MEANWHILE": "raise Failure(Exit.UNAVAILABLE, 'the backup cannot be read')"}


@pytest.fixture
def overwrite(node: FakeNode) -> str:
    """A command that overwrites web1's disk and firmware volume. node2 confirms each flag."""
    node.volumes("web1", {0: 8, 100: 8}, 11)
    node.echo_flags()
    program = node.base / "overwrite"
    program.write_text(PROGRAM)
    return str(program)


def disk(node: FakeNode) -> str:
    return (node.base / "drbd11").read_text()


def flag(node: FakeNode) -> str:
    """The flag `unfinished`, which must be the same in /run and on disk."""
    here, kept = node.run / "local/unfinished/web1", node.lib / "words/unfinished/web1"
    assert here.exists() == kept.exists() and (not kept.exists() or here.read_text() == kept.read_text())
    return kept.read_text().strip() if kept.exists() else ""


def test_guest_may_start_after_its_disks_were_overwritten_completely(node: FakeNode, overwrite: str) -> None:
    file = node.lib / "words/unfinished/web1"
    seen = f"assert open({str(file)!r}).read() == 'yes 2 node1 kc-restore web1\\n'"
    done = node.call(overwrite, "web1", KC_MEANWHILE=seen)
    assert (done.returncode, done.stderr) == (0, "")
    assert disk(node) == "half and 0" and (node.base / "drbd12").read_text() == "half and 100"
    assert [line for line in node.called() if "web1" in line] == [
        "systemctl stop kc-vm@web1.service", "systemctl stop kc-promote@web1.service", "drbdadm primary web1",
        "drbdadm secondary web1", "systemctl --no-block reset-failed kc-vm@web1.service"]
    assert flag(node) == "no 3"
    assert "start:web1" in node.call("kc-failover", "-n").stdout + node.call("kc-failover").stdout


@pytest.mark.parametrize("end", [KILLED, FAILED])
def test_failover_promote_and_vm_start_refuse_a_guest_with_half_overwritten_disks(
        node: FakeNode, overwrite: str, end: dict[str, str]) -> None:
    done = node.call(overwrite, "web1", **end)
    assert done.returncode == (-9 if end == KILLED else 69)
    assert end == KILLED or "until this command succeeds: kc-restore" in done.stderr
    assert disk(node) == "half" and flag(node) == "yes 2 node1 kc-restore web1"
    assert "start:web1" not in node.call("kc-failover").stdout
    typed = node.call("kc-vm-start", "web1")
    assert typed.returncode == 107 and "partly overwritten" in typed.stderr
    assert "kc-restore web1" in typed.stderr
    node.called()
    assert node.call("kc-promote", "web1").returncode == 75
    assert node.call("kc-vm-start", "--direct", "web1").returncode == 75
    assert not [line for line in node.called() if "drbdadm" in line]
    assert "its disks are half written" in node.call("kc-status").stdout
    problems = json.loads(node.call("kc-status", "--json").stdout)["problems"]
    mine = [(one["topic"], one["command"]) for one in problems if one["about"] == "web1"]
    assert mine == [("unfinished", "kc-restore web1")]
    assert node.call(overwrite, "web1").returncode == 0  # a second run
    assert disk(node) == "half and 0" and flag(node) == "no 4"


@pytest.mark.parametrize("half_written", [False, True])
def test_guest_starts_again_if_a_restore_is_killed_before_its_first_write(
        node: FakeNode, overwrite: str, half_written: bool) -> None:
    """It stays down if an earlier run has left its disks half written."""
    if half_written:
        assert node.call(overwrite, "web1", **KILLED).returncode == -9
    node.answer("systemctl", "stop", "kill -9 $PPID")
    assert node.call(overwrite, "web1").returncode == -9 and flag(node).startswith("yes")
    node.facts({"local/unfinished/web1": None})  # as after a power loss
    assert node.call("kc-quorum").returncode == 0
    assert ("start kc-vm@web1" in node.call("kc-failover", "-n").stdout) != half_written


def test_restore_overwrites_nothing_if_the_peer_stops_responding_before_the_first_write(
        node: FakeNode, overwrite: str) -> None:
    """Its disk stays connected, and it knows only "not begun": it would start the guest after this node dies."""
    node.answer("drbdadm", "primary", f"echo '{DEAD}' > {node.run}/links")
    done = node.call(overwrite, "web1")
    assert done.returncode == 75 and "node2 stopped responding" in done.stderr and disk(node) == "old old "
    assert flag(node).startswith("no")


def test_periodic_check_does_not_unblock_a_guest_while_its_restore_waits_for_drbd_promotion(
        node: FakeNode, overwrite: str) -> None:
    node.answer("drbdadm", "primary", f"touch {node.base}/waits; until test -e {node.base}/go; do sleep 0.05; done")
    with node.beating(), subprocess.Popen(["/usr/bin/python3", *node.argv(overwrite, "web1")],
                                          env={**node.environment(), "PYTHONPATH": str(BIN.parent / "lib")}) as process:
        try:
            until((node.base / "waits").exists)
            assert node.call("kc-quorum").returncode == 0
            assert flag(node) == "yes 1 node1 kc-restore web1 # not begun"
        finally:
            (node.base / "go").touch()
        assert process.wait(60) == 0


@pytest.mark.parametrize(("links", "end", "released"), [
    (DEAD, " # not begun", True), (DEAD, "", False), (HEALTHY, " # not begun", False)])
def test_guest_is_unblocked_if_the_peer_dies_before_its_rollback_writes_to_the_disks(
        node: FakeNode, links: str, end: str, released: bool) -> None:
    node.facts({"peer/local/unfinished/web1": f"yes 1 node2 kc-rollback --yes web1{end}"})
    node.links(links)
    node.call("kc-quorum")
    assert flag(node) == ("no 2" if released else f"yes 1 node2 kc-rollback --yes web1{end}")


def test_restore_overwrites_nothing_if_the_peer_has_meanwhile_allowed_the_guest_to_start(
        node: FakeNode, overwrite: str) -> None:
    """The peer took this node for dead, and may have started the guest."""
    node.answer("drbdadm", "primary", f"echo no 2 > {node.run}/local/unfinished/web1")
    done = node.call(overwrite, "web1")
    assert done.returncode == 75 and "nothing was changed" in done.stderr and disk(node) == "old old "


def test_vm_start_with_the_option_unfinished_starts_a_guest_with_half_overwritten_disks(
        node: FakeNode, overwrite: str) -> None:
    assert node.call(overwrite, "web1", **KILLED).returncode == -9
    with node.qemu():
        assert node.call("kc-vm-start", "--unfinished", "web1").returncode == 0
    assert flag(node) == "no 3" and "systemctl start kc-vm@web1.service" in node.called()


def test_half_overwritten_guest_stays_down_on_the_peer_and_after_a_power_loss(node: FakeNode, overwrite: str) -> None:
    """The peer stores the flag on its disk, because a boot empties /run."""
    node.facts({"peer/local/unfinished/web1": "yes 4 node2 kc-restore /srv/backup/web1"})
    assert "start:web1" not in node.call("kc-failover").stdout
    assert node.call("kc-quorum").returncode == 0
    assert flag(node) == "yes 4 node2 kc-restore /srv/backup/web1"
    for name in ("local/unfinished/web1", "peer/local/unfinished/web1"):
        node.facts({name: None})
    node.links(DEAD)
    assert "start:web1" not in node.call("kc-failover").stdout
    refused = node.call("kc-vm-start", "web1").stderr
    assert "kc-restore /srv/backup/web1 (on node2)" in refused


def test_restore_overwrites_nothing_unless_the_peer_confirms_that_the_guest_must_stay_down(
        node: FakeNode, overwrite: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(overwrite_disks, "FLAG_TIMEOUT", 0.2)
    node.beat = lambda: FakeNode.beat(node)
    done = node.call(overwrite, "web1")
    assert done.returncode == 69 and "node2 did not confirm" in done.stderr
    assert disk(node) == "old old " and flag(node) == "no 2"
    assert node.called() == []


def test_restore_exits_only_after_the_peer_knows_that_the_disks_are_complete(node: FakeNode, overwrite: str) -> None:
    echo, beats = node.beat, []

    def late() -> None:
        beats.append((node.run / "local/unfinished/web1").exists() and flag(node).startswith("no"))
        FakeNode.beat(node) if 0 < sum(beats) < 4 else echo()

    node.beat = late
    assert node.call(overwrite, "web1").returncode == 0
    assert (node.run / "peer/local/unfinished/web1").read_text().startswith("no")


def test_restore_warns_if_the_peer_does_not_record_that_the_disks_are_complete(node: FakeNode, overwrite: str) -> None:
    module = "sys.modules[rewriting.__module__]"
    silent = f"{module}.FLAG_TIMEOUT = 0; {module}.peers_flag = lambda *_: {module}.Flag()"
    done = node.call(overwrite, "web1", KC_MEANWHILE=silent)
    assert done.returncode == 0 and "warning: node2 has not recorded yet" in done.stderr


def test_guest_stays_down_if_its_overwritten_disks_cannot_be_flushed(node: FakeNode, overwrite: str) -> None:
    unflushable = "import os; os.unlink(real := os.path.realpath(path)); os.symlink('/dev/null', real)"
    done = node.call(overwrite, "web1", KC_MEANWHILE=unflushable)
    assert done.returncode and "web1/0: Invalid argument" in done.stderr and flag(node).startswith("yes")


def test_restore_overwrites_nothing_if_the_peer_begins_to_restore_the_same_guest(
        node: FakeNode, overwrite: str) -> None:
    """The flag stays set, because the peer's run needs it."""
    def claim() -> None:
        FakeNode.beat(node)
        if (node.run / "local/unfinished/web1").exists():
            node.facts({"peer/local/unfinished/web1": "yes 1 node2 kc-restore web1"})

    node.beat = claim
    done = node.call(overwrite, "web1")
    assert done.returncode == 75 and "node2 has just begun" in done.stderr
    assert disk(node) == "old old " and flag(node) == "yes 1 node1 kc-restore web1 # not begun"


@pytest.mark.parametrize(("line", "facts", "why"), [
    ("WFConnection Secondary/Unknown Outdated/DUnknown r", {}, "is Outdated"),
    ("StandAlone Secondary/Unknown UpToDate/DUnknown r", {"peer/ahead/web1": ""}, "type this there"),
    (PRIMARY, {"local/outgoing/web1": "go"}, "is migrating"),
    (FROZEN, {}, "frozen"),
])
def test_restore_refuses_a_drbd_disk_that_is_outdated_behind_the_peer_migrating_or_frozen(
        node: FakeNode, overwrite: str, line: str, facts: dict[str, str | None], why: str) -> None:
    (node.base / "by-res/web1/100").unlink()
    node.facts(facts)
    node.drbd("web1", line)
    before = node.snapshot()
    done = node.call(overwrite, "web1")
    assert done.returncode == (75 if "migrating" in why else 107) and why in done.stderr, done.stderr
    assert node.snapshot() == before and node.called() == []


def test_restore_first_demotes_a_drbd_disk_that_was_left_primary(node: FakeNode, overwrite: str) -> None:
    (node.base / "by-res/web1/100").unlink()
    node.drbd("web1", PRIMARY)
    proc = node.base / "proc"
    node.answer("drbdadm", "secondary", f"sed -i s:Primary/Secondary:Secondary/Secondary: {proc}")
    assert node.call(overwrite, "web1").returncode == 0
    assert [line for line in node.called() if "drbdadm" in line] == [
        "drbdadm secondary web1", "drbdadm primary web1", "drbdadm secondary web1"]


def test_dry_run_of_overwriting_a_guests_disks_changes_nothing(node: FakeNode, overwrite: str) -> None:
    before = node.snapshot()
    done = node.call(overwrite, "-n", "web1")
    assert done.returncode == 0 and "drbdadm primary web1" in done.stdout
    assert node.snapshot() == before and node.called() == [] and Path(overwrite).exists()


def generation(node: FakeNode) -> str:
    """The ID that the guest's next QEMU gets."""
    node.called()
    done = node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=pwd.getpwuid(os.geteuid()).pw_name)
    assert done.returncode == 0, done.stderr
    node.facts({"local/running/web1": None})
    return node.called()[-1].split("vmgenid,guid=")[1]


def with_generation(node: FakeNode) -> None:
    with (node.etc / "vm/web1.conf").open("a") as stream:
        stream.write("hardware = 6\n")


def test_vm_generation_id_changes_only_when_a_restore_overwrites_the_disks(node: FakeNode, overwrite: str) -> None:
    with_generation(node)
    first = generation(node)
    node.answer("systemctl", "stop", "kill -9 $PPID")
    assert node.call(overwrite, "web1").returncode == -9 and node.call("kc-quorum").returncode == 0
    assert generation(node) == first
    node.answer("systemctl", "stop", "")
    seen = {first}
    for _ in range(2):
        assert node.call(overwrite, "web1").returncode == 0
        seen.add(new := generation(node))
        node.facts({"local/generation/web1": None})  # as after a reboot
        assert generation(node) == new
    assert len(seen) == 3


def test_vm_generation_id_received_from_the_peer_is_stored_for_a_failover(node: FakeNode, overwrite: str) -> None:
    with_generation(node)
    first, new = generation(node), "324e6eaf-d1d1-4bf6-bf41-b9bb6c91fb87"
    node.facts({"peer/local/generation/web1": f"yes 1 {new},id=other"})
    assert generation(node) == first
    node.facts({"peer/local/generation/web1": f"yes 2 {new}"})
    assert generation(node) == new and node.call("kc-quorum").returncode == 0
    node.facts({"peer/local/generation/web1": None, "local/generation/web1": None})
    assert generation(node) == new


def test_guest_gets_a_new_vm_generation_id_if_kc_resolve_keeps_a_copy_that_drbd_marks_outdated(
        node: FakeNode, overwrite: str) -> None:
    """Accepting the loss of the newest writes is a step back in time, too."""
    with_generation(node)
    first = generation(node)
    (node.base / "by-res/web1/100").unlink()
    node.links(DEAD)
    node.drbd("web1", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    assert node.call("kc-resolve", "web1", "--keep", "node1", "--yes").returncode == 0
    node.drbd("web1", "WFConnection Primary/Unknown UpToDate/Outdated r")
    assert generation(node) != first
