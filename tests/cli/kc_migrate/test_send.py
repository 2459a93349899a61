"""kc-migrate on the node that sends the guest, with a fake QEMU."""

import json
import subprocess
from contextlib import ExitStack, contextmanager
from typing import Any

import pytest

from tests.cli.drbd_states import FROZEN, PRIMARY, SECONDARY
from tests.cli.fake_qemu import FakeQemu, fake_qemu
from tests.cli.migration import RESET_UNITS, RUNS_HERE, begin_migration, peer_finishes, sender
from tests.cli.node import FakeNode, until


def test_migrate_starts_its_systemd_unit_and_refuses_a_second_request(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    node.facts(dict(RUNS_HERE))
    with node.beating():
        assert node.call("kc-migrate", "--no-wait", "web1").returncode == 0
        assert node.called() == ["systemctl --no-block start kc-migrate@web1.service"]
        assert (node.run / "local/outgoing/web1").read_text() == "go\n"
        again = node.call("kc-migrate", "web1")
    assert again.returncode == 75 and "already" in again.stderr


@pytest.mark.parametrize(("facts", "line", "status"), [
    ({}, PRIMARY, 1), ({"peer/local/running/web1": ""}, SECONDARY, 1),
    (RUNS_HERE, "SyncSource Primary/Secondary UpToDate/Inconsistent r", 75),
    ({**RUNS_HERE, "peer/local/lan": "lost"}, PRIMARY, 75),
    (RUNS_HERE, "WFConnection Primary/Unknown UpToDate/DUnknown r", 75)])
def test_migrate_refuses_unless_the_guest_runs_here_and_the_peer_is_ready(
        node: FakeNode, facts: dict[str, str | None], line: str, status: int) -> None:
    node.drbd("web1", line)
    node.facts(dict(facts))
    assert node.call("kc-migrate", "web1").returncode == status
    assert not (node.run / "local/outgoing/web1").exists() and node.called() == []


def test_migration_sender_sends_the_guest_quits_qemu_and_demotes_the_disk(node: FakeNode) -> None:
    begin_migration(node)
    peer_finishes(node, SECONDARY)
    node.answer("systemctl", "stop", f"cp {node.run}/local/stopping/web1 {node.base}/seen-by-the-unit")
    with fake_qemu(node, sender("completed")) as fake, node.beating():
        done = node.call("kc-migrate", "--direct", "web1")
        assert done.returncode == 0, done
        assert json.loads(next(line for line in fake.asked if '"migrate"' in line))["arguments"] == {
            "uri": "tcp:10.0.0.2:16010"}
        assert fake.was_asked("quit") and not fake.was_asked("cont")
        assert "pause-before-switchover" not in "".join(fake.asked)
    assert node.called() == ["drbdadm secondary web1", "drbdadm net-options --allow-two-primaries=no web1",
                             *RESET_UNITS]
    assert (node.base / "seen-by-the-unit").exists()
    assert not (node.run / "local/stopping/web1").exists() and not (node.run / "local/outgoing/web1").exists()


@pytest.mark.parametrize("end", ["flushed", "link down"])
def test_sender_stays_primary_until_the_receiver_has_flushed(node: FakeNode, end: str) -> None:
    begin_migration(node)
    node.facts({"peer/local/unflushed/web1": ""})
    with fake_qemu(node, sender("completed")) as fake, node.started("kc-migrate", "--direct", "web1"):
        until(lambda: (node.run / "local/outgoing/web1").read_text() == "gone\n")
        asked = len(fake.asked)
        until(lambda: len(fake.asked) > asked + 8 or fake.was_asked("quit"))
        assert not fake.was_asked("quit") and not node.called()
        if end == "flushed":
            node.facts({"peer/local/unflushed/web1": None})
        else:
            node.drbd("web1", FROZEN)
        until(lambda: "drbdadm secondary web1" in node.called())


@contextmanager
def reader(node: FakeNode):
    with open(f"{node.environment()['KC_BY_RES']}/web1/0", "a+b") as disk:
        process = subprocess.Popen(["cat"], stdin=subprocess.PIPE, stdout=disk)
    with process:
        yield f"its disk is held open by cat (process {process.pid})"


def test_migrate_refuses_and_names_a_program_that_has_the_disk_open(node: FakeNode) -> None:
    node.drbd("web1", PRIMARY)
    node.facts(dict(RUNS_HERE))
    with reader(node) as reason:
        done = node.call("kc-migrate", "--no-wait", "web1")
    assert done.returncode == 75 and reason in done.stderr and not node.called()


def test_guest_continues_on_the_sender_if_a_program_opens_its_disk_during_the_migration(node: FakeNode) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        if command == "migrate":
            stack.enter_context(reader(node))
        is_resumed = command == "query-status" and fake.was_asked("cont")
        return {"status": "running"} if is_resumed else sender("completed")(command, fake)
    begin_migration(node)
    peer_finishes(node, PRIMARY)
    with fake_qemu(node, answer) as fake, node.beating(), ExitStack() as stack:
        node.call("kc-migrate", "--direct", "web1")
        assert fake.was_asked("cont") and not fake.was_asked("quit")
    assert (node.run / "migration/web1").read_text().startswith("failed: its disk is held open by cat")


@pytest.mark.parametrize("writes", [False, True])
def test_guest_continues_on_the_sender_if_it_writes_uefi_variables_during_the_migration(
        node: FakeNode, writes: bool) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        if command == "query-named-block-nodes":
            is_set = fake.was_asked("block-set-write-threshold") and not writes
            return [{"node-name": "variables", "write_threshold": int(is_set)}]
        is_resumed = command == "query-status" and fake.was_asked("cont")
        return {"status": "running"} if is_resumed else sender("completed")(command, fake)
    with (node.etc / "vm/web1.conf").open("a") as conf:
        conf.write("firmware = uefi\n")
    begin_migration(node)
    peer_finishes(node, PRIMARY if writes else SECONDARY)
    with fake_qemu(node, answer) as fake, node.beating():
        node.call("kc-migrate", "--direct", "web1")
        assert (fake.was_asked("cont"), fake.was_asked("quit")) == (writes, not writes)
    assert (node.run / "migration/web1").read_text().startswith("failed: it wrote UEFI" if writes else "handed over")


def test_migration_is_cancelled_if_the_guest_is_paused_after_it_wrote_uefi_variables(node: FakeNode) -> None:
    transfer = iter(["active"] * 3)

    def answer(command: str, fake: FakeQemu) -> Any:
        if command == "query-named-block-nodes":
            return [{"node-name": "variables", "write_threshold": 0}]
        if command == "query-status" and fake.was_asked("migrate"):
            return {"status": "paused"}
        is_sending = command == "query-migrate" and fake.was_asked("migrate")
        return sender(next(transfer, "failed") if is_sending else "active")(command, fake)
    with (node.etc / "vm/web1.conf").open("a") as conf:
        conf.write("firmware = uefi\n")
    begin_migration(node)
    peer_finishes(node, PRIMARY)
    with fake_qemu(node, answer), node.beating():
        node.call("kc-migrate", "--direct", "web1")
    assert (node.run / "migration/web1").read_text().startswith("failed: it wrote UEFI")


def test_migration_sender_reports_a_paused_guest_to_the_receiver(node: FakeNode) -> None:
    mark, reported = node.run / "local/paused/web1", []

    def answer(command: str, fake: FakeQemu) -> Any:
        if command == "quit":
            reported.append(mark.exists())
        is_paused = command == "query-status" and not fake.was_asked("migrate")
        return {"status": "paused"} if is_paused else sender("completed")(command, fake)
    begin_migration(node)
    peer_finishes(node, SECONDARY)
    with fake_qemu(node, answer), node.beating():
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
    assert reported == [True] and not mark.exists()


def test_migration_pauses_a_guest_with_pvscsi_before_the_switchover(node: FakeNode) -> None:
    def answer(command: str, fake: FakeQemu) -> Any:
        waits = fake.was_asked("migrate") and not fake.was_asked("migrate-continue")
        return sender("pre-switchover" if waits else "completed")(command, fake)
    with (node.etc / "vm/web1.conf").open("a") as conf:
        conf.write("disk = pvscsi\n")
    begin_migration(node)
    peer_finishes(node, SECONDARY)
    with fake_qemu(node, answer) as fake, node.beating():
        done = node.call("kc-migrate", "--direct", "web1")
        assert done.returncode == 0 and fake.was_asked("quit"), done
        assert "pause-before-switchover" in "".join(fake.asked)


def test_malformed_migration_status_from_qemu_does_not_crash_the_sender(node: FakeNode) -> None:
    """After a crash the migration would be retried forever, and the node would never be empty."""
    odd = (None, 5, {"remaining": "x", "mbps": []}, {"remaining": 1e999})
    replies: list[Any] = [{"status": "active", "ram": ram} for ram in odd]
    replies.append({"status": "failed", "error-desc": {"\x1b[2J": "\n"}})

    def answer(command: str, fake: FakeQemu) -> Any:
        if command == "query-migrate" and fake.was_asked("migrate"):
            return replies.pop(0) if len(replies) > 1 else replies[0]
        return sender("failed")(command, fake)
    begin_migration(node)
    peer_finishes(node, PRIMARY)
    with fake_qemu(node, answer), node.beating():
        done = node.call("kc-migrate", "--direct", "web1")
    assert done.returncode == 0 and 'stays web1: QEMU reports "{' in done.stderr
    assert "\x1b" not in done.stderr + (node.run / "migration/web1").read_text()


def test_migration_sender_demotes_the_disk_without_waiting_for_qemu_to_exit(node: FakeNode) -> None:
    """This QEMU ends only after the demotion, which DRBD refuses at first. It must not need a kill."""
    begin_migration(node)
    peer_finishes(node, SECONDARY)
    refuse = f"test -e {node.base}/closed || {{ touch {node.base}/closed; exit 11; }}"
    node.answer("drbdadm", "secondary", f"{refuse}; kill $(cat {node.run}/vm/web1/pid)")
    with fake_qemu(node, sender("completed")) as fake, node.beating():
        fake.quits = False
        assert node.call("kc-migrate", "--direct", "web1").returncode == 0
        assert fake.process.wait(60) == -15
    assert node.called() == ["drbdadm secondary web1", "drbdadm secondary web1",
                             "drbdadm net-options --allow-two-primaries=no web1", *RESET_UNITS]


@pytest.mark.parametrize("why", ["failed", "link down", "a signal", "no port", "shut down"])
def test_guest_stays_on_the_sender_when_the_migration_fails_or_is_cancelled(node: FakeNode, why: str) -> None:
    begin_migration(node, "22 ready" if why == "no port" else "16010 ready")
    peer_finishes(node, PRIMARY)
    answers = sender("failed" if why == "failed" else "active")
    with fake_qemu(node, answers) as fake, node.started("kc-migrate", "--direct", "web1") as process:
        if why == "no port":
            until(lambda: fake.was_asked("query-migrate", 4))
            assert not fake.was_asked("migrate")
        elif why != "failed":
            until(lambda: fake.was_asked("migrate"))
        if why == "link down":
            node.drbd("web1", FROZEN)
        elif why == "shut down":
            node.facts({"local/stopping/web1": ""})  # as the unit's kc-vm-stop does
        elif why != "failed":
            process.terminate()
        assert process.wait(30) == 0
        assert not fake.was_asked("quit")
    assert node.called() == ["drbdadm net-options --allow-two-primaries=no web1"]
    assert not (node.run / "local/outgoing/web1").exists()
    assert (node.run / "migration/web1").read_text().startswith("failed: ")


def test_migrate_with_the_direct_option_prints_nothing_if_the_guest_has_already_left(node: FakeNode) -> None:
    """The tick may start the unit once more at the end of a migration."""
    done = node.call("kc-migrate", "--direct", "web1", JOURNAL_AS="kc-migrate kc-migrate@web1.service")
    assert (done.returncode, done.stdout, done.stderr, node.called()) == (1, "", "", [])
