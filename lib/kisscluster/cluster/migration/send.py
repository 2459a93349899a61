"""Take the sender's steps in a live migration. decide/migration/sender.py chooses them."""

from collections.abc import Callable
from contextlib import ExitStack, suppress
from functools import cached_property
from typing import Any

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import BIOS, Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import quoted
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Lock, Run
from kisscluster.cluster.act import confine, drbd
from kisscluster.cluster.act.flags import request_migration
from kisscluster.cluster.act.stopping import ask_agent
from kisscluster.cluster.decide.migration.compression import Method, method_of
from kisscluster.cluster.decide.migration.deadline import Budget
from kisscluster.cluster.decide.migration.protocol import (
    DONE_TIMEOUT,
    LEFT,
    MOVED,
    OVER,
    SENDING,
    STAYS,
    port_of,
    should_move,
)
from kisscluster.cluster.decide.migration.reasons import NEW_VARIABLES, Cause, Reason
from kisscluster.cluster.decide.migration.sender import (
    SENT,
    SWITCHOVER,
    TRANSFERRING,
    Facts,
    Phase,
    State,
    Step,
    failures_after,
    next_step,
)
from kisscluster.cluster.decide.migration.stages import HANDED_OVER
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.for_tools import hooks
from kisscluster.cluster.migration import negotiation
from kisscluster.cluster.migration.context import PAUSED_POLL, QMP_TIMEOUT, Migration, run_phases
from kisscluster.cluster.migration.scheduling import failures
from kisscluster.cluster.migration.steering import Steering
from kisscluster.cluster.observe import disk_holders
from kisscluster.cluster.observe.cpu_compatibility import cpu_mismatch
from kisscluster.cluster.observe.last_good_config import as_running
from kisscluster.cluster.observe.migration_queue import time_budget
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import io_threads, multifd, qemu, variable_watch
from kisscluster.hypervisor.qmp import Qmp

FREE_SPEED = 2000.0  # MiB/s at which an ending QEMU returns its memory, at least


class Sender(Migration):
    """One attempt, from the request to the cleanup. If this process is killed, kc-failover starts it again."""

    def __init__(self, call: Call, local: LocalNode, vm: Vm) -> None:
        super().__init__(call, local, vm)
        self.steering = Steering(self)
        self.lock, self.transfer = ExitStack(), ExitStack()  # held until the release, and until the report
        self.statistics: dict[str, Any] = {}  # QEMU's last answer to query-migrate
        self.budget = Budget()
        self.refusal: Reason | None = None
        self.verdict: Reason | None = None
        self.retry_plain = False
        self.answered = clock.monotonic()

    def run(self) -> int:
        with self.lock, self.transfer:
            self.lock.enter_context(self.call.locked(Lock.GUEST.of(self.name), DONE_TIMEOUT))
            run_phases(self.first_state(), self.observe, next_step, self.act, Phase.ENDED)
        return Exit.OK

    def first_state(self) -> State:
        if self.facts.me.outgoing != SENDING:
            return State(Step.WAIT, Phase.RELEASING)
        self.transfer.enter_context(negotiation.offering(self))
        self.transfer.callback(self.steering.close)
        reason = self.steering.refusal() or self.held() or self.cpu_mismatch()
        return State(Step.WAIT, Phase.CANCELLING if reason else Phase.WAITING, reason)

    def observe(self, state: State) -> Facts:
        if self.refusal and state.step is Step.BEGIN:
            return Facts(self.node, self.facts, refusal=self.refusal)
        if state.phase is Phase.SETTLING:
            self.lock.close()
            self.refresh()
            return Facts(self.node, self.facts)
        if state.phase in TRANSFERRING:
            self.refresh()
            return self.observe_transfer()
        self.refresh(PAUSED_POLL if state.step is Step.WAIT else 0)
        return Facts(self.node, self.facts, guest=self.state(), ended=self.ended())

    def observe_transfer(self) -> Facts:
        answer = self.qmp("query-migrate")
        self.statistics, self.budget = answer or {}, time_budget(self.local, self.node)
        if answer is not None:
            self.answered = clock.monotonic()
        transfer = "" if answer is None else str(answer.get("status") or "none")
        guest = self.state() if transfer == "completed" else ""
        error = self.statistics.get("error-desc")
        return Facts(
            self.node, self.facts, transfer, guest,
            error=qemu_error(quoted(as_value(str(error))) if error else transfer),
            ended=self.ended(),
            interrupted=self.interrupted,
            stopping=self.call.run.has(Run.STOPPING / self.name),
            stays_paused=self.call.run.has(Run.STAYS_PAUSED / self.name),
            held=self.held() if guest in SENT else None,  # it reads all of /proc
            verdict=self.verdict,
            time_limit=self.steering.time_limit(),
            budget=self.budget,
            silence=clock.monotonic() - self.answered,
            unsent=self.unsent_variables() if guest in SENT else None,
        )

    @cached_property
    def running_config(self) -> Vm:
        return as_running(self.local, self.vm, self.call.run.read(Run.DEFINITION / self.name)) or self.vm

    def unsent_variables(self) -> Reason | None:
        if self.running_config.firmware == BIOS:
            return None
        try:
            with self.connect() as qmp:
                return NEW_VARIABLES if variable_watch.saw_write(qmp) else None
        except Failure as failure:
            return qemu_error(quoted(as_value(str(failure))))

    def act(self, state: State) -> None:
        match state.step:
            case Step.BEGIN:
                self.refusal = self.cpu_mismatch() or self.begin()
            case Step.STEER:
                self.note_pause()
                self.verdict = self.steering.follow(self.statistics, self.budget)
                is_paused = self.call.run.has(Run.STAYS_PAUSED / self.name)  # so it cannot be taken back at the end
                if is_paused and self.unsent_variables() == NEW_VARIABLES:
                    self.verdict = NEW_VARIABLES
            case Step.SWITCH_OVER:
                self.note_pause()
                self.qmp("migrate-continue", state=SWITCHOVER)
            case Step.CANCEL:
                self.cancel()
            case Step.RESUME:
                self.qmp("cont")
            case Step.REPORT:
                self.report(state.reason)
            case Step.RELEASE:
                self.release()
            case Step.CLOSE:
                self.close_or_retry()
            case Step.GIVE_UP | Step.KILL if state.reason:
                self.missed(state.reason, failures_after(state.reason, 0, will_recur=True))
                if state.step is Step.KILL:
                    self.kill()
                raise Failure(Exit.AGAIN, f"{self.name}: {state.reason}")
            case Step.POSTPONE:
                raise Failure(Exit.AGAIN, f"{self.name}: {state.reason}")

    def cpu_mismatch(self) -> Reason | None:
        text = cpu_mismatch(self.local, self.vm)
        return Reason(Cause.PERMANENT, text) if text else None

    def begin(self) -> Reason | None:
        """Start to send, or return why the guest must stay.

        With return-path, QEMU reports `completed` only when the peer has everything; otherwise the guest continues.
        """
        self.steering.apply()
        if text := hooks.end_backup_and_snapshot(self.call, self.name):
            return Reason(Cause.OTHER, text)
        running = self.running_config
        names = ["return-path", "auto-converge"]
        # Without a pause, pvscsi may hold a finished request, and QEMU aborts (docs/dev/platform.md, "Migration").
        if running.disk == "pvscsi":
            names.append("pause-before-switchover")
        address, incoming = self.local.config.peer.storage, self.facts.peer.incoming
        try:
            confine.admit_peer(self.call, self.name, address)
        except Failure as failure:
            return Reason(Cause.OTHER, f"its QEMU may not reach the peer: {quoted(as_value(str(failure)))}")
        try:
            negotiation.obey(self, method_of(incoming) or Method())
            capabilities = [{"capability": name, "state": True} for name in names]
            with self.connect() as qmp:
                qmp.execute("migrate-set-capabilities", capabilities=capabilities)
                if running.firmware != BIOS:
                    variable_watch.begin(qmp)
        except Failure as failure:
            return qemu_error(quoted(as_value(str(failure))))
        self.qmp("migrate-set-parameters", **{"max-bandwidth": 1 << 40})
        self.note_pause()
        self.attempt(io_threads.raise_priority)  # QEMU itself decides when it pauses the guest
        self.qmp("migrate", uri=f"tcp:{address}:{port_of(incoming)[0]}")
        return None

    def note_pause(self) -> None:
        """The last step pauses every guest, so the receiver cannot see that a person had paused this one."""
        if (state := self.state()) in ("running", "paused"):
            value = "yes" if state == "paused" else ""
            with suppress(OSError):
                self.call.write_or_remove(self.local.run, Run.STAYS_PAUSED / self.name, value)

    def cancel(self) -> None:
        self.qmp("migrate_cancel")
        if self.statistics.get("status") == "cancelling":
            self.attempt(multifd.disconnect)

    def kill(self) -> None:
        """The guest may be healthy, and another program only occupy QEMU's monitor. Its agent answers then."""
        self.call.warn(f"{self.name}: its QEMU does not answer, so it is ended for this node's shutdown")
        self.note(Run.STOPPING, "")
        self.end_qemu(self.vm.stop_timeout if ask_agent(self.call, self.name) else 0)

    def attempt(self, change: Callable[[Qmp], None]) -> None:
        with suppress(Failure), self.connect() as qmp:
            change(qmp)

    def should_move(self) -> bool:
        return should_move(decide(self.node), self.node, self.facts)

    def report(self, reason: Reason | None) -> None:
        """After `gone`, the guest never resumes here."""
        self.transfer.close()
        self.retry_plain = negotiation.fall_back(self, reason)
        if not reason:
            self.note(Run.MIGRATION, HANDED_OVER)
            self.call.log(f"{MOVED} {self.name}: to the peer while running")
            self.note(Run.OUTGOING, LEFT)
            return
        self.attempt(io_threads.reset_priority)
        if self.retry_plain:
            reason = reason.extended("it is tried again without compression")
        self.note(Run.MIGRATION, f"failed: {reason}")
        if reason == NEW_VARIABLES and decide(self.node).kind != Share.NONE:
            reason = reason._replace(cause=Cause.PASSING)  # a failback is tried again later
        if self.should_move() and not (self.retry_plain or self.facts.stopped):
            will_recur = self.call.run.has(Run.QUEUES / self.name) or bool(self.cpu_mismatch())
            self.missed(reason, failures_after(reason, failures(self.local, self.name), will_recur))
        self.call.log(f"{STAYS} {self.name}: {reason}")
        self.note(Run.OUTGOING, OVER)

    def release(self) -> None:
        """End the QEMU of a guest that was sent. Its unit must not mistake this for a power-off by the guest."""
        self.note(Run.OUTGOING, LEFT)
        self.note(Run.STOPPING, "")
        self.qmp("quit")
        # The peer waits for the demotion. QEMU closes its disks first, and then takes seconds to free its memory.
        if self.demote():
            self.end_qemu(QMP_TIMEOUT + self.vm.memory / FREE_SPEED)
            return
        self.end_qemu(0)
        if not self.demote():  # kc-promote@ and kc-failover try again
            why = disk_holders.refusal(self.name) or "its disk is still open"
            self.note(Run.MIGRATION, f"paused on the peer: {why}")
            self.call.log(f"{self.name}: it stays paused on the peer while {why}")

    def demote(self) -> bool:
        """DRBD refuses while QEMU or swtpm has a volume open."""
        end = clock.monotonic() + QMP_TIMEOUT
        qemu.Process(self.call.run, self.name).gone(PAUSED_POLL)
        while drbd.secondary(self.call.runner, self.name).status == drbd.REFUSED:
            if clock.monotonic() > end:
                return False
            clock.sleep(PAUSED_POLL)
        return True

    def close_or_retry(self) -> None:
        """kc-failover repeats only the migrations that it wants itself."""
        if not self.retry_plain or self.should_move() or self.interrupted:
            self.close(Run.OUTGOING)
            return
        self.tidy_up()
        request_migration(self.call, self.local, self.name)
        Sender(self.call, self.local, self.vm).run()


def qemu_error(detail: str) -> Reason:
    return Reason(Cause.TRANSFER, f"QEMU reports {detail}")
