"""Decide what a node does about a power cut. See docs/power.md."""

from enum import StrEnum
from typing import NamedTuple

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.protocol import refusal

MAINS, BATTERY, LOW, UNKNOWN = STATES = ("mains", "battery", "low", "unknown")
PRIMARY, SECONDARY = "primary", "secondary"  # as in upsmon.conf(5): the primary has the UPS's cable
FAULTS = ("worn", "weak", "alarm", "overload", "off", "discharging")  # of the UPS: see ups_status.faults
OFF_DELAY = 20.0  # seconds from the command until a UPS cuts its outlets, if it reports none: NUT's default
MARGIN = 10.0  # seconds added to that delay
UNKNOWN_LIMIT = 300.0  # seconds after which a UPS that cannot be read no longer keeps guests or the peer off
UPSMON_LIMIT = 20.0  # seconds in which a working upsmon reacts to a low battery: POLLFREQ and HOSTSYNC
DEADTIME = 15.0  # seconds after which upsmon gives up a UPS that was on battery, at the latest
NODE_STOP = 30.0  # seconds from the end of the last guest to that of the node
BLIND_MIGRATIONS = 300.0  # seconds for migrations on a battery of unknown runtime
QUICK_MIGRATIONS = 30.0  # seconds; a migration that short is no slower than a shutdown
PEER_DELAY = 15.0  # seconds until the peer has reported a cut that hits both nodes: kc-power.timer, and a margin


class Reaction(StrEnum):
    NOTHING = "nothing"
    STANDBY = "standby"
    RESUME = "resume"
    POWER_OFF = "poweroff"
    SHUT_DOWN = "shutdown"
    WAKE = "wake"
    FORCE = "force"


class Report(NamedTuple):
    """The state file local/ups, which the heartbeat carries to the peer. Empty for a node without a UPS."""

    state: str = ""
    role: str = ""
    since: float = 0.0  # that node's CLOCK_BOOTTIME when the state began
    wakes: bool = False  # it will switch its peer on again, even after a reboot
    room: bool = False  # it has memory for all guests; checked only during a cut
    before: str = ""  # while the state is unknown: the last one that was known, if any
    faults: tuple[str, ...] = ()

    @classmethod
    def parse(cls, line: str | None) -> "Report":
        try:
            state, role, since, *more = (line or "").split()
            before = next((one for one in STATES if f"was-{one}" in more), "")
            faults = tuple(one for one in FAULTS if one in more)
            return cls(STATES[STATES.index(state)], role, float(since), "wakes" in more, "room" in more, before, faults)
        except ValueError:
            return cls()

    def __str__(self) -> str:
        marks = {"wakes": self.wakes, "room": self.room, f"was-{self.before}": bool(self.before)}
        more = [word for word, present in marks.items() if present]
        return " ".join([self.state, self.role, f"{self.since:.1f}", *more, *self.faults])

    def updated(self, state: str, role: str, now: float) -> "Report":
        if state == self.state:
            return self._replace(role=role)
        return Report(state, role, now, before=self.state if state == UNKNOWN else "")

    @property
    def cut(self) -> bool:
        return self.state in (BATTERY, LOW)

    @property
    def lost_on_battery(self) -> bool:
        return self.before in (BATTERY, LOW)


class Facts(NamedTuple):
    me: Report
    peer: Report  # empty unless the peer is alive
    node: NodeFacts
    vms: list[VmFacts]  # read only during a cut
    lasted: float  # seconds in this state
    off_delay: float  # of the UPS
    delay: float  # battery_delay
    second: bool  # the second node in kisscluster.conf
    our_standby: bool  # kc-power has set it, and no administrator
    refusal: str = ""  # one that `vms` does not show
    words: frozenset[str] = frozenset()  # of ups.status, which is all that upsmon reads
    too_slow: bool = False  # the battery would not outlast the migrations of all guests


class Step(NamedTuple):
    action: Reaction
    reason: str


def is_back(state: str, lasted: float, off_delay: float) -> bool:
    """The power is back, and a UPS that has the command to cut its outlets has had the time to do so."""
    if state == MAINS:
        return lasted >= off_delay + MARGIN
    return state == UNKNOWN and lasted >= UNKNOWN_LIMIT


def may_start(state: str, lasted: float, since_cut: float, off_delay: float) -> bool:
    """A UPS that often fails to answer never stays in one state for long, and must not keep the guests off for ever."""
    cut_is_long_past = state == MAINS and since_cut >= UNKNOWN_LIMIT + off_delay
    return is_back(state, lasted, off_delay) or cut_is_long_past


def owes_wake(before: bool, me: Report, peer: Report, node: NodeFacts) -> bool:
    """A peer that was on during a cut must be on after it. One that was off before stays off."""
    if node.stale or not node.alive:
        return before
    peer_goes_off = before and node.peer.leaving
    return me.cut or peer.cut or peer_goes_off


def migration_time(runtime: float, longest_stop: float) -> float:
    """Seconds that a battery leaves for migrations. `runtime` is 0 if the UPS reports none."""
    if not runtime:
        return BLIND_MIGRATIONS
    return max(runtime - longest_stop - NODE_STOP, min(runtime / 2, QUICK_MIGRATIONS))


def must_wait(me: Report, peer: Report, peer_stops_guests: bool) -> bool:
    """True if a node at the battery's end must stay on for a peer on the same UPS.

    The primary goes last, because it makes the UPS cut the outlets. The secondary mirrors the peer's last writes.
    """
    if me.role == PRIMARY:
        return peer.role == SECONDARY
    return peer_stops_guests


def decide(facts: Facts) -> Step:
    me, node = facts.me, facts.node
    if me.state == LOW:
        return _at_low_battery(facts)
    if me.lost_on_battery and not facts.words:
        late = facts.lasted >= DEADTIME + UPSMON_LIMIT
        if late:
            return Step(Reaction.SHUT_DOWN, "it was on battery, and upsmon has not reacted")
        return Step(Reaction.NOTHING, "")
    if node.stale or node.me.leaving:
        return Step(Reaction.NOTHING, "")
    if me.state == BATTERY:
        return _on_battery(facts)
    if facts.our_standby:
        return Step(Reaction.RESUME, "this node is not on battery any more")
    may_wake = me.wakes and not node.maintenance
    if may_wake and not node.alive and is_back(me.state, facts.lasted, facts.off_delay):
        return Step(Reaction.WAKE, "the power is back, and the peer is silent")
    return Step(Reaction.NOTHING, "")


def _at_low_battery(facts: Facts) -> Step:
    if facts.lasted >= UPSMON_LIMIT:
        return Step(Reaction.SHUT_DOWN, "upsmon has not reacted")
    # Only a shutdown through the primary's upsmon reaches other machines, and makes the UPS cut its outlets
    upsmon_sees_no_need = "OB" in facts.words and not facts.words & {"LB", "FSD"}
    if facts.me.role == PRIMARY and upsmon_sees_no_need:
        return Step(Reaction.FORCE, "less is left than battery.runtime.low or battery.charge.low")
    return Step(Reaction.NOTHING, "")


def _on_battery(facts: Facts) -> Step:
    node = facts.node
    peer_may_follow = facts.peer.state == MAINS and facts.lasted < PEER_DELAY
    if facts.lasted < facts.delay or peer_may_follow:
        return Step(Reaction.NOTHING, "")
    if why := _no_gain(facts):
        return Step(Reaction.RESUME if facts.our_standby else Reaction.NOTHING, why)
    if node.maintenance:
        return Step(Reaction.NOTHING, "maintenance is on")
    if why := _standby_refusal(facts):  # in standby, this node could not take over after a second fault
        return Step(Reaction.RESUME if facts.our_standby else Reaction.NOTHING, why)
    if not node.me.standby:
        return Step(Reaction.STANDBY, f"battery_delay ({facts.delay:g} s) has passed")
    # With a UPS of its own it stays on: that keeps the second copies, and costs the peer's battery nothing
    if _saves_battery(facts) and all(map(_has_left, facts.vms)):
        return Step(Reaction.POWER_OFF, "all guests have left, and the peer needs the battery")
    return Step(Reaction.NOTHING, "")


def _saves_battery(facts: Facts) -> bool:
    """True if this is the node to switch off. If a third machine has the UPS's cable, the second node is."""
    me, peer = facts.me, facts.peer
    both_on_one_battery = me.role == SECONDARY and peer.state == BATTERY
    return both_on_one_battery and (peer.role == PRIMARY or facts.second)


def _no_gain(facts: Facts) -> str:
    """Why the guests would not run longer on the peer, or ""."""
    if not facts.peer.state:
        return "the peer reports no UPS" if facts.node.alive else facts.node.why_unheard
    if _saves_battery(facts):
        return "" if facts.peer.wakes else "the peer has not confirmed that it can switch this node on: see power_on"
    return "" if facts.peer.state == MAINS else "the peer has no mains power either"


def _standby_refusal(facts: Facts) -> str:
    """Why not every guest can run on the peer without a restart, or ""."""
    node = facts.node
    if not node.peer.fit:
        return "the peer cannot run guests now"
    if not facts.peer.room:
        return "the peer has not confirmed that it has memory for all guests"
    if facts.too_slow and _saves_battery(facts):  # this node would not get empty, and so would save nothing
        return "the battery would not outlast the migrations"
    for vm in facts.vms:
        if not vm.me.same or vm.unfinished:
            return f"{vm.name}: its disks are not the same on both nodes"
        if vm.me.snapshot:  # also of a stopped guest: switching off would end it
            return f"{vm.name}: it has a snapshot"
        if vm.me.running and not vm.moving:
            why = "it cannot be live-migrated" if vm.me.stays else refusal(node, vm)
            if why:
                return f"{vm.name}: {why}"
    return facts.refusal


def _has_left(vm: VmFacts) -> bool:
    elsewhere = vm.peer.running or vm.down or vm.peer.off or vm.peer.failed
    return elsewhere and not (vm.me.running or vm.primary or vm.moving)
