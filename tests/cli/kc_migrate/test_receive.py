"""kc-migrate on the node that receives the guest, with a fake QEMU."""

import subprocess
import time
from pathlib import Path
from typing import Any

import pytest

from kisscluster.cluster.decide.migration.protocol import declined
from tests.cli.drbd_states import BOTH_PRIMARY, FROZEN, PRIMARY, SECONDARY
from tests.cli.fake_qemu import FakeQemu, fake_qemu
from tests.cli.migration import RESET_UNITS, RUNS_HERE, allow_demotion, receiver, report
from tests.cli.node import DEAD, HEALTHY, FakeNode, put, until
from tests.unit.hypervisor.fake_agent import reply, serving, with_sync


def test_migrated_guest_resumes_only_after_the_sender_confirms_and_demotes_its_disk(node: FakeNode) -> None:
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    with fake_qemu(node, receiver) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: (node.run / "local/incoming/web1").read_text() == "16010 ready\n")
        node.facts({"peer/local/outgoing/web1": "gone"})
        fake.asked.clear()
        until(lambda: fake.was_asked("query-status", 4))
        assert not fake.was_asked("cont") and not (node.run / "local/running/web1").exists()
        node.drbd("web1", PRIMARY)
        assert process.wait(30) == 0
        assert fake.was_asked("cont")
    assert node.called() == ["drbdadm net-options --allow-two-primaries=no web1"]
    assert (node.run / "local/running/web1").exists() and not (node.run / "local/incoming/web1").exists()


@pytest.mark.parametrize(("closing", "at_resume", "closed"), [(":", "", "yes"), ("exit 1", "any", "no")])
def test_receiver_closes_its_filter_before_the_guest_resumes_and_records_a_failure(
        node: FakeNode, closing: str, at_resume: str, closed: str) -> None:
    allowed, seen = node.base / "allowed", {}

    def answer(command: str, fake: FakeQemu) -> Any:
        seen[command] = allowed.read_text().strip()
        return receiver(command, fake)
    allowed.touch()
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010", "confined/web1": "network=yes"})
    node.answer("systemctl", "set-property", f'[ "$4" != IPAddressAllow= ] || {closing}; echo "$4" > {allowed}')
    with fake_qemu(node, answer), node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: report(node))
        assert seen["migrate-incoming"] == "IPAddressAllow=any"
        node.facts({"peer/local/outgoing/web1": "gone"})
        node.drbd("web1", PRIMARY)
        assert process.wait(30) == 0
    assert seen["cont"] == f"IPAddressAllow={at_resume}"
    assert f"peer={closed}" in (node.run / "confined/web1").read_text()


def test_receiver_that_cannot_open_its_filter_declines_the_migration(node: FakeNode) -> None:
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010", "confined/web1": "network=yes"})
    node.answer("systemctl", "set-property", "exit 1")
    allow_demotion(node)
    with fake_qemu(node, receiver), node.started("kc-migrate", "--direct", "web1"):
        until(lambda: report(node))
        assert report(node)[:2] == ["start", "no:"] and "set-property:" in report(node)


def test_migration_receiver_reports_a_port_in_use_to_the_sender(node: FakeNode) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        return ValueError("Address already in use") if command == "migrate-incoming" else receiver(command, fake)
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    allow_demotion(node)
    with fake_qemu(node, answer), node.started("kc-migrate", "--direct", "web1"):
        until(lambda: report(node))
        assert report(node)[:2] == ["start", "no:"] and "Address already in use" in " ".join(report(node))


@pytest.mark.parametrize("marked", [False, True])
def test_migration_receiver_records_that_a_backup_left_the_guest_frozen(node: FakeNode, marked: bool) -> None:
    """Its agent is still in a hook. Without the state file, a freeze counts as the administrator's."""
    node.drbd("web1", PRIMARY)
    node.facts({"peer/local/outgoing/web1": "gone", "local/incoming/web1": "16010 ready",
                "peer/local/freezing/web1": "" if marked else None})
    with fake_qemu(node, receiver) as fake:
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0 and fake.was_asked("cont")
    assert (node.run / "local/freezing/web1").exists() == marked


def test_paused_guest_stays_paused_after_its_migration(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    node.facts({"peer/local/outgoing/web1": "gone", "local/incoming/web1": "16010 ready",
                "peer/local/paused/web1": "yes"})
    with fake_qemu(node, receiver) as fake:
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0 and not fake.was_asked("cont")
    assert (node.run / "local/running/web1").exists() and not (node.run / "local/incoming/web1").exists()


def test_migration_receiver_resets_the_guests_systemd_units_before_it_starts_qemu(node: FakeNode) -> None:
    """The disk's unit may still be active, and three arrivals in ten minutes must not hit the start limit."""
    node.drbd("web1", SECONDARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010 ready"})
    node.answer("systemctl", "start", f"cat {node.run}/local/incoming/web1 >> {node.log}; exit 1")
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert node.called()[:6] == [*RESET_UNITS, "drbdadm sh-ll-dev web1",
                                 "drbdadm net-options --allow-two-primaries=yes web1",
                                 "systemctl start kc-vm@web1.service", "16010"]


def marks(node: FakeNode) -> list[Path]:
    return [node.lib / "arriving/web1", node.run / "local/unflushed/web1"]


def test_receiver_has_its_marker_before_its_promotion_and_removes_it_after_a_failure(node: FakeNode) -> None:
    node.drbd("web1", SECONDARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    node.answer("systemctl", "start", f"ls -U {' '.join(map(str, marks(node)))} > {node.base}/seen; exit 1")
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert (node.base / "seen").read_text().split() == list(map(str, marks(node)))
    assert not any(mark.exists() for mark in marks(node))


def test_receiver_that_cannot_write_its_marker_is_not_promoted(node: FakeNode) -> None:
    node.drbd("web1", SECONDARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    put(node.lib / "arriving", "no folder")
    with node.beating():
        done = node.call("kc-migrate", "--direct", "web1")
    assert done.returncode == 0 and "cannot write a state file" in done.stderr
    assert "systemctl start kc-vm@web1.service" not in node.called()


def has_arrived(node: FakeNode, status: int = 0) -> Path:
    """Return a file in which `sync` records its arguments, and the marks that still exist."""
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010 ready"})
    node.answer("drbdadm", "sh-ll-dev", "echo /dev/vg0/a; echo /dev/vg0/b")
    for mark in marks(node):
        put(mark, "")
    stub, seen = node.base / "bin/sync", node.base / "seen"
    stub.write_text(f"#!/bin/sh\necho $* $(ls -Ud {' '.join(map(str, marks(node)))}) >> {seen}; exit {status}")
    stub.chmod(0o755)
    return seen


def paused(command: str, _: FakeQemu) -> Any:
    return {"status": "paused"} if command == "query-status" else {}


@pytest.mark.parametrize("status", [0, 1], ids=["flushed", "its disk fails"])
def test_receiver_flushes_after_gone_and_then_lets_the_sender_demote_its_disk(node: FakeNode, status: int) -> None:
    seen = has_arrived(node, status)
    with fake_qemu(node, paused) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: fake.was_asked("query-status", 4))
        assert not seen.exists()  # the sender may still take the guest back
        node.facts({"peer/local/outgoing/web1": "gone"})
        until(lambda: not marks(node)[1].exists())
        assert seen.read_text().split() == ["/dev/vg0/a", "/dev/vg0/b", *map(str, marks(node))]
        assert not marks(node)[0].exists() and not fake.was_asked("cont")
        node.drbd("web1", PRIMARY)
        assert process.wait(30) == 0 and fake.was_asked("cont")


def test_receiver_repeats_a_flush_that_has_timed_out_and_keeps_its_marks(node: FakeNode) -> None:
    seen = has_arrived(node, 124)
    node.facts({"peer/local/outgoing/web1": "gone"})
    with fake_qemu(node, paused) as fake, node.started("kc-migrate", "--direct", "web1"):
        until(lambda: seen.exists() and len(seen.read_text().splitlines()) > 1)
        assert all(mark.exists() for mark in marks(node)) and not fake.was_asked("cont")


def test_guest_does_not_resume_on_a_copy_whose_marker_cannot_be_removed(node: FakeNode) -> None:
    has_arrived(node)
    marks(node)[0].unlink()
    marks(node)[0].mkdir()
    node.drbd("web1", PRIMARY)
    node.facts({"peer/local/outgoing/web1": "gone"})
    allow_demotion(node)
    with fake_qemu(node, paused) as fake, node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0 and not fake.was_asked("cont")
    assert "drbdadm secondary web1" in node.called() and not marks(node)[1].exists()


def test_receiver_starts_no_qemu_for_a_migration_that_is_over(node: FakeNode) -> None:
    """This is a second run, because the first could not demote the disk."""
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "over", "local/incoming/web1": "16010 ready"})
    allow_demotion(node)
    with node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert node.called() == [*RESET_UNITS, "drbdadm secondary web1",
                             "drbdadm net-options --allow-two-primaries=no web1", *RESET_UNITS]


@pytest.mark.parametrize(("why", "outcome"), [("standby", "gone"), ("leaving", "over")])
def test_receiver_in_standby_or_shutdown_discards_the_guest_only_if_the_sender_aborts_the_migration(
        node: FakeNode, why: str, outcome: str) -> None:
    """The last of the guest's memory may just have arrived, and then it exists nowhere else."""
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    allow_demotion(node)
    with fake_qemu(node, receiver) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: (node.run / "local/incoming/web1").read_text() == "16010 ready\n")
        node.facts({f"local/{why}": ""})
        until(lambda: declined((node.run / "local/incoming/web1").read_text()))
        assert node.called() == []
        node.drbd("web1", PRIMARY)
        node.facts({"peer/local/outgoing/web1": outcome})
        assert process.wait(30) == 0
        assert fake.was_asked("cont") is (outcome == "gone")
    # during a shutdown, systemd stops the disk's unit only after this command
    demotion = ["systemctl --no-block stop kc-promote@web1.service", "drbdadm secondary web1"]
    cleanup = demotion if outcome == "over" else []
    assert node.called() == [*cleanup, "drbdadm net-options --allow-two-primaries=no web1"]


@pytest.mark.parametrize("why", ["over", "silent", "link down"])
def test_migration_receiver_discards_the_guest_when_the_sender_gives_up_or_is_lost(node: FakeNode, why: str) -> None:
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "over" if why == "over" else "go", "local/incoming/web1": "16010"})
    with fake_qemu(node, receiver) as fake, node.beating():
        if why == "silent":
            node.links(DEAD)
        if why != "over":
            node.drbd("web1", FROZEN)
        allow_demotion(node)
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
        assert not fake.was_asked("cont")
    assert node.called() == ["systemctl --no-block stop kc-promote@web1.service", *RESET_UNITS,
                             "drbdadm secondary web1", "drbdadm net-options --allow-two-primaries=no web1",
                             *RESET_UNITS]
    assert not (node.run / "local/incoming/web1").exists()


def test_incoming_migration_survives_a_restart_of_the_heartbeat(node: FakeNode) -> None:
    """Its memory exists nowhere else, and for a moment the new heartbeat knows nothing of the peer."""
    node.drbd("web1", PRIMARY)
    node.facts({"peer/local/outgoing/web1": None, "local/incoming/web1": "16010 ready"})
    node.links(f"{DEAD} starting=yes")
    with fake_qemu(node, paused) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        until(lambda: len(fake.asked) > 6)
        assert process.poll() is None and not fake.was_asked("cont")
        node.facts({"peer/local/outgoing/web1": "gone"})
        node.links(HEALTHY)
        assert process.wait(30) == 0
        assert fake.was_asked("cont")


def test_migration_receiver_cleans_up_if_qemu_ends_before_the_guest_is_resumed(node: FakeNode) -> None:
    """QEMU exits with 0, so systemd does not restart it, and waiting for it would be useless."""
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    allow_demotion(node)
    with node.beating():
        with fake_qemu(node, receiver) as fake:
            process = subprocess.Popen(node.unit("kc-migrate", "--direct", "web1"), env=node.environment())
            until(lambda: (node.run / "local/incoming/web1").read_text() == "16010 ready\n")
            node.facts({"peer/local/outgoing/web1": "gone"})
            asked = len(fake.asked)
            until(lambda: len(fake.asked) > asked + 2)
        assert process.wait(60) == 0
    assert not (node.run / "local/running/web1").exists() and not (node.run / "local/incoming/web1").exists()


def test_migrate_with_the_direct_option_does_nothing_if_no_migration_was_requested(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    node.facts(dict(RUNS_HERE))
    assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert node.call("kc-migrate", "--direct", "web2").returncode == 1
    assert node.called() == []


@pytest.mark.parametrize(("late", "warning"), [(5, ""), (300, "s behind the node's"), (-7200, "s ahead of the node's")])
def test_guests_clock_is_set_only_if_the_pause_explains_the_difference(node: FakeNode, late: int, warning: str) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        return [{"label": "agent", "frontend-open": True}] if command == "query-chardev" else receiver(command, fake)

    agent = with_sync(lambda command, _: reply(int((time.time() - late) * 1e9) if command == "guest-get-time" else {}))
    node.drbd("web1", BOTH_PRIMARY)
    node.facts({"peer/local/outgoing/web1": "go", "local/incoming/web1": "16010"})
    with (fake_qemu(node, answer), serving(node.run / "vm/web1/agent", agent) as asked,
          node.started("kc-migrate", "--direct", "web1", stderr=subprocess.PIPE) as process):
        until(lambda: report(node))
        node.facts({"peer/local/outgoing/web1": "gone"})
        node.drbd("web1", PRIMARY)
        log = process.communicate(timeout=30)[1].decode()
    assert process.returncode == 0 and ("guest-set-time" in asked) == (not warning)
    assert (f"{warning}, and was not set" in log) == bool(warning)
