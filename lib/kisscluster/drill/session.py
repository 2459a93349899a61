"""One drill, as one node sees it. Each node publishes its phase in local/drill, which the heartbeat carries."""

from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager

from kisscluster.base import clock, journal
from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import quoted
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Flags, Lock, Run
from kisscluster.cluster.act.flags import set_flag
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode, read_flag
from kisscluster.drill.api import Record, phase_of

OVER = "over"  # the last phase, followed by the exit status and the reason
BEGUN = "begins"  # the first phase of both nodes
BY_DRILL = "drill"  # the text of the flag `standby` and of local/leaving if the drill has set them
PREPARE_TIME, POLL, LOCK_TIMEOUT = 60.0, 0.2, 10.0  # seconds
LOCKS = (Lock.CONFIGURE, Lock.NIGHT, Lock.COMPARE)


class Relayed(Failure):
    """The peer has ended the drill, and has recorded the result."""


def parse_outcome(line: str) -> tuple[Exit, str]:
    status, _, text = line.partition(" ")
    return next((code for code in Exit if str(code.value) == status), Exit.CANNOT_TELL), text


def failed(step: str, reason: str) -> Failure:
    return Failure(Exit.NO, f"{step}: {reason}")


class Session:
    def __init__(self, call: Call, local: LocalNode, ident: str, reset_node: str) -> None:
        self.call, self.local, self.ident, self.reset_node = call, local, ident, reset_node
        self.met = False  # the peer has taken part

    def publish(self, phase: str, details: str = "") -> None:
        self.local.run.write(Run.DRILL, as_value(f"{self.ident} {phase} {details}"))

    def log(self, text: str, level: int = 0) -> None:
        self.call.log(self.local.config.names.put(text), level)

    def heard(self) -> tuple[str, str]:
        """The peer's phase in this drill, and its details."""
        ident, phase, details = phase_of(self.local.run.read(Run.DRILL.peer))
        return (phase, details) if ident == self.ident else ("", "")

    def check_peer(self) -> None:
        """Raises Failure if the peer has left the drill."""
        (phase, details), node = self.heard(), state_files.node_facts(self.local)
        if phase == OVER:
            raise Relayed(*parse_outcome(details))
        if node.stale or not node.alive:
            raise Failure(Exit.UNSAFE, f"the drill was called off: {node.stale or 'the peer is silent'}")
        if self.met and not phase:
            raise Failure(Exit.UNSAFE, "the drill was called off on the peer")
        self.met |= bool(phase)

    def reached(self, holds: Callable[[], object], seconds: float = PREPARE_TIME) -> bool:
        """Wait for a condition, while the peer takes part. False after `seconds`."""
        end = clock.monotonic() + seconds
        while not holds():
            self.check_peer()
            if clock.monotonic() > end:
                return False
            clock.sleep(POLL)
        return True

    def need(self, holds: Callable[[], object], otherwise: str, seconds: float = PREPARE_TIME) -> None:
        if not self.reached(holds, seconds):
            raise Failure(Exit.UNAVAILABLE, f"no drill is possible: {otherwise}")

    @contextmanager
    def undisturbed(self) -> Iterator[None]:
        """Keep jobs away from the drill's guest. The tick starts no rehearsal until the drill has ended."""
        with ExitStack() as stack:
            self.call.runner.do("systemctl", "stop", "kc-rehearse.service")
            for name in LOCKS:
                try:
                    stack.enter_context(self.local.run.lock(name, LOCK_TIMEOUT))
                except Failure as failure:
                    raise Failure(Exit.UNSAFE, f"no drill now: this node is busy: {quoted(str(failure))}") from None
            yield

    def record_failure(self, failure: Failure) -> None:
        reason = self.local.config.names.put(str(failure))
        record = Record.of(read_flag(self.local, Flags.DRILLED))._replace(node=self.reset_node, reason=reason)
        set_flag(self.call, self.local, Flags.DRILLED, True, str(record))
        self.log(f"the drill of {self.reset_node} failed: {reason}", journal.WARNING)

    def record_pass(self, seconds: float) -> None:
        """A failed drill of the other node stays an alarm: this drill has not tested that direction."""
        old, record = Record.of(read_flag(self.local, Flags.DRILLED)), Record(int(clock.wall()), seconds)
        if old.reason and old.node == self.local.config.me.name:
            record = record._replace(node=old.node, reason=old.reason)
        set_flag(self.call, self.local, Flags.DRILLED, bool(record.reason), str(record))

    def finish(self, status: Exit, text: str, notify_peer: bool) -> None:
        """Leave the outcome for kc-drill --wait, and give the peer time to hear it."""
        line = as_value(f"{status:d} {self.local.config.names.put(text)}")
        self.local.run.write(Run.DRILL_OUTCOME, line)
        self.log(text)
        if notify_peer:
            self.publish(OVER, line)
            end = clock.monotonic() + LOCK_TIMEOUT
            while self.heard()[0] not in ("", OVER) and clock.monotonic() < end:
                clock.sleep(POLL)
