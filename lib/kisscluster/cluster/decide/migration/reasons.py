"""Why a migration has failed. Rules look at a reason's cause, and people at its text."""

from enum import StrEnum, auto
from typing import NamedTuple

from kisscluster.cluster.decide.facts import Copy


class Cause(StrEnum):
    """The words stand in local/missed/VM and local/incoming/VM, which the peer reads."""

    LINK = auto()  # a fault between the nodes, after which the receiver discards what it has
    PASSING = auto()  # another fault of the pair, or a bad moment
    BUSY = auto()  # a failback would have to slow the guest down
    HELD = auto()  # another program has the disk open
    TRANSFER = auto()  # QEMU failed, or took too long
    START = auto()  # the receiver's QEMU cannot start or listen
    PERMANENT = auto()  # another attempt would fail too
    OTHER = auto()


# 0.10 writes no cause, and finds ours by these beginnings of the text
CAUSES_IN_0_10 = {
    Cause.LINK: ("the peer is silent", "the disks are not connected any more"),
    Cause.PASSING: ("the target node cannot run it now", "it no longer has to leave", "it waits for its disk",
                    "kc-heartbeat", "it is too busy to migrate without being slowed down;"),
    Cause.BUSY: ("it is too busy to migrate without being slowed down",),
    Cause.HELD: ("its disk is held open by",),
    Cause.TRANSFER: ("it took too long", "QEMU reports"),
}


class Reason(NamedTuple):
    cause: Cause
    text: str

    def __str__(self) -> str:
        return self.text

    @property
    def passes(self) -> bool:
        """It is no sign that the guest cannot migrate."""
        return self.cause in (Cause.LINK, Cause.PASSING, Cause.BUSY, Cause.HELD)

    @property
    def blames_compression(self) -> bool:
        return self.cause is Cause.TRANSFER

    def extended(self, text: str) -> "Reason":
        """With a further fault, the guest is no longer merely busy."""
        return Reason(Cause.PASSING if self.cause is Cause.BUSY else self.cause, f"{self.text}; {text}")

    @classmethod
    def parse(cls, word: str, text: str) -> "Reason | None":
        """Read a cause's word and the text from a state file of either node."""
        word = word or next((cause for cause, texts in CAUSES_IN_0_10.items() if text.startswith(texts)), "")
        return cls(next((cause for cause in Cause if cause == word), Cause.OTHER), text) if text else None


def why_missed(copy: Copy) -> Reason | None:
    return Reason.parse(copy.missed_cause, copy.missed)


def was_too_busy(copy: Copy) -> bool:
    reason = why_missed(copy)
    return reason is not None and reason.cause is Cause.BUSY


PEER_SILENT = Reason(Cause.LINK, "the peer is silent")
DISCONNECTED = Reason(Cause.LINK, "the disks are not connected any more")
UNFIT = Reason(Cause.PASSING, "the target node cannot run it now")
NEEDLESS = Reason(Cause.PASSING, "it no longer has to leave")
TOO_BUSY = Reason(Cause.BUSY, "it is too busy to migrate without being slowed down")
DISK_WAIT = Reason(Cause.PASSING, "it waits for its disk")
TIMED_OUT = Reason(Cause.TRANSFER, "it took too long")
CANCELLED = Reason(Cause.OTHER, "it was cancelled")
QEMU_ENDED = Reason(Cause.OTHER, "its QEMU ended")
NEW_VARIABLES = Reason(Cause.OTHER, "it wrote UEFI variables meanwhile, which the migration would lose")
