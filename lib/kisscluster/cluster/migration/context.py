"""What both sides of a live migration share: the loop, its facts, access to QEMU, and the cleanup."""

from collections.abc import Callable
from contextlib import suppress
from enum import Enum
from typing import Any, Protocol, TypeVar

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import handle_ends
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import RunFolder
from kisscluster.base.systemd import enqueue, unit, wait_for
from kisscluster.cluster.act import confine, drbd
from kisscluster.cluster.decide.migration.compression import Method
from kisscluster.cluster.decide.migration.protocol import FIRST_PORT, PORTS
from kisscluster.cluster.decide.migration.reasons import Cause, Reason
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.observe import disk_holders, kernel
from kisscluster.cluster.observe.state_files import LocalNode, facts_of
from kisscluster.hypervisor import multifd, qemu
from kisscluster.hypervisor.qmp import Qmp

QMP_TIMEOUT = 5.0  # seconds for QEMU to answer
STOP_TIMEOUT = 10.0  # seconds; a unit does not stop while the node shuts down
PAUSED_POLL = POLL_INTERVAL / 5  # seconds, while the guest runs on neither node
MAX_REASON_LENGTH = 200  # characters; the reason travels in the heartbeat


class HasPhase(Protocol):
    @property
    def phase(self) -> Enum: ...


State = TypeVar("State", bound=HasPhase)
Facts = TypeVar("Facts")


def run_phases(
    state: State, observe: Callable[[State], Facts], next_step: Callable[[State, Facts, float], State],
    act: Callable[[State], None], end: Enum,
) -> None:
    """Each round shows `next_step` for how long the phase has lasted, whatever QEMU or the peer has answered."""
    since = clock.monotonic()
    while state.phase is not end:
        facts, before = observe(state), state.phase
        now = clock.monotonic()
        state = next_step(state, facts, now - since)
        if state.phase is not before:
            since = now
        act(state)


def on_signal(act: Callable[[], None]) -> None:
    handle_ends(lambda *_: act())


class Migration:
    """This node's part in one migration."""

    def __init__(self, call: Call, local: LocalNode, vm: Vm) -> None:
        self.call, self.local, self.vm, self.name = call, local, vm, vm.name
        self.interrupted = False
        self.node, self.facts = facts_of(local, vm)
        on_signal(lambda: setattr(self, "interrupted", True))

    def refresh(self, seconds: float = POLL_INTERVAL) -> None:
        """Wait a moment, then read the facts again."""
        clock.sleep(seconds)
        self.node, self.facts = facts_of(self.local, self.vm)

    def held(self) -> Reason | None:
        text = disk_holders.refusal(self.name)
        return Reason(Cause.HELD, text) if text else None

    def note(self, folder: RunFolder, value: str) -> None:
        self.call.write(self.local.run, folder / self.name, value)

    def missed(self, reason: Reason, failures: int = 0) -> None:
        self.note(Run.FAILURES, str(failures))
        self.note(Run.MISSED, f"{decide(self.node).kind} {reason.cause}: {reason.text[:MAX_REASON_LENGTH]}")

    def method(self) -> Method | None:
        return Method.parse(self.local.run.read(Run.METHOD / self.name))

    def own_port(self) -> int:
        return FIRST_PORT + min(kernel.minors(kernel.by_res()).get(self.name, [0])) % PORTS

    def connect(self) -> Qmp:
        return qemu.connect(self.call.run.root, self.name, QMP_TIMEOUT)

    def qmp(self, command: str, **arguments: object) -> dict[str, Any] | None:
        """Return QEMU's answer, or None. The socket serves one client at a time, so connect for each command."""
        try:
            with self.connect() as qmp:
                return qmp.execute(command, **arguments)
        except Failure as failure:
            if failure.status == Exit.NO:
                self.call.log(f"{self.name}: {failure}")
            return None

    def state(self) -> str:
        return str((self.qmp("query-status") or {}).get("status", ""))

    def ended(self) -> bool:
        return qemu.Process(self.call.run, self.name).gone(0)

    def tidy_up(self) -> None:
        """Forbid two primaries, and end compression. A StandAlone resource reconnects without that option."""
        if not drbd.two_primaries(self.call.runner, self.name, False):
            state = kernel.read().get(self.name)
            if state is not None and state.connection != "StandAlone":
                raise Failure(Exit.AGAIN, f"{self.name}: two primaries are still allowed")
        if (method := self.method()) and method.compressed and not self.ended():
            with suppress(Failure), self.connect() as qmp:
                multifd.switch(qmp, False)  # after a downgrade, nobody would
        self.call.remove(self.local.run, Run.METHOD / self.name)

    def close(self, mark: RunFolder) -> None:
        """The state file is removed last: it keeps kc-failover from starting the guest here."""
        self.tidy_up()
        state = kernel.read().get(self.name)
        # While kc-promote@ is active, a start would skip it, and QEMU would fail on the secondary disk
        if state is not None and not state.primary and not self.reset_units():
            raise Failure(Exit.AGAIN, f"{self.name}: the units of its QEMU have not stopped yet")
        with confine.optional(self.call, self.name):
            confine.admit_peer(self.call, self.name, "")
        self.call.remove(self.local.run, Run.STAYS_PAUSED / self.name)
        self.call.remove(self.local.run, mark / self.name)
        self.call.wake("failover")

    def reset_units(self) -> bool:
        """Stop the units of an earlier QEMU, and clear their count of starts. Return false if the stop fails."""
        if self.call.run.has(Run.LEAVING):
            return True  # systemd stops them only after this process, and starts no guest any more
        stop = wait_for(self.call.runner, "stop", unit("promote", self.name), STOP_TIMEOUT)
        enqueue(self.call.runner, "reset-failed", [unit("vm", self.name)])
        if stop.status == 0:  # the unit removes it, unless QEMU had ended before it was written
            self.call.remove(self.local.run, Run.STOPPING / self.name)
        return stop.status == 0

    def end_qemu(self, seconds: float) -> None:
        """Kill a QEMU that will never write again, unless it exits in time. Stopping its units prevents a restart."""
        process = qemu.Process(self.call.run, self.name)
        if not process.gone(seconds):
            enqueue(self.call.runner, "stop", [unit("promote", self.name)])
            process.kill()
            process.gone(QMP_TIMEOUT)
