"""Check whether libvirt's guests on this node conflict with those of the pair."""

from collections.abc import Iterator
from typing import NamedTuple

from kisscluster.base.finding import Finding, finding
from kisscluster.cluster.decide.memory import most


class LibvirtGuest(NamedTuple):
    """A libvirt guest. `memory` is in MiB, and 0 unless it runs."""

    name: str
    disks: frozenset[str]
    memory: int = 0


def conflicts(others: list[LibvirtGuest], disks: dict[str, str], spare: int | None) -> Iterator[Finding]:
    """`disks` maps real device paths to the pair's guests. `spare`: the MiB that remain beside all of them."""
    for other in others:
        for vm in sorted({disks[disk] for disk in other.disks & set(disks)}):
            yield finding("setup:libvirt_disk", other.name, guest=vm)
    taken = sum(other.memory for other in others)
    if spare is not None and 0 <= spare < sum(most(other.memory, 1) for other in others if other.memory):
        yield finding("setup:libvirt_memory", mib=taken)
