"""Why a migration has failed. Rules look at a reason's cause, and people at its text."""

from enum import Enum, auto
from typing import NamedTuple


class Cause(Enum):
    LINK = auto()  # a fault between the nodes, after which the receiver discards what it has
    PASSING = auto()  # another fault of the pair, or a bad moment
    HELD = auto()  # another program has the disk open
    TRANSFER = auto()  # QEMU failed, or took too long
    START = auto()  # the receiver's QEMU cannot start or listen
    PERMANENT = auto()  # another attempt would fail too
    OTHER = auto()


class Reason(NamedTuple):
    cause: Cause
    text: str

    def __str__(self) -> str:
        return self.text

    @property
    def passes(self) -> bool:
        """It is no sign that the guest cannot migrate."""
        return self.cause in (Cause.LINK, Cause.PASSING, Cause.HELD)

    @property
    def blames_compression(self) -> bool:
        return self.cause is Cause.TRANSFER

    def extended(self, text: str) -> "Reason":
        return self._replace(text=f"{self.text}; {text}")

    @classmethod
    def parse(cls, text: str) -> "Reason | None":
        """Read local/missed/VM, or a receiver's refusal. Their released formats have only the text."""
        cause = next((reason.cause for reason in RELEASED if text.startswith(reason.text)), Cause.OTHER)
        return cls(cause, text) if text else None


PEER_SILENT = Reason(Cause.LINK, "the peer is silent")
DISCONNECTED = Reason(Cause.LINK, "the disks are not connected any more")
UNFIT = Reason(Cause.PASSING, "the target node cannot run it now")
NEEDLESS = Reason(Cause.PASSING, "it no longer has to leave")
TOO_BUSY = Reason(Cause.PASSING, "it is too busy to migrate without being slowed down")
DISK_WAIT = Reason(Cause.PASSING, "it waits for its disk")
TIMED_OUT = Reason(Cause.TRANSFER, "it took too long")
CANCELLED = Reason(Cause.OTHER, "it was cancelled")
QEMU_ENDED = Reason(Cause.OTHER, "its QEMU ended")
NEW_VARIABLES = Reason(Cause.OTHER, "it wrote UEFI variables meanwhile, which the migration would lose")
# Only the beginnings of their texts
HELD = Reason(Cause.HELD, "its disk is held open by")
QEMU_ERROR = Reason(Cause.TRANSFER, "QEMU reports")
STALE = Reason(Cause.PASSING, "kc-heartbeat")
# Both nodes know these by their words, so a change needs a release that reads both
RELEASED = (PEER_SILENT, DISCONNECTED, UNFIT, NEEDLESS, TOO_BUSY, DISK_WAIT, TIMED_OUT, HELD, QEMU_ERROR, STALE)
