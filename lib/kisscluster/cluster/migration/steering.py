"""While a guest's memory is sent: apply the rules of cluster/decide/migration/pace.py, and show the progress."""

from contextlib import suppress
from typing import Any

from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.migration.deadline import Budget
from kisscluster.cluster.decide.migration.duration import duration, slowed_time
from kisscluster.cluster.decide.migration.pace import (
    MAX_SLOWED,
    SMOOTHING,
    Pace,
    Progress,
    Report,
    give_up,
    parameters,
    time_left,
)
from kisscluster.cluster.decide.migration.protocol import DONE_TIMEOUT, leaves_failed_disk
from kisscluster.cluster.decide.migration.reasons import NEEDLESS, TOO_BUSY, Reason
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.migration.context import Migration
from kisscluster.cluster.observe import migration_sizes

MIN_SPEED = 10.0  # MiB/s that any working storage link carries
PUBLISH_INTERVAL = 5.0  # seconds; the first time takes twice as long, so that a brief migration publishes nothing


class Steering:
    """Follows one migration. After a restart of kc-migrate it continues from QEMU's counters."""

    def __init__(self, migration: Migration) -> None:
        self.migration, self.local, self.name = migration, migration.local, migration.name
        self.pace, self.published = Pace(), PUBLISH_INTERVAL
        self.applied: dict[str, int] = {}
        self.link, self.weight = migration_sizes.link(self.local), migration_sizes.weight(self.local, migration.vm)

    def time_limit(self) -> float:
        """Seconds after which QEMU counts as stuck."""
        expected = duration(migration_sizes.link(self.local), self.weight)
        return DONE_TIMEOUT + max(self.migration.vm.memory / MIN_SPEED, 2 * expected)

    def is_planned(self) -> bool:
        """kc-failover has requested it, and not a person."""
        return self.local.run.has(Run.PLANNED / self.name)

    def is_needed(self) -> bool:
        return not self.is_planned() or decide(self.migration.node).kind == Share.NONE

    def is_needless(self) -> bool:
        """The standby has ended, or the LAN is steady again, and the guest is still at home."""
        node = self.migration.node
        may_stay = self.migration.facts.at_home and node.links.steady and decide(node).kind == Share.HOME
        has_reason = node.me.failing or leaves_failed_disk(node, self.migration.facts)
        return may_stay and not has_reason and self.is_planned()

    def refusal(self) -> Reason | None:
        """A failback that would be given up does not even begin."""
        slowed = slowed_time(self.link, self.weight)
        return TOO_BUSY if slowed > MAX_SLOWED and not self.is_needed() else None

    def apply(self) -> None:
        """Call this before the migration begins, too: QEMU keeps the parameters of an earlier attempt."""
        wanted = parameters(self.pace)
        if wanted != self.applied and self.migration.qmp("migrate-set-parameters", **wanted) is not None:
            self.applied = wanted

    def follow(self, info: dict[str, Any], time: Budget) -> Reason | None:
        """Take QEMU's report. Return why the migration must be given up."""
        pace = self.pace.after(Report.parse(info))
        left = time_left(pace, self.weight, self.link.timer)
        pace = pace.judged(left, time)
        self.pace = pace
        self.apply()
        shown = left if pace.now.seconds >= SMOOTHING else 0.0
        self.show(Progress(pace.now.left, pace.speed, shown, pace.now.throttle, pace.slowed))
        if self.is_needless():
            return NEEDLESS
        return give_up(pace, left, time, self.is_needed())

    def show(self, progress: Progress) -> None:
        with suppress(OSError):  # a full /run must not leave the guest throttled and unwatched
            self.migration.note(Run.MIGRATION, progress.sentence)
            if self.pace.now.seconds >= self.published + PUBLISH_INTERVAL:
                self.published = self.pace.now.seconds
                self.weight = migration_sizes.weight(self.local, self.migration.vm)  # it may have been sampled since
                self.migration.note(Run.PROGRESS, str(progress))

    def close(self) -> None:
        """Note the pause for kc-migrate's report, and how busy the guest is for the next try of a failback."""
        call = self.migration.call
        call.remove(self.local.run, Run.PROGRESS / self.name)
        with suppress(OSError):
            call.write_or_remove(self.local.run, Run.BUSY / self.name, "yes" if self.pace.is_busy else "")
            if self.is_planned():
                self.migration.note(Run.PLANNED, f"{migration_sizes.weight(self.local, self.migration.vm).rate:.0f}")
