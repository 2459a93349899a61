"""Notice a disk that hangs, and reset this node when the rules permit it.

kc-heartbeat does this itself, because no other program can start while the system disk hangs.
"""

from collections.abc import Callable
from math import inf

from kisscluster.base.config import HUNG_AFTER, Config
from kisscluster.base.state import as_value, is_vm_name
from kisscluster.cluster.decide import hung_disk
from kisscluster.cluster.decide.facts import UNABLE, Links, NodeFacts, Side, VmFacts
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.heartbeat.exchange_facts import HUNG, NO_RESET, copy_of
from kisscluster.cluster.heartbeat.protocol import Facts, about
from kisscluster.cluster.observe import disk_requests

LOOK_INTERVAL = 1.0  # seconds
CANNOT_START = (*UNABLE, "idle")  # topics of a peer that would start no guest


class DiskWatch:
    """`facts` holds what this node reports about its disks."""

    def __init__(self, config: Config, reset: Callable[[], object] | None, log: Callable[[str], object]) -> None:
        self.config, self.reset, self.log = config, reset, log
        self.looked = -inf
        self.waits: dict[int, tuple[str, float]] = {}  # by minor: its progress, and for how long that has not changed
        self.hung: set[int] = set()
        self.objected = 0.0  # when something last stood against a reset
        self.facts: Facts = {}

    def look(self, now: float) -> None:
        if now - self.looked < LOOK_INTERVAL:
            return
        # While the whole machine stands still, its disks cannot report anything
        step, self.looked = min(now - self.looked, LOOK_INTERVAL + self.config.deadtime), now
        self.waits = {
            minor: (progress, _waited(self.waits.get(minor), progress, step))
            for minor, progress in disk_requests.outstanding().items()
        }
        hung = {minor for minor, (_, seconds) in self.waits.items() if seconds >= HUNG_AFTER}
        if hung == self.hung:
            return
        self.hung, self.objected = hung, now
        guests = {vm: disks for vm, disks in disk_requests.by_guest(hung).items() if is_vm_name(vm)}
        self.facts = {f"{HUNG}{vm}": as_value(disks) for vm, disks in guests.items()}
        for vm, disks in guests.items():
            self.log(f"{vm}: its disk hangs: {disks}")
        if not hung:
            self.log("the disks answer again")

    def judge(self, now: float, links: Links, mine: Facts, theirs: Facts) -> None:
        """Reset once nothing has stood against it for a deadtime. A report of the peer can be that old."""
        node, vms = _node(links, {**mine, **self.facts}, theirs), _guests(mine, theirs)
        timeout, seconds = self.config.hang_timeout, max(seconds for _, seconds in self.waits.values())
        if not timeout:
            refusal = "hang_timeout is 0"
        elif self.reset is None:
            refusal = "kc-heartbeat may not write to /proc/sysrq-trigger"
        else:
            refusal = hung_disk.reset_refusal(node, vms, theirs.get("decision", "").partition(" ")[0])
        self.facts[NO_RESET] = refusal
        if refusal or links.starting or hung_disk.awaits_migration(node, vms, seconds, timeout):
            self.objected = now
        elif self.reset and seconds >= timeout and now - self.objected >= self.config.deadtime:
            self.log("a disk hangs, and the peer can take over: resetting this node")
            self.reset()


def _waited(before: tuple[str, float] | None, progress: str, step: float) -> float:
    """Seconds without a completed request. A slow disk starts at 0 with each one."""
    return before[1] + step if before and before[0] == progress else 0.0


def _node(links: Links, mine: Facts, theirs: Facts) -> NodeFacts:
    """As state_files.node_facts, which would read the system disk."""
    maintenance = max(Flag.parse(facts.get("local/maintenance")) for facts in (mine, theirs))
    return NodeFacts(links=links, me=_side(mine), peer=_side(theirs), maintenance=maintenance.yes)


def _side(facts: Facts) -> Side:
    return Side(
        lan=facts.get("local/lan", ""),
        standby=Flag.parse(facts.get("local/standby")).yes,
        leaving="local/leaving" in facts,
        config=facts.get("local/config", ""),
        unable=any(f"local/wrong/{topic}" in facts for topic in CANNOT_START),
        hung=tuple(about(name) for name in facts if name.startswith(HUNG)),
    )


def _guests(mine: Facts, theirs: Facts) -> list[VmFacts]:
    names = sorted({about(name) for name in mine if name.startswith(("drbd/", "ahead/"))})
    return [
        VmFacts(
            name,
            at_home=False,
            me=copy_of(mine, name)._replace(outgoing=mine.get(f"local/outgoing/{name}", "")),
            peer=copy_of(theirs, name)._replace(unready=f"local/unready/{name}" in theirs),
        )
        for name in names
    ]
