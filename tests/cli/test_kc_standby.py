"""kc-standby: its flag, its warnings, and its forecast, which kc-doctor prints too."""

import fcntl
import json
import re
import time

import pytest

from kisscluster.base import clock
from kisscluster.cluster.decide.facts import SILENT
from tests.cli.drbd_states import PRIMARY, PRIMARY_ALONE, SECONDARY
from tests.cli.node import DEAD, FakeNode, has_open, until, wait_for_polls


def run_guests(node: FakeNode, **memory: int) -> None:
    for name, mib in memory.items():
        file = node.etc / f"vm/{name}.conf"
        file.write_text(re.sub(r"memory = \d+", f"memory = {mib}", file.read_text()))
        node.drbd(name, PRIMARY)
        node.facts({f"local/running/{name}": ""})


@pytest.mark.parametrize("command", [("kc-standby", "-n", "on"), ("kc-doctor",)], ids=" ".join)
def test_standby_and_doctor_forecast_the_time_to_migrate_all_guests_off_the_node(node: FakeNode, command) -> None:
    run_guests(node, web1=48 << 10, web2=48 << 10)
    with node.beating():
        done = node.call(*command)
    assert "emptying node1 takes about 15 min" in done.stderr
    assert "a reboot would migrate all guests live" in done.stderr
    assert not (node.run / "local/standby").exists()


@pytest.mark.parametrize("command", [("kc-standby", "-n", "on"), ("kc-doctor",)], ids=" ".join)
def test_forecast_names_the_guests_that_a_reboot_would_restart(node: FakeNode, command) -> None:
    run_guests(node, web1=128 << 10, web2=64 << 10)
    with node.beating():
        done = node.call(*command)
        emptying = json.loads(node.call("kc-doctor", "--json").stdout)["emptying"]
    assert "about 29 min" in done.stderr and "a reboot leaves only 25 min, and would restart web1;" in done.stderr
    assert emptying == {"seconds": 1761, "restarted": ["web1"]}


def test_standby_keeps_a_guest_here_if_the_peer_has_no_memory_for_it(node: FakeNode) -> None:
    run_guests(node, web1=8192, web2=1024)
    node.facts({"peer/local/memory": "4096 0"})
    with node.beating():
        done = node.call("kc-standby", "on")
        plan = node.call("kc-failover").stdout
        node.facts({"local/unmovable/web1": "it has a USB device"})
        restart = node.call("kc-failover").stdout
    assert "web1 stays here for now: node2 has no memory for it; a reboot would shut it down" in done.stderr
    assert "send:web2" in plan and "web1" not in plan + restart


def test_migration_forecast_counts_no_time_for_a_guest_whose_disk_is_not_in_sync(node: FakeNode) -> None:
    run_guests(node, web1=48 << 10, web2=10 << 10)
    node.drbd("web1", "SyncSource Primary/Secondary UpToDate/Inconsistent r")
    with node.beating():
        assert json.loads(node.call("kc-doctor", "--json").stdout)["emptying"] == {"seconds": 94, "restarted": ["web1"]}


def test_standby_and_status_warn_of_a_guest_that_cannot_migrate_live(node: FakeNode) -> None:
    """That is no fault, but the guest will be shut down."""
    node.drbd("web1", PRIMARY)
    node.drbd("web2", SECONDARY)
    node.facts({"local/running/web1": "", "peer/local/running/web2": "",
                "local/unmovable/web1": "the device cannot move"})
    (node.etc / "secret").write_text("a" * 40)
    (node.etc / "secret").chmod(0o600)
    for _ in "12":
        node.call("kc-quorum")
    done = node.call("kc-status")
    assert done.returncode == 0, done.stdout
    assert "! web1: cannot migrate live, so a planned move restarts it: the dev" in done.stdout
    node.facts({"local/missed/web1": "none: QEMU says failed"})
    assert "web1 cannot be live-migrated" in node.call("kc-standby", "on").stderr
    assert not (node.run / "local/missed/web1").exists(), "a failed migration is tried again"


def test_standby_names_the_guests_that_cannot_leave_yet(node: FakeNode) -> None:
    """For example while the storage link is down."""
    node.facts({"local/running/web1": ""})
    node.drbd("web1", PRIMARY_ALONE)
    output = node.call("kc-standby", "on").stderr
    assert "web1 stays here for now: its disks are not the same on both nodes" in output and "web2" not in output


def test_standby_forecasts_no_migration_during_maintenance(node: FakeNode) -> None:
    run_guests(node, web1=1024)
    node.facts({"local/maintenance": "yes 1"})
    output = node.call("kc-standby", "--dry-run", "on").stderr
    assert "web1 stays here for now: maintenance is on; a reboot would shut it down" in output
    assert "would migrate all" not in output


@pytest.mark.parametrize("facts", [
    {"links": DEAD}, {"peer/local/standby": "yes 1"}, {"peer/local/lan": "gone"}, {"peer/local/memory": "512 0"},
    {"local/outgoing/web1": "go", "local/halted/web1": SILENT},
    {"links": DEAD, "local/outgoing/web1": "go"}])
def test_standby_prints_no_estimate_if_no_guest_can_move(node: FakeNode, facts) -> None:
    run_guests(node, web1=8192)
    node.facts(facts)
    done = node.call("kc-standby", "--wait", "--timeout", "0.01", "on")
    assert "still here: web1" in done.stderr and "takes about" not in done.stderr, done.stderr


def wait_amid(node: FakeNode, monkeypatch: pytest.MonkeyPatch, facts: dict[str, str]) -> tuple[str, bool]:
    """The facts change once the wait has begun. Return its messages, and whether it gave up before its timeout."""
    naps = node.base / "naps"
    naps.touch()

    def sleep_a_minute(_: float) -> None:
        node.facts(facts)
        node.beat()
        naps.write_text(naps.read_text() + "z")

    with monkeypatch.context() as patch:
        patch.setattr(clock, "sleep", sleep_a_minute)
        patch.setattr(clock, "monotonic", lambda: time.monotonic() + 60 * len(naps.read_text()))
        done = node.call("kc-standby", "--wait", "--timeout", "600", "on")
    assert done.returncode == 124 and "still here: web1" in done.stderr, done.stderr
    return done.stderr, len(naps.read_text()) < 5


@pytest.mark.parametrize(("disk", "facts", "why"), [
    (PRIMARY, {"links": DEAD, "local/secondfails": "yes 2 1700000000 boot 1"},
     "the standby is suspended, because node2 keeps failing"),
    (PRIMARY, {"local/standby": "no 2"}, "the standby was ended"),
    (PRIMARY, {"peer/local/standby": "yes 1"}, "node2 is in standby too"),
    (PRIMARY, {"local/maintenance": "yes 1"}, "maintenance is on"),
    (PRIMARY, {"peer/local/memory": "4096 0"}, "node2 has no memory for it"),
    (PRIMARY_ALONE, {"../lib/split-brain/web1": ""}, "both copies of its disks were written to"),
    (PRIMARY.replace("/UpToDate", "/Diskless"), {}, "one copy of its disks has failed")])
def test_standby_stops_waiting_once_only_a_person_can_help(node: FakeNode, monkeypatch, disk, facts, why) -> None:
    run_guests(node, web1=8192)
    node.drbd("web1", disk)
    messages, gave_up = wait_amid(node, monkeypatch, facts)
    assert gave_up and f"still here: web1 ({why}); see kc-status" in messages


@pytest.mark.parametrize(("facts", "why"), [
    ({"links": DEAD, "local/secondfails": "no 1 1700000000 boot 1"}, "node2 is silent"),
    ({"peer/local/lan": "gone"}, "node2 cannot run it now"),
    ({"peer/local/standby": "yes 1 power"}, "node2 cannot run it now"),
    ({"local/maintenance": "yes 1", "local/outgoing/web2": "go"}, "maintenance is on")])
def test_standby_prints_the_reason_once_and_waits_while_a_guest_may_yet_leave(
        node: FakeNode, monkeypatch, facts, why) -> None:
    run_guests(node, web1=1024, web2=1024)
    messages, gave_up = wait_amid(node, monkeypatch, facts)
    assert not gave_up and messages.count(f"web1 stays here for now: {why}") == 1


def test_standby_can_be_ended_while_the_peer_is_not_installed(alone: FakeNode) -> None:
    alone.facts({"local/standby": "yes 1"})
    assert alone.call("kc-standby", "status").stdout == "standby=on\n"
    assert alone.call("kc-standby", "off", "--wait").returncode == 0
    assert alone.call("kc-standby", "status").stdout == "standby=off\n"


def test_standby_waits_for_kc_quorums_lock_before_it_writes_its_flag(node: FakeNode) -> None:
    """Otherwise kc-quorum could read the old flag, and write it back after the administrator's change."""
    (node.run / "lock").mkdir()
    with (node.run / "lock/_quorum").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with node.started("kc-standby", "on") as process:
            until(lambda: has_open(process.pid, node.run / "lock/_quorum"))
            wait_for_polls(process.pid)
            assert process.poll() is None and not (node.run / "local/standby").exists()
            fcntl.flock(lock, fcntl.LOCK_UN)
            assert process.wait(60) == 0
    assert (node.run / "local/standby").read_text() == (node.lib / "words/standby").read_text() == "yes 1\n"
