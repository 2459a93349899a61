"""kc-failover: which guests it starts, the markers that it keeps, fencing, and --leave."""

import os
import subprocess

import pytest

from kisscluster.base.config import load_vm
from kisscluster.base.state import State
from kisscluster.cluster.commands.kc_failover import drop_obsolete_ahead
from tests.cli.drbd_states import BOTH_SECONDARY, DISCONNECTED, FROZEN, PRIMARY, PRIMARY_ALONE, SECONDARY
from tests.cli.fake_qemu import fake_qemu
from tests.cli.marks import needs_root
from tests.cli.migration import RUNS_HERE
from tests.cli.node import DEAD, DRBDADM_WRAPPER, FakeNode, put, until, wait_for_polls
from tests.cli.situations import call_and_node, change_in_kernel

PEER_INCONSISTENT = "WFConnection Primary/Unknown UpToDate/Inconsistent r"


def test_failover_starts_the_guests_whose_home_is_this_node(node: FakeNode) -> None:
    done = node.call("kc-failover")
    assert done.returncode == 0
    assert node.called() == ["systemctl --no-block start kc-vm@web1.service"]
    assert done.stdout == "decision=home actions=start:web1\n"


def test_failover_starts_all_guests_after_the_peer_has_died(node: FakeNode) -> None:
    node.links(DEAD)
    for vm in ("web1", "web2"):
        node.drbd(vm, DISCONNECTED)
    node.facts({"even/web1": "", "even/web2": ""})
    assert node.call("kc-failover").returncode == 0
    assert node.called() == ["systemctl --no-block start kc-vm@web1.service kc-vm@web2.service"]


def test_dry_run_of_failover_prints_the_start_command(node: FakeNode) -> None:
    done = node.call("kc-failover", "--dry-run")
    assert (done.returncode, done.stdout) == (0, "systemctl --no-block start kc-vm@web1.service\n")


def test_one_broken_guest_configuration_does_not_stop_the_other_guests(node: FakeNode) -> None:
    (node.etc / "vm/bad.conf").write_text("nonsense")
    done = node.call("kc-failover")
    assert done.returncode == 78
    assert "bad.conf" in done.stderr
    assert node.called() == ["systemctl --no-block start kc-vm@web1.service"]


@pytest.mark.parametrize("waits", [True, False])
def test_failover_starts_the_fence_command_only_if_a_guest_has_to_be_taken_over(node: FakeNode, waits: bool) -> None:
    """After a planned shutdown of the peer, all copies here are ahead."""
    node.configure(fence="true")
    node.links(DEAD)
    for name in ("web1", "web2"):
        node.drbd(name, PRIMARY_ALONE)
        node.facts({f"local/running/{name}": ""})
        node.ahead(name).touch()
    node.drbd("web2", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    node.facts({"local/running/web2": None, "even/web2": ""})
    if waits:
        node.ahead("web2").unlink()
    done = node.call("kc-failover")
    assert done.stdout.startswith("decision=hold")
    assert node.called() == [f"systemctl --no-block start {'kc-fence' if waits else 'kc-vm@web2'}.service"]


@pytest.mark.parametrize("file", [None, "node = node1\nmemory = lots\n"])
def test_failover_starts_the_fence_command_for_a_frozen_disk_whose_guest_has_no_valid_configuration(
        node: FakeNode, file: str | None) -> None:
    """Its fence handler waits for the proof too."""
    node.configure(fence="true")
    node.links(DEAD)
    node.drbd("web1", FROZEN)
    node.drbd("web2", PRIMARY_ALONE)
    node.facts({"local/running/web1": "", "local/running/web2": "", "even/web1": ""})
    (node.etc / "vm/web1.conf").write_text(file) if file else (node.etc / "vm/web1.conf").unlink()
    node.call("kc-failover")
    assert any("kc-fence.service" in line for line in node.called())


@pytest.mark.parametrize(("now", "ahead"), [
    (PEER_INCONSISTENT, True), (FROZEN, False), (DISCONNECTED, False), (PRIMARY, False),
    ("SyncSource Primary/Secondary UpToDate/Inconsistent r", False),
])
def test_failover_marks_a_disk_as_newer_only_if_the_kernel_confirms_writes_without_the_peer(
        node: FakeNode, now: str, ahead: bool) -> None:
    change_in_kernel(node, now, PEER_INCONSISTENT)
    node.call("kc-failover")
    assert node.ahead("web1").exists() is ahead


@pytest.mark.parametrize(("fresh", "left"), [(True, False), (False, True)])
def test_failover_unmarks_a_disk_that_it_has_just_marked_as_newer_if_both_copies_are_in_sync(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch, fresh: bool, left: bool) -> None:
    """The copies became equal before the marker was written, and the peer has not reported that yet."""
    for key, value in node.environment().items():
        monkeypatch.setenv(key, value)
    node.drbd("web1", PRIMARY)
    node.facts({"peer/drbd/web1": "SyncTarget Secondary/Primary Inconsistent/UpToDate r"})
    node.ahead("web1").touch()
    call, local = call_and_node(node)
    drop_obsolete_ahead(call, local, load_vm(local.config, "web1"), fresh)
    assert node.ahead("web1").exists() is left


def test_failover_marks_the_local_disk_as_newer_when_the_peers_disk_has_failed(node: FakeNode) -> None:
    node.drbd("web1", "Connected Secondary/Primary UpToDate/Diskless r")
    node.call("kc-failover")
    assert node.ahead("web1").exists()


@pytest.mark.parametrize(("now", "left"), [(BOTH_SECONDARY, False), (PRIMARY, True)])
def test_guest_counts_as_running_until_the_kernel_shows_its_disk_as_secondary(
        node: FakeNode, now: str, left: bool) -> None:
    node.facts({"local/running/web1": ""})
    change_in_kernel(node, now, BOTH_SECONDARY)
    node.call("kc-failover")
    assert (node.run / "local/running/web1").exists() is left


def test_failover_clears_a_guests_failed_and_powered_off_flags_once_it_runs_on_the_peer(node: FakeNode) -> None:
    """Otherwise the guest would stay down here when the peer dies."""
    node.drbd("web1", SECONDARY)
    node.facts({"local/off/web1": "", "local/failed/web1": "", "peer/local/running/web1": ""})
    node.call("kc-failover")
    assert not (node.run / "local/off/web1").exists() and not (node.run / "local/failed/web1").exists()
    assert node.called() == ["systemctl --no-block reset-failed kc-vm@web1.service"]


def test_failover_stops_a_running_kc_rehearse_before_it_starts_a_guest(node: FakeNode) -> None:
    """A rehearsal runs after each start of the cluster, and takes the processor that a failover needs."""
    def queued() -> list[str]:
        node.call("kc-failover")
        return [line for line in node.called() if line.startswith("systemctl --no-block")]
    start = "systemctl --no-block start kc-vm@web1.service"
    assert queued() == [start]
    with State(str(node.run)).lock("rehearsing"):
        assert queued() == ["systemctl --no-block stop kc-rehearse.service", start]
        node.drbd("web1", PRIMARY)
        node.facts({"local/running/web1": ""})
        assert not [line for line in queued() if " stop " in line]


def test_failover_succeeds_if_the_boot_test_that_it_stops_has_just_ended(node: FakeNode) -> None:
    """The lock is still held, but systemd no longer knows the scope. A failure would delay the next run."""
    node.answer("systemctl", "--no-block", "case $* in *' stop '*kc-prove.scope) exit 5 ;; esac")
    with State(str(node.run)).lock("proving"):
        done = node.call("kc-failover")
    assert done.returncode == 0, done.stderr
    assert "systemctl --no-block stop kc-prove.scope" in node.called()


def test_failover_does_not_reconnect_a_frozen_disk_while_drbds_fence_handler_starts(node: FakeNode) -> None:
    """The handler counts as running from the kernel's call on, before kc-fence-peer has started."""
    node.drbd("web1", FROZEN)
    os.utime(node.run / "drbd/web1", (1, 1))
    (node.base / "root/sbin").mkdir(parents=True)
    (node.base / "root/sbin/drbdadm").write_text("#!/bin/sh\ntest $1 = sh-dev || { echo; read x; }\n")
    (node.base / "root/sbin/drbdadm").chmod(0o755)
    (node.base / "root/run").mkdir()
    (node.base / "root/run/kisscluster").symlink_to(node.run)
    (node.run / "lock").mkdir(exist_ok=True)
    adjust = "systemctl --no-block start kc-adjust@web1.service"
    with subprocess.Popen([DRBDADM_WRAPPER, "fence-peer", "web1"], env=node.environment(), stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE) as handler:
        assert handler.stdout and handler.stdout.readline()
        node.call("kc-failover")
        assert adjust not in node.called()
    node.call("kc-failover")
    assert adjust in node.called()


def test_failover_does_not_reconnect_a_disk_that_has_only_just_frozen(node: FakeNode) -> None:
    """kc-heartbeat's file has the age of the last change that it saw."""
    node.drbd("web1", FROZEN)
    put(node.run / "drbd/web1", PRIMARY)
    os.utime(node.run / "drbd/web1", (1, 1))
    node.call("kc-failover")
    assert not [line for line in node.called() if "kc-adjust@web1" in line]


def test_failover_starts_the_migration_receiver_only_if_the_requesting_peer_is_alive(node: FakeNode) -> None:
    node.drbd("web1", SECONDARY)
    node.facts({"peer/local/running/web1": "", "peer/local/outgoing/web1": "go"})
    with node.beating():
        node.call("kc-failover")
    assert "kc-migrate@web1.service" in " ".join(node.called())
    node.links(DEAD)
    node.call("kc-failover")
    assert "kc-migrate" not in " ".join(node.called())


def test_node_shutdown_waits_for_a_guests_incoming_migration_to_end_before_migrating_it_back(node: FakeNode) -> None:
    """Only then can the guest be sent back."""
    node.drbd("web1", PRIMARY)
    node.facts({**RUNS_HERE, "local/leaving": "", "peer/local/outgoing/web1": "gone"})
    moves = node.run / "local/outgoing/web1"
    with fake_qemu(node, lambda *_: {}), node.started("kc-failover", "--leave") as process:
        until((node.run / "plan").exists)
        wait_for_polls(process.pid, 5)
        assert process.poll() is None and not moves.exists()
        node.facts({"peer/local/outgoing/web1": None})
        until(moves.exists)


def test_dry_run_of_failover_reports_a_stale_heartbeat(node: FakeNode) -> None:
    (node.run / "alive").unlink()
    argv = node.argv("kc-failover", "-n")
    done = subprocess.run(argv, env=node.environment(), capture_output=True, text=True, check=False)
    assert (done.returncode, done.stdout) == (75, "") and "kc-heartbeat" in done.stderr.splitlines()[-1]


def test_dry_run_of_failover_prints_the_same_commands_with_and_without_the_leave_option(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    shown = node.call("kc-failover", "-n").stdout
    assert "web1" in shown
    assert node.call("kc-failover", "-n", "--leave").stdout == shown


def test_failover_keeps_a_disk_marked_as_newer_until_drbd_shows_both_copies_in_sync(node: FakeNode) -> None:
    node.drbd("web1", BOTH_SECONDARY)
    node.facts({"peer/drbd/web1": BOTH_SECONDARY})
    node.ahead("web1").touch()
    text = (node.base / "proc").read_text()
    (node.base / "proc").write_text(text.replace("Connected ro:Secondary/Secondary", "WFConnection ro:Primary/Unknown"))
    node.call("kc-failover")
    assert node.ahead("web1").exists()
    (node.base / "proc").write_text(text)
    node.call("kc-failover")
    assert not node.ahead("web1").exists()


def test_guest_that_is_named_like_the_command_also_loses_its_mark_as_newer(node: FakeNode) -> None:
    (node.etc / "vm/web1.conf").rename(node.etc / "vm/failover.conf")
    node.drbd("failover", BOTH_SECONDARY)
    node.facts({"peer/drbd/failover": BOTH_SECONDARY})
    node.ahead("failover").touch()
    node.call("kc-failover")
    assert not node.ahead("failover").exists()


def test_failover_starts_the_guests_even_if_a_state_file_cannot_be_written(node: FakeNode) -> None:
    node.drbd("web2", "WFConnection Primary/Unknown UpToDate/Inconsistent r")
    (node.lib / "ahead").rmdir()
    (node.lib / "ahead").write_text("")  # nothing can be written below it
    done = node.call("kc-failover")
    assert done.returncode == 0
    assert node.called() == ["systemctl --no-block start kc-vm@web1.service kc-vm@web2.service"]
    assert "ahead web2" in done.stderr


def test_failover_refuses_the_leave_option_unless_systemd_runs_it(node: FakeNode) -> None:
    """The peer's guests would lose their second copy."""
    node.drbd("web2", SECONDARY)
    node.facts({"peer/local/running/web2": ""})
    done = node.call("kc-failover", "--leave", SYSTEMD_EXEC_PID="")
    assert done.returncode == 2 and "type kc-standby on" in done.stderr
    assert "drbdadm disconnect web2" not in node.called()


@needs_root
def test_home_node_does_not_start_a_guest_that_has_a_kc_snapshot_on_the_peer(node: FakeNode) -> None:
    """That happens after kc-vm-stop and kc-vm-start, or after a crash."""
    assert "start kc-vm@web1" in node.call("kc-failover", "-n").stdout
    node.facts({"peer/local/snapshot/web1": ""})
    assert "start kc-vm@web1" not in node.call("kc-failover", "-n").stdout
    node.facts({"peer/local/running/web1": ""})
    assert "away from home: stays until its snapshot ends" in node.call("kc-status").stdout


def test_dry_run_prints_only_once_why_the_guests_must_leave(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    node.facts(RUNS_HERE)
    assert node.call("kc-standby", "on").returncode == 0
    plan = node.call("kc-failover", "--dry-run").stderr
    assert plan.count("is in standby") == 1 and " web1: it must leave\n" in plan
