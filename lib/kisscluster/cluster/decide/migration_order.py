"""Choose which guests migrate now, which wait, and which cannot migrate in the time there is. Times are in seconds."""

from collections.abc import Iterator
from math import inf
from typing import NamedTuple

from kisscluster.base.durations import about
from kisscluster.cluster.decide.facts import GONE, NodeFacts, VmFacts
from kisscluster.cluster.decide.migrate import SENDING
from kisscluster.cluster.decide.plan import LATE, SEND, STOP, Action

MAX_MIGRATIONS = 2  # one migration uses the link while the other's QEMU starts or ends; more would only share the link
BRIEF = 10.0  # a longer migration gets the link for itself
TOLERANCE = 1.25  # a forecast may be too long by this factor
# A guest without a LAN is restarted only after PATIENCE, because the LAN may return. It migrates if that is at most
# RESTART slower.
PATIENCE, RESTART = 60.0, 120.0
# systemd forces a shutdown after SHUTDOWN. OTHER_UNITS of that is left for the node's services.
SHUTDOWN, OTHER_UNITS = 1800.0, 180.0
MIN_LEAVE, MAX_LEAVE = 300.0, 1500.0


class Migrant(NamedTuple):
    """A guest that is to migrate, and for how long it needs the link."""

    name: str
    order: int
    seconds: float


class Budget(NamedTuple):
    """The time in which migrations must end."""

    seconds: float = inf
    restart: bool = False  # a guest that does not fit is restarted on the peer now
    binding: bool = False  # a migration that does not fit is given up
    hurry: bool = False  # the guests are unreachable until they have arrived


def budget(node: NodeFacts, deadline: float, unchanged: float) -> Budget:
    """`deadline`: what a shutdown or a battery leaves. `unchanged`: for how long the links have been as they are."""
    if node.me.lan != GONE and not node.lost_alone:
        return Budget(deadline, binding=node.me.leaving)
    lanless = 0.0 if node.lost_alone else unchanged
    restart = lanless >= PATIENCE
    seconds = min(deadline, RESTART + max(0.0, PATIENCE - lanless))
    return Budget(seconds, restart, restart or node.me.leaving, hurry=True)


def leave_time(longest_stop: float) -> float:
    """What a node's shutdown leaves for migrations, if its slowest guest may need `longest_stop` afterwards."""
    return max(MIN_LEAVE, min(MAX_LEAVE, SHUTDOWN - OTHER_UNITS - longest_stop))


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
    actions: list[Action], guests: list[Migrant], running: list[Migrant], slots: int, time: Budget
) -> list[Action]:
    """Keep the SEND actions that may begin now. A guest that only just misses a deadline tries if the link is idle."""
    wanted = {action.vm: action for action in actions if action.verb == SEND}
    out = [action for action in actions if action.verb != SEND]
    queue = turns(guests, running, time)
    link_stays_idle = not running and not any(fits for _, _, fits in queue)
    if link_stays_idle and not time.hurry:
        queue = turns(guests, running, time._replace(seconds=TOLERANCE * time.seconds))
    for guest, begin, fits in queue:
        action = wanted[guest.name]
        may_share_link = max(begin, guest.seconds) <= BRIEF
        if not fits:
            why = f"{action.reason}; it would arrive only in {about(begin + guest.seconds)}"
            out.append(Action(STOP if time.restart else LATE, guest.name, why))
        elif slots > 0 and (not begin or may_share_link):
            out.append(action)
            slots -= 1
    return out
