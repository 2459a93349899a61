"""Which copy DRBD 8.4 takes for the newer one. The names in brackets are the kernel's functions."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from typing import Any

from tests.lab.standin.terms import JUST_CREATED, Disk, Role

SYNC_OFFSET = 1 << 48  # from the shared identifier to that of a copy that is being overwritten
FULL, SPLIT, UNRELATED = 2, 100, -1000


@dataclass(frozen=True)
class Hello:
    """What a node tells the other when they meet."""

    role: Role
    disk: Disk
    current: int
    bitmap: int
    history: tuple[int, int]
    crashed: bool
    changes: int
    two_primaries: bool
    discard: bool
    first: bool  # it wins a tie
    verify_alg: str = ""

    def as_dict(self) -> dict[str, object]:
        """For the wire."""
        return asdict(self)

    @classmethod
    def from_dict(cls, data: Mapping[str, Any]) -> Hello:
        """From the wire."""
        typed = {"role": Role(data["role"]), "disk": Disk(data["disk"]), "history": tuple(data["history"])}
        return cls(**{**data, **typed})


def winner(mine: Hello, peer: Hello, after_sb_0pri: str) -> int:
    """As compare(), but with the rules that can end a split brain [drbd_sync_handshake]."""
    found = compare(mine, peer)
    if found == UNRELATED:
        return found
    if (mine.disk is Disk.INCONSISTENT) != (peer.disk is Disk.INCONSISTENT):
        return (1 if peer.disk is Disk.INCONSISTENT else -1) * (FULL if found in (-SPLIT, FULL, -FULL) else 1)
    may_choose = mine.role is peer.role is Role.SECONDARY and after_sb_0pri == "discard-zero-changes"
    if found == SPLIT and may_choose and not (mine.changes and peer.changes):
        return bool(mine.changes) - bool(peer.changes) or (1 if mine.first else -1)
    if abs(found) == SPLIT and mine.discard != peer.discard:
        return -1 if mine.discard else 1
    return found


def compare(mine: Hello, peer: Hello) -> int:
    """Whose data are newer [drbd_uuid_compare].

    0: the same. 1: mine, by the bitmap. FULL: mine, all blocks. Negative: the peer's.
    SPLIT: a split brain; negative if only the history shows it. Two empty places of the history count as equal.
    """
    if JUST_CREATED in (mine.current, peer.current):
        return FULL * ((mine.current != JUST_CREATED) - (peer.current != JUST_CREATED))
    if mine.current == peer.current:
        return _compare_equal(mine, peer)
    for newer, older, sign in ((peer, mine, -1), (mine, peer, 1)):
        if older.current == newer.bitmap or missed_start(newer, older):
            return sign
        if older.current in newer.history:
            return FULL * sign
    if mine.bitmap and mine.bitmap == peer.bitmap:
        return SPLIT
    return -SPLIT if set(mine.history) & set(peer.history) else UNRELATED


def missed_start(source: Hello, target: Hello) -> bool:
    """The target has not heard that the last resync began [rules 51 and 71]."""
    return target.current == source.history[0] and source.bitmap == target.current + SYNC_OFFSET


def _compare_equal(mine: Hello, peer: Hello) -> int:
    if bool(mine.bitmap) != bool(peer.bitmap):
        return 1 if mine.bitmap else -1
    if not (mine.crashed or peer.crashed):
        return 0
    if Role.PRIMARY in (mine.role, peer.role):
        return (mine.role is Role.PRIMARY) - (peer.role is Role.PRIMARY) or -SPLIT
    return mine.crashed - peer.crashed or (1 if mine.first else -1)
