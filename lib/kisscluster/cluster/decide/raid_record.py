"""Which members of a software RAID have a copy's newest data (docs/dev/data-safety.md, "A late disk")."""

from typing import NamedTuple

from kisscluster.cluster.decide.drbd_state import GOOD_DISK
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts

SPOILED = "!"


class Record(NamedTuple):
    """A member is ARRAY/DISK."""

    good: frozenset[str]  # in sync when the copy was last used
    spoiled: frozenset[str] = frozenset()  # they have run without those, or were resynced from such a member

    @classmethod
    def parse(cls, line: str | None) -> "Record":
        words = frozenset((line or "").split())
        marked = {word for word in words if word.startswith(SPOILED)}
        return cls(words - marked, frozenset(word.removeprefix(SPOILED) for word in marked))

    def __str__(self) -> str:
        return " ".join([*sorted(self.good), *(SPOILED + member for member in sorted(self.spoiled))])


def _of_same_arrays(members: frozenset[str], others: frozenset[str]) -> frozenset[str]:
    arrays = {member.partition("/")[0] for member in others}
    return frozenset(member for member in members if member.partition("/")[0] in arrays)


def stale_members(record: Record, in_sync: frozenset[str]) -> frozenset[str]:
    """Those of each known array that runs without any good member, or with a spoiled one."""
    without_good = _of_same_arrays(in_sync, record.good) - _of_same_arrays(in_sync, record.good & in_sync)
    return without_good | _of_same_arrays(in_sync, record.spoiled & in_sync)


def next_record(record: Record, in_sync: frozenset[str]) -> Record:
    """Before an attach. An array that is absent keeps its entries."""
    if stale := stale_members(record, in_sync):
        return Record(record.good, record.spoiled | stale)
    good, spoiled = (members - _of_same_arrays(members, in_sync) for members in record)
    return Record(good | in_sync, spoiled)


def discard_refusal(node: NodeFacts, vm: VmFacts) -> str:
    """Why a stale copy must not be overwritten with the peer's."""
    if not node.alive or vm.peer.disk not in GOOD_DISK:
        return "the peer reports no good copy"
    if vm.me.ahead and not vm.peer.ahead:
        return f"the right disk has data that the peer lacks: first accept that loss there, with kc-resolve {vm.name}"
    return ""
