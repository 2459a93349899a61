"""Choose which guests migrate now, which wait, and which cannot migrate in the time there is. Times are in seconds."""

from collections.abc import Iterator
from typing import NamedTuple

from kisscluster.cluster.decide.facts import VmFacts
from kisscluster.cluster.decide.migration.deadline import TOLERANCE, Budget
from kisscluster.cluster.decide.migration.protocol import SENDING

MAX_MIGRATIONS = 2  # one migration uses the link while the other's QEMU starts or ends; more would only share the link
BRIEF = 10.0  # a longer migration gets the link for itself


class Migrant(NamedTuple):
    """A guest that is to migrate, and for how long it needs the link."""

    name: str
    order: int
    seconds: float


def arrivals(guests: list[Migrant], begin: float, limit: float) -> Iterator[tuple[Migrant, float, bool]]:
    """Each guest in turn, when it would begin, and whether it would end within `limit`.

    Important guests go first. Among equals the quickest does, so that most of them fit.
    """
    for guest in sorted(guests, key=lambda guest: (guest.order, max(guest.seconds, BRIEF))):
        fits = begin + guest.seconds <= limit
        yield guest, begin, fits
        if fits:
            begin += guest.seconds


def is_sending(vm: VmFacts) -> bool:
    """A migration whose QEMU does not answer keeps no other guest waiting."""
    return vm.me.outgoing == SENDING and not vm.me.missed


def free_slots(vms: list[VmFacts]) -> int:
    return MAX_MIGRATIONS - sum(is_sending(vm) or vm.peer.outgoing == SENDING for vm in vms)


def turns(guests: list[Migrant], running: list[Migrant], time: Budget) -> list[tuple[Migrant, float, bool]]:
    """As arrivals(), after the `running` migrations. In a hurry, much quicker guests do not wait for the longest."""
    busy = sum(guest.seconds for guest in running)
    if not (time.hurry and running):
        return list(arrivals(guests, busy, time.seconds))
    longest = max(running, key=lambda guest: guest.seconds)
    quick = [guest for guest in guests if 2 * guest.seconds < longest.seconds and guest.order <= longest.order]
    first = list(arrivals(quick, busy - longest.seconds, time.seconds))
    busy += sum(guest.seconds for guest, _, fits in first if fits)
    return [*first, *arrivals([guest for guest in guests if guest not in quick], busy, time.seconds)]


def in_time(
    guests: list[Migrant], running: list[Migrant], slots: int, time: Budget
) -> tuple[list[str], dict[str, float]]:
    """The guests that begin now, and when those that do not fit would arrive.

    A guest that only just misses a deadline tries if the link is idle.
    """
    now, late = list[str](), dict[str, float]()
    queue = turns(guests, running, time)
    link_stays_idle = not running and not any(fits for _, _, fits in queue)
    if link_stays_idle and not time.hurry:
        queue = turns(guests, running, time._replace(seconds=TOLERANCE * time.seconds))
    for guest, begin, fits in queue:
        may_share_link = max(begin, guest.seconds) <= BRIEF
        if not fits:
            late[guest.name] = begin + guest.seconds
        elif len(now) < slots and (not begin or may_share_link):
            now.append(guest.name)
    return now, late
