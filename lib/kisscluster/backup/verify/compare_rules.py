"""Rules for comparing the two copies of a guest's disks: when, in which portions, and how to read the result."""

import re
from collections.abc import Iterable
from typing import NamedTuple

from kisscluster.backup.verify.compare_result import EQUAL, Result
from kisscluster.base.definition_text import COPY_RATE, amount
from kisscluster.base.durations import about
from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.plan import busy

SECTORS = 8  # per block of 4 KiB, the unit in which DRBD marks differences
SMALLEST, LARGEST = 1 << 13, 1 << 25  # sectors: 4 MiB, 16 GiB
BUSY = 30.0  # seconds that one portion should take: DRBD needs 20 of them to get up to speed
MANY = 100  # ranges; a guest's writes in flight cannot explain this many
FEW = 64  # MiB that are only a warning: a few seconds of swapping leave several
MIB = NEAR = 1 << 11  # sectors


class Portion(NamedTuple):
    """A range of sectors of one disk."""

    volume: int
    start: int
    end: int

    @property
    def blocks(self) -> int:
        return -(-(self.end - self.start) // SECTORS)


class Progress(NamedTuple):
    """How far a comparison has come. It takes the volumes in the order of their numbers."""

    begun: int  # seconds since 1970
    volume: int = 0
    sector: int = 0
    differing: int = 0  # blocks

    @classmethod
    def parse(cls, text: str) -> "Progress | None":
        return cls(*map(int, text.split())) if re.fullmatch(r"[0-9]{1,11}( [0-9]+){3}", text) else None

    def __str__(self) -> str:
        return " ".join(map(str, self))

    def after(self, part: Portion) -> "Progress":
        volume, sector = max((self.volume, self.sector), (part.volume, part.end))
        return self._replace(volume=volume, sector=sector)

    def rest(self, parts: Iterable[Portion]) -> list[Portion]:
        """What is still to be compared of these parts."""
        start = self.sector // SECTORS * SECTORS
        return [
            part._replace(start=max(part.start, start)) if part.volume == self.volume else part
            for part in sorted(parts)
            if (part.volume, part.end) > (self.volume, self.sector)
        ]


class LogReport(NamedTuple):
    """The kernel log's report on one portion."""

    whole: bool  # it was compared to its end
    differing: list[Portion]


def parse_log(volume: int, minor: int, text: str) -> LogReport:
    """Parse the kernel's log since the portion began."""
    about = rf"\bdrbd{minor}\b[^\n]*: "
    found = re.findall(rf"{about}Out of sync: start=(\d+), size=(\d+)", text)
    differing = [Portion(volume, int(start), int(start) + int(size)) for start, size in found]
    return LogReport(bool(re.search(f"{about}Online verify done", text)), differing)


def next_size(size: int, took: float) -> int:
    """Sectors of the next portion, from the duration of the last one. The size at most doubles."""
    wanted = size * min(2.0, BUSY / max(took, 0.01))
    return min(LARGEST, max(SMALLEST, int(wanted) // SECTORS * SECTORS))


def again(found: Iterable[Portion]) -> list[Portion]:
    """Merge nearby ranges for a second comparison."""
    out: list[Portion] = []
    for one in sorted(found):
        if out and out[-1].volume == one.volume and one.start - out[-1].end <= NEAR:
            out[-1] = out[-1]._replace(end=max(out[-1].end, one.end))
        else:
            out.append(one)
    return out


def parse_compared(text: str) -> dict[int, int]:
    """Sectors of each volume, counted from its start, that were seen equal or zeroed: `0:41943040 1:2097152`."""
    return {int(volume): int(end) for volume, end in re.findall(r"\b(\d+):(\d+)\b", text)}


def compared_text(compared: dict[int, int]) -> str:
    return " ".join(f"{volume}:{end}" for volume, end in sorted(compared.items()))


def new_and_old(disks: Iterable[Portion], compared: dict[int, int]) -> tuple[list[Portion], list[Portion]]:
    """Split the disks into what was never seen equal (a new disk, or the end of a grown one) and the rest."""
    new, old = list[Portion](), list[Portion]()
    for disk in disks:
        end = min(disk.end, compared.get(disk.volume, 0) // SECTORS * SECTORS)
        if end < disk.end:
            new.append(disk._replace(start=end))
        if end > 0:
            old.append(disk._replace(end=end))
    return new, old


def unheard(node: NodeFacts) -> str:
    """Why the peer may be dead, if so. No command waits for such a peer."""
    if node.stale:
        return f"this node knows nothing of the peer: {node.stale}"
    return "" if node.alive else "the peer is not heard"


def over(node: NodeFacts, vm: VmFacts) -> str:
    """Why this node must give the comparison up, if so."""
    return unheard(node) if vm.me.running and vm.primary else "it no longer runs here"


def refusal_for_now(node: NodeFacts, vm: VmFacts, disks: dict[str, Drbd], plan: str) -> str:
    """Why the comparison must wait, if so. `disks` covers all guests; `plan` is kc-failover's."""
    if node.maintenance:
        return "maintenance is on"
    if vm.moving:
        return "it is migrating"
    if not vm.me.same:
        return "its copies are not the same yet: see kc-status"
    if resyncs := sorted(name for name, disk in disks.items() if disk.connected and not disk.even):
        return f"the copy of {resyncs[0]} is being brought up to date"
    return "guests start or move" if busy(plan) else ""


def repair_refusal(node: NodeFacts, vm: VmFacts, marked: int) -> str:
    """Why a repair is unsafe now, if so: meanwhile there is only one good copy. `marked` is in MiB."""
    if unheard(node):
        return node.why_unheard if node.missing else "the peer is not heard"
    if not vm.primary or vm.peer_primary or vm.moving:
        return "its disk is not in use on this node alone"
    if not vm.me.same:
        return "its copies are not connected, or being brought up to date"
    return "" if marked else f"DRBD knows of no block that differs: kc-compare {vm.name} looks for them"


def repair_risk(name: str, marked: int) -> str:
    """`marked` is in MiB."""
    size = marked << 20
    copy = f"copying up to {amount(size)}, about {about(size / COPY_RATE)} at 1 Gbit/s"
    return f"{name}: {copy}. Until then the peer's copy is unusable, and the guest cannot fail over"


def leftovers_risk(name: str, parts: Iterable[Portion]) -> str:
    size = amount(sum(part.end - part.start for part in parts) * 512)
    return (
        f"{name}: comparing {size} in portions, and overwriting what differs on the peer. During each resync the "
        "peer's copy is unusable, and the guest cannot fail over. After an interruption, the same command continues"
    )


def unequal(name: str, result: Result, marked: int, here: bool) -> list[Problem]:
    """`marked` is DRBD's own count in MiB. `here`: the guest runs on this node.

    A resync repairs the marked blocks, but not the leftovers behind them.
    """
    if result == EQUAL or not (marked or result.leftovers):
        return []
    is_few = result.blocks is not None and result.blocks * SECTORS <= FEW * MIB and marked <= FEW
    key = "unequal:leftovers" if result.leftovers else "unequal:few" if is_few else "unequal:blocks"
    return [problem(key, name, "" if here else PEER, result=result)]
