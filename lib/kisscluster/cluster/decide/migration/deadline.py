"""The one deadline of the guests that must leave this node, and what each does until then. Times are in seconds."""

from math import inf
from typing import NamedTuple

from kisscluster.cluster.decide.facts import GONE, NodeFacts, VmFacts
from kisscluster.cluster.decide.plan import Verb
from kisscluster.cluster.decide.safety_rules import is_held_by_failed_disk

TOLERANCE = 1.25  # a forecast may be too long by this factor
# A guest without a LAN is restarted only after PATIENCE, because the LAN may return. It migrates if that is at most
# RESTART slower.
PATIENCE, RESTART = 60.0, 120.0
# systemd forces a shutdown after SHUTDOWN. OTHER_UNITS of that is left for the node's services.
SHUTDOWN, OTHER_UNITS = 1800.0, 180.0
MIN_LEAVE, MAX_LEAVE = 300.0, 1500.0
# Before the next attempt, by the number of failures. A cause that lasts a minute cannot spoil all attempts.
PAUSES = (3.0, 3.0, 60.0)
ATTEMPTS = len(PAUSES)
# A fault from before a shutdown may be its very reason. In a power cut, a silent switch stays silent.
OLD_FAULT, ON_BATTERY = 90.0, 15.0


class Clocks(NamedTuple):
    """All that limits the time. A standby does not."""

    end: float = inf  # what a shutdown or a battery leaves
    lanless: float = 0.0  # spent without a LAN while the peer had a steady one
    reset: float = inf  # until this node is due to reset itself
    reset_waits: float = 0.0  # for how long it then waits for its healthy guests


class Budget(NamedTuple):
    """The time in which migrations must end."""

    seconds: float = inf
    restart: bool = False  # the waiting is over: a guest that cannot migrate in that time is restarted on the peer
    binding: bool = False  # a migration that does not fit is given up
    hurry: bool = False  # a fault sets the time, and may yet pass
    last_try: bool = False  # the time without a LAN is used up: no migration is repeated, whatever broke it


class Attempts(NamedTuple):
    """What has been tried with one guest."""

    failures: int = 0  # of its migration, in a row and without a fault of the pair
    waited: float = inf  # since the last attempt
    pressed: bool = False  # its power button: it could shut down on the peer, and would stay off
    held: bool = False  # another program has its disk open, so the peer could not even boot it
    broke: bool = False  # its last migration failed, if only by a fault of the pair


def budget(node: NodeFacts, clocks: Clocks) -> Budget:
    """The earliest deadline counts."""
    restart = clocks.reset <= 0
    by_fault = (clocks.reset + clocks.reset_waits) / TOLERANCE
    if node.me.lan == GONE or node.lost_alone:
        restart |= node.me.lan == GONE and clocks.lanless >= PATIENCE
        by_fault = min(by_fault, RESTART + max(0.0, PATIENCE - clocks.lanless))
    shutdown_is_first = node.me.leaving and clocks.end <= by_fault
    last_try = node.me.lan == GONE and clocks.lanless >= PATIENCE + RESTART
    return Budget(min(clocks.end, by_fault), restart, restart or shutdown_is_first, by_fault < inf, last_try)


def how_to_leave(node: NodeFacts, vm: VmFacts, tried: Attempts, time: Budget, fits: bool) -> Verb:
    """The next step of a guest that must leave, and that the peer can take. `fits`: its migration would end in time.

    SEND: migrate. RETRY: migrate later. LATE: it cannot, and runs here until the deadline. STOP: restart it there.
    """
    if tried.held:
        return Verb.RETRY
    cannot_migrate = vm.me.stays or tried.failures >= ATTEMPTS or (time.last_try and tried.broke)
    if time.restart and (cannot_migrate or tried.failures or tried.pressed or not fits):
        return Verb.STOP
    if cannot_migrate:
        return Verb.STOP if node.me.asked else Verb.LATE
    only_a_disk_hangs = node.me.hung and not (node.me.asked or node.me.lan == GONE or time.restart)
    if not fits or (vm.me.snapshot and only_a_disk_hangs):
        return Verb.LATE
    return Verb.RETRY if vm.moving or tried.pressed or tried.waited < PAUSES[tried.failures] else Verb.SEND


def may_pass(node: NodeFacts, vm: VmFacts, was_dead: bool) -> bool:
    """False if only a person can remove what keeps this guest from migrating.

    `was_dead`: the peer, ever since the shutdown began. One that seems to die later may be behind a switch that boots.
    """
    is_off = node.dead and (node.proven or was_dead)
    no_peer = node.missing or is_off or node.peer.asked or node.maintenance or node.unsupported
    no_copy = vm.me.drbd is None or vm.split_brain or is_held_by_failed_disk(vm)
    return not (no_peer or no_copy or vm.down or vm.me.stays or vm.peer.unready)


def rarely_passes(node: NodeFacts, vm: VmFacts, held: bool, resync_fits: bool) -> bool:
    """A shutdown gives such a fault only OLD_FAULT. A conflict passes if the peer has yet to report an edit."""
    return bool(node.stale) or node.conflict or node.peer.unable or vm.name in node.me.hung or held or not resync_fits


def patience(has_begun: bool, on_battery: bool) -> float:
    """How long a shutdown waits for one fault, within its deadline. `has_begun`: a migration, a resync or a boot."""
    if on_battery:
        return ON_BATTERY
    return inf if has_begun else OLD_FAULT


def leave_time(longest_stop: float) -> float:
    """What a node's shutdown leaves for migrations, if its slowest guest may need `longest_stop` afterwards."""
    return max(MIN_LEAVE, min(MAX_LEAVE, SHUTDOWN - OTHER_UNITS - longest_stop))
