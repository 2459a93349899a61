"""kc-failover's part in migrations, and the forecast for emptying this node."""

from contextlib import suppress
from math import inf
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.durations import about
from kisscluster.base.state_names import Run
from kisscluster.cluster.act.stopping import stop_duration
from kisscluster.cluster.decide.facts import SILENT, NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.deadline import PATIENCE, Attempts, how_to_leave, leave_time
from kisscluster.cluster.decide.migration.duration import slowed_time
from kisscluster.cluster.decide.migration.order import arrivals, free_slots, in_time, is_sending
from kisscluster.cluster.decide.migration.pace import MAX_SLOWED, is_quieter
from kisscluster.cluster.decide.migration.protocol import refusal
from kisscluster.cluster.decide.migration.reasons import Cause, was_too_busy, why_missed
from kisscluster.cluster.decide.plan import Action, Verb
from kisscluster.cluster.decide.quorum import Share
from kisscluster.cluster.observe import disk_holders, migration_sizes, state_files
from kisscluster.cluster.observe.migration_queue import lan_clock, migrants, time_budget, without_room
from kisscluster.cluster.observe.state_files import LocalNode, facts_of_all

DEFAULT_TIMEOUT = 3600  # seconds: the default of --timeout for commands that wait for migrations
NO_MEMORY = "the peer has no memory for it"


def schedule(
    local: LocalNode, node: NodeFacts, vms: list[Vm], facts: list[VmFacts], actions: list[Action]
) -> list[Action]:
    """Choose the step of each guest that must leave, and keep only those migrations that may begin now."""
    moves = {action.vm: action for action in actions if action.verb in (Verb.LEAVE, Verb.SEND)}
    known, time = {vm.name: vm for vm in facts}, time_budget(local, node)
    tried = {vm.name: attempts(local, vm, known[vm.name]) for vm in vms if vm.name in moves}

    def step(name: str, fits: bool) -> Verb | None:
        if local.run.has(Run.STOPPING / name):
            return None
        if moves[name].verb == Verb.LEAVE:
            return how_to_leave(node, known[name], tried[name], time, fits)
        failback_waits = local.run.has(Run.BACKUP / name) or tried[name].pressed
        return None if failback_waits else Verb.SEND if fits else Verb.LATE

    stuck = {name for name in known if is_stuck(local, node, name)}
    running = migrants(local, [vm for vm in vms if vm.name not in stuck and is_sending(known[vm.name])])
    waiting = migrants(local, [vm for vm in vms if vm.name in moves and step(vm.name, True) == Verb.SEND])
    now, late = in_time(waiting, running, free_slots([vm for vm in facts if vm.name not in stuck]), time)
    out = [action for action in actions if action.verb not in (Verb.LEAVE, Verb.SEND)]
    out += [moves[name]._replace(verb=Verb.SEND) for name in now]
    for name, action in moves.items():
        verb, why = step(name, name not in late), action.reason
        if name in late:
            why += f"; it would arrive only in {about(late[name])}"
        elif known[name].me.missed:
            why += f"; live migration failed: {known[name].me.missed}"
        # A shutdown is never taken back, and a QEMU that does not answer occupies kc-migrate@VM
        is_revocable = verb == Verb.STOP and not node.me.leaving and not known[name].moving
        if verb and verb != Verb.SEND:
            out.append(Action(verb, name, why, mark=Run.RESTART if is_revocable else None))
    return out


def failures(local: LocalNode, name: str) -> int:
    return int(migration_sizes.numbers(local.run.read(Run.FAILURES / name), 1)[0])


def seconds_pressed(local: LocalNode, vm: Vm) -> float:
    """For how long the guest has been asked to shut down. 0 once it has had the time to obey the last request."""
    file = Run.PRESSED / vm.name
    is_recent = (local.run.age(file) or 0.0) < max(vm.stop_timeout, PATIENCE)
    return migration_sizes.numbers(local.run.read(file), 1)[0] if is_recent else 0.0


def attempts(local: LocalNode, vm: Vm, facts: VmFacts) -> Attempts:
    """Failures count only while local/missed holds their reason, and never those of a failback."""
    pressed = seconds_pressed(local, vm) > 0
    broke = not facts.moving and (local.run.read(Run.MIGRATION / vm.name) or "").startswith("failed")
    missed = why_missed(facts.me)
    if not missed or (facts.me.tried != Share.NONE and not facts.moving):
        return Attempts(pressed=pressed, broke=broke)
    held = missed.cause is Cause.HELD and bool(disk_holders.refusal(vm.name))
    waited = local.run.age(Run.MISSED / vm.name) or inf  # 0: the clock was set back
    return Attempts(failures(local, vm.name), waited, pressed, held, broke)


def run_lan_clock(call: Call, local: LocalNode, node: NodeFacts) -> None:
    with suppress(OSError):
        call.write_or_remove(local.run, Run.LANLESS, str(lan_clock(local).after(node, clock.boottime())))


def is_stuck(local: LocalNode, node: NodeFacts, name: str) -> bool:
    """A migration whose disk or QEMU hangs must not use up the time of the other guests."""
    return name in node.me.hung or local.run.read(Run.HALTED / name) == SILENT


def retries(local: LocalNode, vms: list[Vm], facts: list[VmFacts]) -> list[Action]:
    """The failbacks that get another try: the guest is quieter, or only a passing fault was in the way."""
    out = []
    for vm, fact in zip(vms, facts, strict=True):
        if fact.me.tried != Share.HOME or fact.moving:
            continue
        waited = local.run.age(Run.MISSED / vm.name) or 0.0
        if was_too_busy(fact.me):
            before = migration_sizes.numbers(local.run.read(Run.PLANNED / vm.name), 1)[0]
            again = is_quieter(before, migration_sizes.weight(local, vm).rate, waited)
        else:
            was_disturbed = local.run.read(Run.FAILURES / vm.name) == "0"
            again = was_disturbed and waited >= local.config.failback_after and not disk_holders.refusal(vm.name)
        if again:
            out.append(Action(Verb.DROP, vm.name, "its failback is tried again", mark=Run.MISSED))
    return out


def running_here(local: LocalNode, vms: list[Vm]) -> list[Vm]:
    running = set(local.run.names(Run.RUNNING))
    return [vm for vm in vms if vm.name in running]


def shutdown_allows(vms: list[Vm]) -> float:
    """Seconds for migrations when this node shuts down. `vms` run here."""
    return leave_time(max(map(stop_duration, vms), default=0.0))


def time_to_wait(call: Call, local: LocalNode, vms: list[Vm]) -> float:
    """The default of --timeout grows with the guests."""
    if call.timeout != DEFAULT_TIMEOUT:
        return call.timeout
    return max(DEFAULT_TIMEOUT, 2 * sum(guest.seconds for guest in migrants(local, running_here(local, vms))))


class Forecast(NamedTuple):
    """What emptying this node would take."""

    seconds: float  # for all guests that can migrate
    allowed: float  # by a reboot
    too_slow: list[str]  # the guests that a reboot would restart for lack of time
    slowed: dict[str, float]  # busy guests, and for how long they would be throttled
    unmovable: dict[str, str]  # guests that can only be restarted on the peer, and why
    held: dict[str, str]  # guests that cannot leave at all now, and why

    @property
    def restarted(self) -> list[str]:
        return [*self.too_slow, *self.unmovable, *self.held]

    @property
    def sentences(self) -> list[str]:
        out = [f"emptying this node takes about {about(self.seconds)}"] if self.seconds else []
        for name, seconds in self.slowed.items():
            out.append(f"{name} is busy: its migration slows it by half or more for about {about(seconds)}")
        for name, why in self.unmovable.items():
            out.append(f"{name} cannot be live-migrated, and is restarted on the other node: {why}")
        for name, why in self.held.items():
            out.append(f"{name} stays here for now: {why}; a reboot would shut it down")
        if self.too_slow:
            reboot = f"a reboot leaves only {about(self.allowed)}, and would restart {', '.join(self.too_slow)}"
            out.append(f"{reboot}; to avoid that: kc-standby on --wait && reboot")
        if self.seconds and not self.restarted:
            out.append("a reboot would migrate all guests live")
        return out


def held_guests(local: LocalNode, vms: list[Vm]) -> dict[str, str]:
    node, facts = state_files.node_facts(local), [one for _, _, one in facts_of_all(local, vms)]
    here = [vm for vm in facts if vm.me.running and not (vm.moving and node.alive)]
    if node.maintenance:
        return {vm.name: "maintenance is on" for vm in here}
    held = {vm.name: why for vm in here if (why := refusal(node, vm))}
    held |= {vm.name: "its migration hangs" for vm in facts if vm.me.outgoing and is_stuck(local, node, vm.name)}
    crowded = without_room(local, vms, facts, {vm.name for vm in here} - set(held))
    return held | dict.fromkeys(sorted(crowded), NO_MEMORY)


def forecast(local: LocalNode, vms: list[Vm]) -> Forecast:
    held = held_guests(local, vms)
    vms = running_here(local, vms)
    allowed, link = shutdown_allows(vms), migration_sizes.link(local)
    unmovable = {}
    for name in [vm.name for vm in vms if vm.name not in held]:
        if why := local.run.read(Run.UNMOVABLE / name) or local.run.read(Run.QUEUES / name):
            unmovable[name] = why
    vms = [vm for vm in vms if vm.name not in held | unmovable]
    guests = migrants(local, vms)
    too_slow = [guest.name for guest, _, fits in arrivals(guests, 0.0, allowed) if not fits]
    slowed = {vm.name: slowed_time(link, migration_sizes.weight(local, vm)) for vm in vms}
    slowed = {name: seconds for name, seconds in slowed.items() if seconds > MAX_SLOWED}
    return Forecast(sum(guest.seconds for guest in guests), allowed, too_slow, slowed, unmovable, held)
