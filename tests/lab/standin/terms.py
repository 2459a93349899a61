"""The states, options and meta-data of DRBD 8.4, for model.py."""

from __future__ import annotations

from dataclasses import dataclass, field, replace
from enum import IntEnum, StrEnum

JUST_CREATED = 4


class Role(StrEnum):
    """What a node may do with the device."""

    PRIMARY = "Primary"
    SECONDARY = "Secondary"
    UNKNOWN = "Unknown"


class Conn(StrEnum):
    """The connection to the peer."""

    STANDALONE = "StandAlone"
    WAITING = "WFConnection"
    CONNECTED = "Connected"
    BITMAP_SOURCE = "WFBitMapS"
    BITMAP_TARGET = "WFBitMapT"
    SOURCE = "SyncSource"
    TARGET = "SyncTarget"
    VERIFY_SOURCE = "VerifyS"
    VERIFY_TARGET = "VerifyT"


VERIFYING = (Conn.VERIFY_SOURCE, Conn.VERIFY_TARGET)


class Disk(IntEnum):
    """How good a copy is, the worst first: the kernel compares them by order."""

    DISKLESS = 0
    NEGOTIATING = 1
    INCONSISTENT = 2
    OUTDATED = 3
    UNKNOWN = 4
    CONSISTENT = 5
    UPTODATE = 6

    def __str__(self) -> str:
        return ("Diskless", "Negotiating", "Inconsistent", "Outdated", "DUnknown", "Consistent", "UpToDate")[self]


class Fencing(StrEnum):
    """The disk option `fencing`."""

    DONT_CARE = "dont-care"
    RESOURCE_ONLY = "resource-only"
    STONITH = "resource-and-stonith"


class Effect(StrEnum):
    """What the world has to do after a change: the first five are handlers."""

    FENCE = "fence-peer"
    UNFENCE = "unfence-peer"
    SPLIT_BRAIN = "split-brain"
    BEFORE_TARGET = "before-resync-target"
    AFTER_TARGET = "after-resync-target"
    CLOSE = "close"
    END_WRITES = "end the writes that the peer has not confirmed"


class Step(StrEnum):
    """What a promotion needs before it can go on; the answer is sent into the generator."""

    FENCE = "the exit code of the fence-peer handler"
    ASK = "the peer's consent: True, False, or None if the connection was lost"
    WAIT = "ping-timeout and 0.1 s more"


class Refused(Exception):
    """A command fails, with drbdadm's exit code."""

    def __init__(self, code: int, text: str) -> None:
        super().__init__(text)
        self.code = code


@dataclass(frozen=True)
class Options:
    """The options of a resource that matter here."""

    fencing: Fencing = Fencing.DONT_CARE
    two_primaries: bool = False
    after_sb_0pri: str = "disconnect"
    suspend_no_data: bool = False
    verify_alg: str = ""


@dataclass
class Meta:
    """What survives a power loss: the generation identifiers, the flags and the bitmap of changed blocks."""

    current: int = JUST_CREATED
    bitmap: int = 0
    history: tuple[int, int] = (0, 0)
    consistent: bool = False
    up_to_date: bool = False
    peer_outdated: bool = False
    primary: bool = False
    crashed: bool = False  # it was primary at a crash, and has not been in sync since
    connected: bool = False
    active: bool = False  # the activity log has an entry
    dirty: set[int] = field(default_factory=set)

    def set_bitmap(self, identifier: int) -> None:
        """The previous one enters the history [drbd_uuid_set]."""
        if self.bitmap:
            self.history = (self.bitmap, self.history[0])
        self.bitmap = identifier

    def apply_activity_log(self) -> None:
        """As `drbdadm apply-al`, and so each attach."""
        if self.primary and self.active:
            self.dirty.add(0)
        self.active = False

    def set_flags(self, fields: str) -> None:
        """As `drbdadm set-gi`, without identifiers. An empty field keeps its value."""
        for flag, value in zip(("consistent", "up_to_date", "primary"), fields.split(":")[4:], strict=False):
            if value:
                setattr(self, flag, value == "1")

    def identifiers(self) -> str:
        """As `drbdadm get-gi` prints them."""
        flags = (self.consistent, self.up_to_date, self.primary, self.connected, False, self.peer_outdated,
                 self.crashed)
        ids = (self.current, self.bitmap, *self.history)
        return ":".join([*(f"{i:016X}" for i in ids), *(str(int(flag)) for flag in flags)])


def attached(meta: Meta, options: Options) -> Disk:
    """How good a copy is, as far as it can tell without its peer."""
    if not meta.consistent:
        return Disk.INCONSISTENT
    if not meta.up_to_date:
        return Disk.OUTDATED
    sure = options.fencing is Fencing.DONT_CARE or meta.peer_outdated
    return Disk.UPTODATE if sure else Disk.CONSISTENT


def outdated(meta: Meta) -> Meta:
    """The meta-data of a resource that is down, marked stale."""
    if not meta.consistent:
        raise Refused(5, "State change failed: (-13) Disk state is lower than outdated")
    return replace(meta, up_to_date=False)
