"""No guest stays frozen after its backup. The QEMU is real, and the guest's agent is a fake."""

import json
import os
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import closing, suppress
from pathlib import Path
from typing import IO

import pytest

from kisscluster.base.state import State
from kisscluster.cluster.for_tools.thaw import MAX_FREEZE
from kisscluster.hypervisor import agent, block_filters
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.drbd_guest import DrbdGuest
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, status, until
from tests.cli.qemu_guest import HALT, children, is_copying, start_backup
from tests.cli.stores import Site

pytestmark = needs_root
UNIT = "systemctl --no-block start kc-thaw@web1.service"
FREEZE, THAW = "guest-fsfreeze-freeze", "guest-fsfreeze-thaw"


class FakeAgent:
    """Like qemu-ga, it answers in order, reads nothing while a hook runs, and freezes even if its client has gone."""

    def __init__(self, path: Path) -> None:
        self.frozen, self.asked = False, list[str]()
        self.hooks = {FREEZE: threading.Event(), THAW: threading.Event()}  # a hook ends once its event is set
        self.errors: dict[str, str] = {}
        self.thaws, self.file_systems = True, 1
        self.end_hooks()
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(path))
        self.listener.listen()
        threading.Thread(target=self._serve, daemon=True).start()

    def end_hooks(self) -> None:
        for hook in self.hooks.values():
            hook.set()

    def _serve(self) -> None:
        with suppress(OSError):
            while True:
                connection, _ = self.listener.accept()
                with suppress(OSError), connection, connection.makefile("rb") as lines:
                    for line in lines:
                        connection.sendall(json.dumps(self._answer(line)).encode() + b"\n")

    def _answer(self, line: bytes) -> dict[str, object]:
        request = json.loads(line.lstrip(b"\xff"))
        self.asked.append(command := request["execute"])
        if command == THAW and self.thaws:
            self.frozen = False
        if command in self.hooks:
            self.hooks[command].wait()
        frozen_already = command == FREEZE and self.frozen
        if command in self.errors or frozen_already:
            return {"error": {"desc": self.errors.get(command, "the agent is in frozen state")}}
        if command == FREEZE:
            self.frozen = bool(self.file_systems)
            return {"return": self.file_systems}
        if command == "guest-fsfreeze-status":
            return {"return": "frozen" if self.frozen else "thawed"}
        return {"return": request["arguments"].get("id", 1)}


class AgentGuest(DrbdGuest):
    """A serial port opens the agent's channel in QEMU, which its BIOS would not do."""

    def __init__(self, node: FakeNode) -> None:
        super().__init__(node)
        self.agent = FakeAgent(self.where / "agent")
        self.mark = node.run / "local/freezing/web1"

    def fill(self, disk: IO[bytes], size: int) -> None:
        disk.write(HALT)
        disk.truncate(size)

    def adapt_argument(self, argument: str) -> str:
        if argument.startswith("virtserialport,"):
            return "isa-serial,chardev=agent,index=1"
        return "null,id=agent" if argument.startswith("socket,id=agent,") else argument


@pytest.fixture
def guest(node: FakeNode) -> Iterator[AgentGuest]:
    guest = AgentGuest(node)
    yield guest
    guest.agent.end_hooks()
    guest.agent.listener.shutdown(socket.SHUT_RDWR)
    guest.agent.listener.close()
    guest.process.kill()
    guest.process.wait()
    subprocess.run([node.base / "bin/systemctl", "stop", "kc-snapshot@web1.service"], check=True, capture_output=True)


def tick(node: FakeNode) -> str:
    """Run the tick, and kc-thaw's command if the tick starts that unit. Return its messages, or "no unit"."""
    node.called()
    node.settle()
    if UNIT not in node.called():
        return "no unit"
    done = node.call("kc-backup", "--thaw", "web1")
    assert done.returncode == 0, done.stderr
    return done.stderr


def kill_all(process: subprocess.Popen[str] | subprocess.Popen[bytes]) -> None:
    """Kill a command as systemd kills a unit. The children die first, so that none can clean up."""
    process.send_signal(signal.SIGSTOP)
    pids = children(process.pid)
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    process.kill()
    process.wait()
    until(lambda: not any(map(status, pids)))


def is_thawed_by_the_tick(node: FakeNode, guest: AgentGuest) -> bool:
    """Let the freeze hook end, and check that the tick then thaws the guest."""
    guest.agent.end_hooks()
    until(lambda: guest.agent.frozen)
    assert "web1: thawed" in tick(node)
    return not guest.agent.frozen and not guest.mark.exists() and tick(node) == "no unit" and guest.is_unharmed()


def make_old(mark: Path) -> None:
    os.utime(mark, (time.time() - MAX_FREEZE - 1,) * 2)


def test_backup_freezes_and_thaws_the_guests_file_systems_once(node: FakeNode, guest: AgentGuest, target: Path) -> None:
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 0 and "at_rest=yes" in done.stdout and not done.stderr
    assert [one for one in guest.agent.asked if one in (FREEZE, THAW)] == [FREEZE, THAW]
    assert UNIT not in node.called() and tick(node) == "no unit" and not guest.agent.frozen


def test_backup_gives_up_on_a_slow_freeze_and_the_periodic_check_thaws_the_guest(
        node: FakeNode, guest: AgentGuest, target: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "FREEZE_TIMEOUT", 0.5)
    guest.agent.hooks[FREEZE].clear()
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 124 and "within 0.5 s: shorten its hooks, or set `freeze = no`" in done.stderr
    assert UNIT in node.called() and not list(target.iterdir())
    assert is_thawed_by_the_tick(node, guest)


@pytest.mark.parametrize("command", ["kc-backup", "kc-snapshot"])
def test_periodic_check_thaws_the_guest_after_a_backup_or_snapshot_was_killed_with_its_children(
        node: FakeNode, guest: AgentGuest, target: Path, command: str) -> None:
    guest.agent.hooks[FREEZE].clear()
    folder = [str(target)] if command == "kc-backup" else []
    with node.started(command, "web1", *folder) as process:
        until(lambda: FREEZE in guest.agent.asked)
        assert tick(node) == "no unit", "the command is still alive"
        kill_all(process)
    guest.agent.end_hooks()
    until(lambda: guest.agent.frozen)
    assert "web1: thawed" in tick(node) and not guest.agent.frozen and not guest.mark.exists()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_backup_killed_during_the_freeze_leaves_no_process_and_the_guest_is_thawed_later(
        node: FakeNode, guest: AgentGuest, target: Path, number: int) -> None:
    """Neither the command nor a child waits for the guest's hook."""
    guest.agent.hooks[FREEZE].clear()
    with start_backup(node, str(target)) as process:
        until(lambda: FREEZE in guest.agent.asked)
        process.send_signal(number)
        assert process.wait(60) == (1 if number == signal.SIGTERM else -number)
    until(lambda: not State(str(node.run)).locked("lock/web1:backup"))
    assert not list(target.iterdir()) and is_thawed_by_the_tick(node, guest)


def test_periodic_check_thaws_a_guest_that_a_hanging_backup_has_frozen_for_too_long(
        node: FakeNode, guest: AgentGuest) -> None:
    guest.agent.frozen = True
    node.facts({"local/freezing/web1": ""})
    with State(str(node.run)).lock("lock/web1:freeze"):
        assert tick(node) == "no unit"
        make_old(guest.mark)
        assert is_thawed_by_the_tick(node, guest)


def test_periodic_check_thaws_a_guest_left_frozen_by_a_backup_even_while_other_guests_start(
        node: FakeNode, guest: AgentGuest) -> None:
    guest.agent.frozen = True
    node.facts({"local/freezing/web1": "", "plan": "start:web2"})
    assert is_thawed_by_the_tick(node, guest)


def test_periodic_check_resumes_and_thaws_a_guest_that_a_killed_backup_left_paused(
        node: FakeNode, guest: AgentGuest, target: Path) -> None:
    guest.agent.frozen = True
    node.facts({"local/freezing/web1": "", "backup/web1": "paused"})
    with Qmp(f"{guest.where}/qmp", 30) as qmp:
        qmp.execute("stop")
        block_filters.attach_backup(block_filters.PausedGuest(qmp), block_filters.disks(qmp), str(target))
    assert is_thawed_by_the_tick(node, guest)


@pytest.mark.parametrize("paused", [False, True])
def test_periodic_check_removes_the_qemu_filter_of_a_backup_killed_while_copying(
        node: FakeNode, guest: AgentGuest, target: Path, paused: bool) -> None:
    """The filter would fill the scratch folder until the next backup. A guest that the user has paused stays so."""
    guest.io(0, "write -P 1 1M 60M")
    with start_backup(node, str(target), "--speed", "1") as process:
        until(lambda: is_copying(guest))
        assert tick(node) == "no unit"
        kill_all(process)
    guest.ask("stop" if paused else "cont")
    assert "web1: cleaned up" in tick(node) and guest.running() != paused
    guest.ask("cont")
    assert guest.is_unharmed() and tick(node) == "no unit"


def test_backup_does_not_thaw_file_systems_that_the_guests_administrator_has_frozen(
        node: FakeNode, guest: AgentGuest, target: Path) -> None:
    guest.agent.frozen = True
    assert tick(node) == "no unit" and not guest.agent.asked
    assert node.call("kc-backup", "--thaw", "web1").returncode == 0
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 0 and "at_rest=no" in done.stdout and "it is frozen already" in done.stderr
    assert guest.agent.frozen and THAW not in guest.agent.asked


def test_backup_fails_if_the_guest_cannot_be_thawed_and_kc_status_later_reports_it(
        node: FakeNode, guest: AgentGuest, target: Path) -> None:
    guest.agent.thaws, guest.agent.errors = False, {THAW: "no way"}
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 1 and "no backup" in done.stderr and "no way" in done.stderr
    assert tick(node) == "" and "may be frozen" not in node.call("kc-status").stdout
    make_old(guest.mark)
    assert tick(node) == "" and "! web1: it may be frozen" in node.call("kc-status").stdout
    again = node.call("kc-backup", "web1", str(target))
    assert again.returncode == 0 and "at_rest=no" in again.stdout and guest.agent.asked.count(FREEZE) == 1
    guest.agent.thaws, guest.agent.errors = True, {}
    assert is_thawed_by_the_tick(node, guest) and "may be frozen" not in node.call("kc-status").stdout


def test_file_system_freeze_markers_are_removed_once_qemu_has_ended_and_no_migration_runs(
        node: FakeNode, guest: AgentGuest) -> None:
    """During a migration, they remain until the peer has received them."""
    guest.process.kill()
    guest.process.wait()
    node.facts({"local/freezing/web1": "", "backup/web1": "paused", "local/outgoing/web1": "gone"})
    assert tick(node) == "no unit" and guest.mark.exists()
    node.facts({"local/outgoing/web1": None})
    assert tick(node) == "no unit" and not guest.mark.exists() and not (node.run / "backup/web1").exists()


def test_backup_is_kept_with_a_warning_if_the_guest_agent_reports_an_error_during_the_thaw(
        node: FakeNode, guest: AgentGuest, target: Path) -> None:
    guest.agent.errors = {THAW: "couldn't hold writes: fsfreeze is limited up to 10 seconds"}
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 0 and "at_rest=no" in done.stdout and "limited up to 10 seconds" in done.stderr
    assert list(target.glob("web1_*/disk1.qcow2")) and tick(node) == "no unit"


def test_backup_is_kept_if_the_guests_thaw_hook_is_too_slow(
        node: FakeNode, guest: AgentGuest, target: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "FREEZE_TIMEOUT", agent.TIMEOUT)
    guest.agent.hooks[THAW].clear()
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 0 and "the copy is kept" in done.stderr and list(target.glob("web1_*/disk1.qcow2"))
    guest.agent.end_hooks()
    assert tick(node) == "" and not guest.mark.exists()


def test_backup_continues_unfrozen_if_the_guest_refuses_to_freeze(
        node: FakeNode, guest: AgentGuest, target: Path) -> None:
    guest.agent.errors = {FREEZE: "fsfreeze hook has failed with status 1"}
    done = node.call("kc-backup", "web1", str(target))
    assert done.returncode == 0 and "at_rest=no" in done.stdout and "hook has failed" in done.stderr
    assert not guest.mark.exists()


@pytest.mark.parametrize("command", ["kc-backup", "kc-snapshot"])
def test_backup_and_snapshot_do_not_contact_the_guest_agent_if_freeze_is_set_to_no(
        node: FakeNode, guest: AgentGuest, target: Path, command: str) -> None:
    file = node.etc / "vm/web1.conf"
    file.write_text(f"{file.read_text()}freeze = no\n")
    folder = [str(target)] if command == "kc-backup" else []
    done = node.call(command, "web1", *folder)
    assert done.returncode == 0 and "at_rest=no" in done.stdout and "`freeze = no`" in done.stderr
    assert not guest.agent.asked
    assert command == "kc-snapshot" or 'freeze: "no"\n' in next(target.glob("web1_*/web1.yml")).read_text()


@pytest.mark.parametrize(("kind", "refuses"), [("ssh", False), ("ssh", True), ("restic", True)])
def test_journal_and_restore_show_which_nightly_backup_was_not_frozen(node: FakeNode, kind: str, refuses: bool) -> None:
    (node.base / "root/dev").mkdir(parents=True)
    with closing(Site(node, kind, AgentGuest)) as site, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as journal:
        journal.bind(str(node.base / "root/dev/log"))
        site.guest.agent.errors = {FREEZE: "the hook has failed"} if refuses else {}
        site.back_up()
        if refuses:
            line = journal.recv(4096, socket.MSG_DONTWAIT).decode()
            assert line.startswith("<28>kc-backup: web1: its file systems are not frozen")
            assert line.endswith("the hook has failed")
        site.stop()
        unconfirmed = node.call("kc-restore", "web1")
    assert unconfirmed.returncode == 107 and ("not frozen for this backup" in unconfirmed.stderr) == refuses


def test_thaw_hook_runs_if_the_agent_finds_nothing_to_freeze(node: FakeNode, guest: AgentGuest, target: Path) -> None:
    """With only ZFS, the agent runs the freeze hook, and then reports itself as thawed."""
    guest.agent.file_systems = 0
    done = node.call("kc-backup", "web1", str(target))
    assert "at_rest=no" in done.stdout and "found no file system that it can freeze" in done.stderr
    assert [one for one in guest.agent.asked if one in (FREEZE, THAW)] == [FREEZE, THAW] and tick(node) == "no unit"
