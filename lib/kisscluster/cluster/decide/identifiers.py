"""What a copy's meta-data tell about its writes (docs/dev/drbd.md, "Identifiers"). No volumes means: unknown."""

from enum import StrEnum
from typing import NamedTuple


class Standing(StrEnum):
    """The values of local/unmet/VM. A copy with a higher one may have writes that the other lacks."""

    MIRROR = "1"
    WAS_PRIMARY = "2"  # a flush does not wait for the peer's, so after a power cut only this copy is sure to have it
    WROTE_ALONE = "3"  # or its meta-data are unreadable


class Volume(NamedTuple):
    current: int
    shared: int  # the last identifier that the peer had too, or 0 if this copy has not continued alone
    outdated: bool = False
    was_primary: bool = False  # now, or at a power loss since the copies were last in sync

    @classmethod
    def parse(cls, line: str) -> "Volume":
        """Parse a line of `drbdadm get-gi`, or raise ValueError."""
        current, shared, _, _, consistent, up_to_date, primary, _, _, _, *crashed = line.split(":")
        outdated = (consistent, up_to_date) == ("1", "0")
        return cls(int(current, 16), int(shared, 16), outdated, "1" in (primary, *crashed))


def has_own_writes(volumes: list[Volume]) -> bool:
    return any(volume.shared for volume in volumes)


def has_diverged(volumes: list[Volume]) -> bool:
    """This copy has a write that the peer's lacks, or that is unknown."""
    return not volumes or has_own_writes(volumes)


def never_wrote_alone(volumes: list[Volume]) -> bool:
    """A copy that has refused a resync is Outdated, and has lost the identifiers that would show its writes."""
    return not (has_diverged(volumes) or any(volume.outdated for volume in volumes))


def standing(volumes: list[Volume], is_arriving: bool = False) -> Standing:
    """`is_arriving`: the copy was primary only to receive a migration."""
    if has_diverged(volumes):
        return Standing.WROTE_ALONE
    was_primary = not is_arriving and any(volume.was_primary for volume in volumes)
    return Standing.WAS_PRIMARY if was_primary else Standing.MIRROR
