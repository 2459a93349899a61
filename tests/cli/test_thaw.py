"""No guest stays frozen by its backup: a real QEMU, and an agent that is played here."""

import json
import os
import signal
import socket
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import IO

import pytest

from kisscluster.base.state import State
from kisscluster.cluster.for_tools.thaw import MAX_FREEZE
from kisscluster.hypervisor import agent, block_filters
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.node import FakeNode, is_root, status, until
from tests.cli.qemu_guest import HALT, start, under_way
from tests.cli.test_backup import children, to
from tests.cli.test_snapshot import Pair

pytestmark = [pytest.mark.skipif(not is_root(), reason="needs root"), pytest.mark.long(minutes=1)]
__all__ = ["to"]  # a fixture
UNIT = "systemctl --no-block start kc-thaw@web1.service"
FREEZE, THAW = "guest-fsfreeze-freeze", "guest-fsfreeze-thaw"


class FakeAgent:
    """As qemu-ga, it answers in order, hears nothing while a hook runs, and freezes although its client has gone."""

    def __init__(self, path: Path) -> None:
        self.frozen, self.asked = False, list[str]()
        self.hooks = {FREEZE: threading.Event(), THAW: threading.Event()}  # each ends once it is set
        self.errors: dict[str, str] = {}
        self.thaws = True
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
        if command in self.errors or command == FREEZE and self.frozen:
            return {"error": {"desc": self.errors.get(command, "the agent is in frozen state")}}
        self.frozen |= command == FREEZE
        if command == "guest-fsfreeze-status":
            return {"return": "frozen" if self.frozen else "thawed"}
        return {"return": request["arguments"].get("id", 1)}


class WithAgent(Pair):
    """A serial port opens the agent's channel in QEMU, which its BIOS would not do."""

    def __init__(self, node: FakeNode) -> None:
        super().__init__(node)
        self.agent = FakeAgent(self.where / "agent")
        self.mark = node.run / "local/freezing/web1"

    def fill(self, disk: IO[bytes], size: int) -> None:
        disk.write(HALT)
        disk.truncate(size)

    def changed(self, word: str) -> str:
        if word.startswith("virtserialport,"):
            return "isa-serial,chardev=agent,index=1"
        return "null,id=agent" if word.startswith("socket,id=agent,") else word


@pytest.fixture
def guest(node: FakeNode) -> Iterator[WithAgent]:
    guest = WithAgent(node)
    yield guest
    guest.agent.end_hooks()
    guest.agent.listener.shutdown(socket.SHUT_RDWR)
    guest.agent.listener.close()
    guest.process.kill()
    guest.process.wait()
    subprocess.run([node.base / "bin/systemctl", "stop", "kc-snapshot@web1.service"], check=True, capture_output=True)


def tick(node: FakeNode) -> str:
    """And the unit, if the tick starts it: its messages, or "no unit"."""
    node.called()
    node.settle()
    if UNIT not in node.called():
        return "no unit"
    done = node.call("kc-backup", "--thaw", "web1")
    assert done.returncode == 0, done.stderr
    return done.stderr


def kill_all(process: subprocess.Popen[str] | subprocess.Popen[bytes]) -> None:
    """As systemd kills a unit. The children first: none gets the time to clean up."""
    process.send_signal(signal.SIGSTOP)
    pids = children(process.pid)
    for pid in pids:
        os.kill(pid, signal.SIGKILL)
    process.kill()
    process.wait()
    until(lambda: not any(map(status, pids)))


def is_thawed_by_the_tick(node: FakeNode, guest: WithAgent) -> bool:
    """Once its hook has ended, and it has frozen."""
    guest.agent.end_hooks()
    until(lambda: guest.agent.frozen)
    assert "web1: thawed" in tick(node)
    return not guest.agent.frozen and not guest.mark.exists() and tick(node) == "no unit" and guest.untouched()


def grow_old(mark: Path) -> None:
    os.utime(mark, (time.time() - MAX_FREEZE - 1,) * 2)


def test_frozen_for_a_moment(node: FakeNode, guest: WithAgent, to: Path) -> None:
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 0 and "at_rest=yes" in done.stdout and not done.stderr
    assert [one for one in guest.agent.asked if one in (FREEZE, THAW)] == [FREEZE, THAW]
    assert UNIT not in node.called() and tick(node) == "no unit" and not guest.agent.frozen


def test_the_backup_gives_up(node: FakeNode, guest: WithAgent, to: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "FREEZE_TIMEOUT", 0.5)
    guest.agent.hooks[FREEZE].clear()
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 124 and "within 0.5 s: shorten its hooks, or set `freeze = no`" in done.stderr
    assert UNIT in node.called() and not list(to.iterdir())
    assert is_thawed_by_the_tick(node, guest)


@pytest.mark.parametrize("command", ["kc-backup", "kc-snapshot"])
def test_killed_with_all_its_children(node: FakeNode, guest: WithAgent, to: Path, command: str) -> None:
    guest.agent.hooks[FREEZE].clear()
    with node.started(command, "web1", *[str(to)] * (command == "kc-backup")) as process:
        until(lambda: FREEZE in guest.agent.asked)
        assert tick(node) == "no unit", "its owner is alive"
        kill_all(process)
    guest.agent.end_hooks()
    until(lambda: guest.agent.frozen)
    assert "web1: thawed" in tick(node) and not guest.agent.frozen and not guest.mark.exists()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_stopped_or_out_of_memory(node: FakeNode, guest: WithAgent, to: Path, number: int) -> None:
    """It does not wait for the hook, and leaves no process that would."""
    guest.agent.hooks[FREEZE].clear()
    with start(node, str(to)) as process:
        until(lambda: FREEZE in guest.agent.asked)
        process.send_signal(number)
        assert process.wait(60) == (1 if number == signal.SIGTERM else -number)
    until(lambda: not State(str(node.run)).locked("lock/web1:backup"))
    assert not list(to.iterdir()) and is_thawed_by_the_tick(node, guest)


def test_an_owner_that_hangs(node: FakeNode, guest: WithAgent) -> None:
    guest.agent.frozen = True
    node.facts({"local/freezing/web1": ""})
    with State(str(node.run)).lock("lock/web1:freeze"):
        assert tick(node) == "no unit"
        grow_old(guest.mark)
        assert is_thawed_by_the_tick(node, guest)


def test_the_tick_thaws_while_other_guests_start(node: FakeNode, guest: WithAgent) -> None:
    guest.agent.frozen = True
    node.facts({"local/freezing/web1": "", "plan": "start:web2"})
    assert is_thawed_by_the_tick(node, guest)


def test_killed_while_the_guest_is_paused(node: FakeNode, guest: WithAgent, to: Path) -> None:
    guest.agent.frozen = True
    node.facts({"local/freezing/web1": "", "backup/web1": "paused"})
    with Qmp(f"{guest.where}/qmp", 30) as qmp:
        qmp.execute("stop")
        block_filters.attach_backup(block_filters.PausedGuest(qmp), block_filters.disks(qmp), str(to))
    assert is_thawed_by_the_tick(node, guest)


@pytest.mark.parametrize("paused", [False, True])
def test_killed_while_it_copies(node: FakeNode, guest: WithAgent, to: Path, paused: bool) -> None:
    """The filter would fill the scratch folder until the next backup. A guest that the user has paused stays so."""
    guest.io(0, "write -P 1 1M 60M")
    with start(node, str(to), "--speed", "1") as process:
        until(lambda: under_way(guest))
        assert tick(node) == "no unit"
        kill_all(process)
    guest.ask("stop" if paused else "cont")
    assert "web1: cleaned up" in tick(node) and guest.running() != paused
    guest.ask("cont")
    assert guest.untouched() and tick(node) == "no unit"


def test_a_guest_that_its_administrator_froze(node: FakeNode, guest: WithAgent, to: Path) -> None:
    guest.agent.frozen = True
    assert tick(node) == "no unit" and not guest.agent.asked
    assert node.call("kc-backup", "--thaw", "web1").returncode == 0
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 0 and "at_rest=no" in done.stdout and "it is frozen already" in done.stderr
    assert guest.agent.frozen and THAW not in guest.agent.asked


def test_a_guest_that_stays_frozen_is_reported(node: FakeNode, guest: WithAgent, to: Path) -> None:
    guest.agent.thaws, guest.agent.errors = False, {THAW: "no way"}
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 1 and "no backup" in done.stderr and "no way" in done.stderr
    assert tick(node) == "" and "may be frozen" not in node.call("kc-status").stdout
    grow_old(guest.mark)
    assert tick(node) == "" and "! web1: it may be frozen" in node.call("kc-status").stdout
    again = node.call("kc-backup", "web1", str(to))
    assert again.returncode == 0 and "at_rest=no" in again.stdout and guest.agent.asked.count(FREEZE) == 1
    guest.agent.thaws, guest.agent.errors = True, {}
    assert is_thawed_by_the_tick(node, guest) and "may be frozen" not in node.call("kc-status").stdout


def test_the_marks_end_with_their_qemu(node: FakeNode, guest: WithAgent) -> None:
    """But not before the peer has heard them, if the guest moves."""
    guest.process.kill()
    guest.process.wait()
    node.facts({"local/freezing/web1": "", "backup/web1": "paused", "local/outgoing/web1": "gone"})
    assert tick(node) == "no unit" and guest.mark.exists()
    node.facts({"local/outgoing/web1": None})
    assert tick(node) == "no unit" and not guest.mark.exists() and not (node.run / "backup/web1").exists()


def test_a_complaint_while_thawing(node: FakeNode, guest: WithAgent, to: Path) -> None:
    guest.agent.errors = {THAW: "couldn't hold writes: fsfreeze is limited up to 10 seconds"}
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 0 and "at_rest=no" in done.stdout and "limited up to 10 seconds" in done.stderr
    assert list(to.glob("web1_*/disk1.qcow2")) and tick(node) == "no unit"


def test_a_slow_hook_after_the_thaw(node: FakeNode, guest: WithAgent, to: Path,
                                    monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(agent, "FREEZE_TIMEOUT", agent.TIMEOUT)
    guest.agent.hooks[THAW].clear()
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 0 and "the copy is kept" in done.stderr and list(to.glob("web1_*/disk1.qcow2"))
    guest.agent.end_hooks()
    assert tick(node) == "" and not guest.mark.exists()


def test_a_refused_freeze(node: FakeNode, guest: WithAgent, to: Path) -> None:
    guest.agent.errors = {FREEZE: "fsfreeze hook has failed with status 1"}
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 0 and "at_rest=no" in done.stdout and "hook has failed" in done.stderr
    assert not guest.mark.exists()


@pytest.mark.parametrize("command", ["kc-backup", "kc-snapshot"])
def test_freeze_no(node: FakeNode, guest: WithAgent, to: Path, command: str) -> None:
    file = node.etc / "vm/web1.conf"
    file.write_text(f"{file.read_text()}freeze = no\n")
    done = node.call(command, "web1", *[str(to)] * (command == "kc-backup"))
    assert done.returncode == 0 and "at_rest=no" in done.stdout and "`freeze = no`" in done.stderr
    assert not guest.agent.asked
    assert command == "kc-snapshot" or 'freeze: "no"\n' in next(to.glob("web1_*/web1.yml")).read_text()
