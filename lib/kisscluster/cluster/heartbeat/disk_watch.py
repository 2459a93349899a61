"""Notice a disk that hangs, and reset this node when the rules permit it.

kc-heartbeat does this itself, because no other program can start while the system disk hangs.
"""

from collections.abc import Callable
from math import inf

from kisscluster.base.config import HUNG_AFTER, Config
from kisscluster.base.state import as_value, is_vm_name
from kisscluster.base.state_names import Flags, Run, Var
from kisscluster.cluster.decide import hung_disk
from kisscluster.cluster.decide.facts import UNABLE, Links, NodeFacts, Side, VmFacts
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.heartbeat.exchange_facts import copy_of
from kisscluster.cluster.heartbeat.protocol import Facts, about
from kisscluster.cluster.heartbeat.slow_disks import SlowDisks
from kisscluster.cluster.observe import disk_requests

LOOK_INTERVAL = 1.0  # seconds
STARVED = 900.0  # seconds after which a guest's disk hangs even if the disks below serve other guests
CANNOT_START = (*UNABLE, "idle")  # topics of a peer that would start no guest
RAID_RECOVERS = f"Linux may still drop that disk from its RAID, for at most {hung_disk.RAID_TIME / 60:g} minutes"


class DiskWatch:
    """`facts` holds what this node reports about its disks."""

    def __init__(self, config: Config, reset: Callable[[], object] | None, log: Callable[[str], object]) -> None:
        self.config, self.reset, self.log = config, reset, log
        self.looked = -inf
        self.waiting: dict[int, disk_requests.Waiting] = {}
        self.ages: dict[int | str, dict[str, float]] = {}  # by minor or disk: seconds for each word of its progress
        self.waits: dict[int | str, float] = {}  # the longest of those
        self.slow = SlowDisks()
        self.hung: dict[int, list[str]] = {}  # by minor: the disks that it waits for
        self.excused: dict[int, float] = {}  # by minor: seconds of its wait in which its disks seemed merely slow
        self.guests: dict[int, str] = {}
        self.objected = 0.0  # when something last stood against a reset
        self.refused = -inf  # likewise, but not counting the wait for healthy guests
        self.facts: Facts = {}

    def look(self, now: float) -> None:
        if now - self.looked < LOOK_INTERVAL:
            return
        # While the whole machine stands still, its disks cannot report anything
        step = min(now - self.looked, LOOK_INTERVAL + self.config.deadtime)
        self.looked = now
        waiting = self.waiting = disk_requests.outstanding()
        progress: dict[int | str, str] = {minor: one.progress for minor, one in waiting.items()}
        progress |= {disk: text for one in waiting.values() for disk, text in one.busy.items()}
        self.ages = {key: _waited(self.ages.get(key, {}), text, step) for key, text in progress.items()}
        self.waits = {key: max(ages.values()) for key, ages in self.ages.items()}
        stuck = {minor: one for minor, one in waiting.items() if self._is_stuck(minor)}
        culprits = {minor: self.hung.get(minor) or self._culprits(minor, one) for minor, one in stuck.items()}
        hung = {minor: disks for minor, disks in culprits.items() if disks}
        self.excused = {minor: self.excused.get(minor, 0.0) + (0.0 if minor in hung else step) for minor in stuck}
        if hung != self.hung:
            self.hung, self.guests, self.objected = hung, disk_requests.guests(), now
            self._report()
        self._report_slow(now, step)

    def _report_slow(self, now: float, step: float) -> None:
        if self.hung:  # which has its own alarm
            self.slow = SlowDisks()
            return
        self.slow.look(now, step, self.waiting, self.waits)
        names = self.slow.names()
        self.facts = {Run.SENT_SLOW: as_value(", ".join(names))} if names else {}

    def _is_stuck(self, key: int | str) -> bool:
        return self.waits[key] >= HUNG_AFTER

    def _culprits(self, minor: int, waiting: disk_requests.Waiting) -> list[str]:
        """Empty if the disks below are merely slow: they work on the requests of other guests."""
        if not waiting.busy or self.waits[minor] >= STARVED:
            return waiting.disks
        return list(filter(self._is_stuck, waiting.busy))

    def _report(self) -> None:
        disks: dict[str, set[str]] = {}
        for minor, names in self.hung.items():
            if is_vm_name(vm := self.guests.get(minor, "")):
                disks.setdefault(vm, set()).update(names)
        self.facts = {Run.SENT_HUNG / vm: as_value(", ".join(sorted(names))) for vm, names in disks.items()}
        for name, text in self.facts.items():
            self.log(f"{about(name)}: its disk hangs: {text}")
        if not self.hung:
            self.log("the disks answer again")

    def judge(self, now: float, links: Links, mine: Facts, theirs: Facts) -> None:
        """Reset once nothing has stood against it for a deadtime. A report of the peer can be that old."""
        node, vms = _node(links, {**mine, **self.facts}, theirs), _guests(mine, theirs)
        in_use = {vm.name for vm in vms if vm.primary}
        minors = [minor for minor in self.hung if self.guests.get(minor) in in_use] or list(self.hung)
        timeout = self.config.hang_timeout
        seconds = max(self.waits[one] - self.excused[one] for one in minors)
        fenceable = bool(self.config.fence_timeout) or Run.WRONG / "fence" not in theirs
        peer = hung_disk.Successor(theirs.get(Run.DECISION, "").partition(" ")[0], Run.TAKES_OVER in theirs, fenceable)
        refusal = hung_disk.reset_refusal(node, vms, peer) or self._own_refusal(minors)
        self.facts[Run.SENT_NO_RESET] = refusal
        self.refused = now if refusal else self.refused
        seconds = min(seconds, timeout + now - self.refused)  # healthy guests get their time after a refusal, too
        is_due = seconds >= timeout and now - self.objected >= self.config.deadtime
        if refusal or links.starting or hung_disk.awaits_migration(Run.EMPTYING in mine, seconds, timeout):
            self.objected = now
        elif self.reset and is_due:
            self.log("a disk hangs, and the peer can take over: resetting this node")
            self.reset()

    def _own_refusal(self, minors: list[int]) -> str:
        if not self.config.hang_timeout:
            return "hang_timeout is 0"
        if all(map(self._raid_may_recover, minors)):
            return RAID_RECOVERS
        return "" if self.reset else "kc-heartbeat may not write to /proc/sysrq-trigger"

    def _raid_may_recover(self, minor: int) -> bool:
        waiting = self.waiting[minor]
        return hung_disk.raid_may_recover(waiting.raids, set(filter(self._is_stuck, waiting.busy)), self.waits[minor])


def promise(links: Links) -> Facts:
    """The answer to a peer whose disk hangs."""
    return {Run.TAKES_OVER: ""} if links.ping and links.unbroken and links.member else {}


def _waited(before: dict[str, float], progress: str, step: float) -> dict[str, float]:
    """Seconds without a completed request, for reads and writes apart. A slow disk starts at 0 with each one."""
    return {word: before[word] + step if word in before else 0.0 for word in progress.split()}


def _node(links: Links, mine: Facts, theirs: Facts) -> NodeFacts:
    """As state_files.node_facts, which would read the system disk."""
    maintenance = _is_set(Run.LOCAL / Flags.MAINTENANCE, mine, theirs)
    return NodeFacts(links=links, me=_side(mine), peer=_side(theirs), maintenance=maintenance)


def _is_set(flag: str, mine: Facts, theirs: Facts) -> bool:
    return max(Flag.parse(facts.get(flag)) for facts in (mine, theirs)).yes


def _side(facts: Facts) -> Side:
    """Without the standby: the peer's decision shows whether it has suspended that."""
    return Side(
        lan=facts.get(Run.LAN, ""),
        leaving=Run.LEAVING in facts,
        config=facts.get(Run.CONFIG, ""),
        unable=any(Run.WRONG / topic in facts for topic in CANNOT_START),
        hung=tuple(about(name) for name in facts if name.startswith(Run.SENT_HUNG.prefix)),
    )


def _guests(mine: Facts, theirs: Facts) -> list[VmFacts]:
    names = sorted({about(name) for name in mine if name.startswith((Run.DRBD.prefix, Var.AHEAD.prefix))})
    return [
        VmFacts(
            name,
            at_home=False,
            me=copy_of(mine, name),
            peer=copy_of(theirs, name)._replace(unready=Run.UNREADY / name in theirs),
            stopped=_is_set(Run.LOCAL / (Flags.STOPPED / name), mine, theirs),
        )
        for name in names
    ]
