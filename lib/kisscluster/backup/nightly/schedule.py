"""The schedule of the nightly jobs: which are due, and which are overdue."""

from collections.abc import Iterable
from typing import NamedTuple

from kisscluster.backup.stopped_rules import is_our_turn
from kisscluster.base.state_types import RecordKind
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.safety_rules import may_give_up

START_WINDOW = 5 * 3600  # seconds after its time in which a job may start; then office hours begin
MAX_DURATION = 12 * 3600  # seconds that a job may take, unless it has failed
RETRY_DELAY = 3600  # seconds until a failed job is retried
MAX_MISSED = 2  # one missed night is not a problem
SETTLE_TIME = 600  # seconds after the peer fell silent; by then its guests have booted here
UNWANTED = "no"  # in KIND.since: the guest is not expected to run


class Task(NamedTuple):
    """One kind of job for one guest. Times are seconds since 1970; 0 means never.

    `times`: when it was scheduled, oldest first; `good`, `failed`: its last success and failure; `tried`: its last
    start on this node; `since`: when the count of missed nights began.
    """

    kind: RecordKind
    vm: str
    times: tuple[float, ...]
    good: float = 0
    failed: float = 0
    tried: float = 0
    since: float = 0
    rank: int = 0  # the lower rank runs first
    window: float = START_WINDOW
    unfinished: bool = False  # it continues, even if it has had its turn since its last time

    def is_due(self, now: float) -> bool:
        last = self.times[-1] if self.times else 0.0
        waits = any(0 <= now - begun < RETRY_DELAY for begun in (self.failed, self.tried))  # the clock may be set back
        return (self.unfinished or self.good < last) and now - last < self.window and not waits

    def is_overdue(self, now: float) -> bool:
        begin = max(self.good, self.since)
        over = [time for time in self.times if begin < time and time + self._duration(time) < now]
        return len(over) >= MAX_MISSED

    @property
    def was_excused(self) -> bool:
        """Has the count of missed nights restarted since the last good one, or begun without one?

        It restarts only once. Otherwise a guest or a pair that is off every night would never be overdue.
        """
        return self.good < self.since

    def _duration(self, time: float) -> float:
        return START_WINDOW if self.failed > time else MAX_DURATION


def due(tasks: Iterable[Task], now: float) -> list[Task]:
    """The job that has waited longest comes first, so that short nights do not always skip the same guest."""
    return sorted((task for task in tasks if task.is_due(now)), key=lambda task: (task.rank, task.good, task.vm))


def is_expected(vm: VmFacts) -> bool:
    """Whether the guest should be running. One that went down by itself already has an alarm of its own."""
    return not (vm.stopped or any(copy.failed or copy.off for copy in (vm.me, vm.peer)))


def may_work(node: NodeFacts, vm: VmFacts, silent: float, also_stopped: bool = False) -> bool:
    """Whether the guest is this node's, and nothing more urgent is going on. `silent`: seconds without the peer."""
    peer_just_lost = not (node.alive or node.missing) and silent < SETTLE_TIME
    node_is_busy = node.stale or node.me.leaving or peer_just_lost
    if also_stopped and is_our_turn(node, vm):
        is_left_to_peer = node.me.asked and node.alive
        return not (node_is_busy or is_left_to_peer)
    is_about_to_leave = node.me.asked and may_give_up(node, vm)
    guest_is_busy = is_about_to_leave or vm.moving or vm.frozen or vm.stopped
    return vm.me.running and not (node_is_busy or guest_is_busy)
