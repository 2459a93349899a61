"""Take the receiver's steps in a live migration. decide/migration/receiver.py chooses them."""

from kisscluster.base import clock, journal
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import quoted
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Run
from kisscluster.base.systemd import unit, wait_for
from kisscluster.cluster.act import arrival, confine, drbd
from kisscluster.cluster.decide.migration.protocol import DECLINED, SENDING, abort_reason, declining, port_of
from kisscluster.cluster.decide.migration.reasons import Cause, Reason
from kisscluster.cluster.decide.migration.receiver import INCOMING, PAUSED, Facts, Phase, State, Step, next_step
from kisscluster.cluster.for_tools import thaw
from kisscluster.cluster.migration import negotiation
from kisscluster.cluster.migration.context import PAUSED_POLL, Migration, run_phases
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import multicast, qemu
from kisscluster.hypervisor.agent import TIMEOUT as AGENT
from kisscluster.hypervisor.agent import ClocksDiffer, set_clock

SWITCHOVER = 30.0  # seconds that a guest may have paused before all its memory is here; QEMU aims at 3 or less
HANDOVER = 2.0  # seconds; one that takes longer waits for a fault's end, and is not worth a quick poll


class Receiver(Migration):
    """Starts a QEMU that waits for the guest's memory, and resumes the guest after the handover."""

    def __init__(self, call: Call, local: LocalNode, vm: Vm) -> None:
        super().__init__(call, local, vm)
        self.port = port_of(self.facts.me.incoming)[0] or self.own_port()
        self.begun = clock.wall()  # for the journal
        self.last_receiving = clock.monotonic()
        self.error: Reason | None = None
        self.status = ""  # QEMU's last answer
        self.disks: list[str] = []  # below DRBD

    def run(self) -> int:
        if not self.facts.me.incoming:
            if self.facts.me.running:
                return Exit.OK
            if self.facts.peer.outgoing != SENDING:  # the guest has just moved there, or the peer reports the reason
                self.call.refuse(f"{self.name}: the peer does not send it")
                return Exit.NO
            if reason := abort_reason(self.node, self.facts):
                self.call.error(f"{DECLINED} {self.name}: {reason}", journal.DEBUG)  # or it has just moved there
                return Exit.NO
            self.note(Run.INCOMING, str(self.port))
        run_phases(State(Step.PREPARE, Phase.PREPARING), self.observe, next_step, self.act, Phase.ENDED)
        return Exit.OK

    def observe(self, state: State) -> Facts:
        error, self.error = self.error, None
        if not error and state.step not in (Step.PREPARE, Step.DISCARD):  # the next step follows those at once
            has_just_arrived = self.status == PAUSED and clock.monotonic() - self.last_receiving < HANDOVER
            self.refresh(PAUSED_POLL if has_just_arrived else POLL_INTERVAL)
        self.status = self.state()
        if self.status == INCOMING:
            self.last_receiving = clock.monotonic()
        return Facts(self.node, self.facts, self.status, self.ended(), self.interrupted, error)

    def act(self, state: State) -> None:
        match state.step:
            case Step.PREPARE:
                self.error = self.prepare()
            case Step.START:
                self.error = self.start_qemu()
            case Step.LISTEN:
                self.error = negotiation.listen(self, self.port)
            case Step.DECLINE if state.reason:
                self.note(Run.INCOMING, as_value(declining(self.port, state.reason)))
            case Step.DISCARD:
                self.call.log(f"{DECLINED} {self.name}: {state.reason}")
                self.discard()
            case Step.FLUSH:
                self.error = self.flush()
            case Step.RESUME:
                self.resume()
            case Step.CLOSE:
                arrival.cancel(self.call, self.name)
                self.close(Run.INCOMING)

    def prepare(self) -> Reason | None:
        self.note(Run.INCOMING, str(self.port))
        self.reset_units()
        self.disks = drbd.backing_disks(self.call.runner, self.name)  # now, to keep the guest's pause short
        try:
            arrival.begin(self.call, self.name)
        except OSError as error:
            return _unwritable(error)
        if drbd.two_primaries(self.call.runner, self.name, True):
            return None
        return Reason(Cause.OTHER, "two primaries could not be allowed")

    def start_qemu(self) -> Reason | None:
        self.note(Run.INCOMING, str(self.port))
        started = wait_for(self.call.runner, "start", unit("vm", self.name))
        if not started.status:
            return None
        # After three attempts, or without a disk. Only an error of QEMU itself would recur.
        error = qemu.last_error(self.call.runner, unit("vm", self.name), self.begun)
        detail = f": {quoted(error or started.message)}" if error or started.message else ""
        return Reason(Cause.START if error else Cause.OTHER, f"its QEMU did not start{detail}")

    def discard(self) -> None:
        """End the waiting QEMU and demote the disk. Only then may the guest boot on either node."""
        self.end_qemu(0)
        self.reset_units()
        drbd.secondary(self.call.runner, self.name)
        state = kernel.read().get(self.name)
        if state is not None and state.primary:
            raise Failure(Exit.AGAIN, f"{self.name}: its disk is still held open")

    def flush(self) -> Reason | None:
        try:
            arrival.finish(self.call, self.name, self.disks or drbd.backing_disks(self.call.runner, self.name))
        except OSError as error:
            return _unwritable(error)
        return None

    def resume(self) -> None:
        """Take the guest over, including a file system freeze that a backup on the peer has requested."""
        if not self.facts.me.running:
            if self.call.run.has(Run.FREEZING.peer / self.name):
                self.note(Run.FREEZING, "")
            self.note(Run.RUNNING, "")
        confine.close_before_resume(self.call, self.name)
        if self.state() != PAUSED or self.call.run.has(Run.STAYS_PAUSED.peer / self.name):
            self.close(Run.INCOMING)
            return
        self.qmp("cont")
        for interface in qemu.own_interfaces(self.name, kernel.interfaces_with("tun_flags")):
            multicast.ask(interface, self.local.config.me.production)
        self.close(Run.INCOMING)
        thaw.rescue(self.call, self.name, AGENT)
        self.correct_clock()

    def correct_clock(self) -> None:
        """The guest's clock stood still while it was paused."""
        try:
            set_clock(qemu.folder(self.call.run.root, self.name), SWITCHOVER + clock.monotonic() - self.last_receiving)
        except ClocksDiffer as difference:
            self.call.warn(f"{self.name}: {difference}, and was not set: check both with timedatectl")
        except Failure:
            pass  # its agent does not answer, or refuses


def _unwritable(error: OSError) -> Reason:
    return Reason(Cause.OTHER, f"its receiver cannot write a state file: {error.strerror}")
