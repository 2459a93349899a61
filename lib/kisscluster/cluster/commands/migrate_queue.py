"""kc-failover's part in migrations, and the forecast for emptying this node."""

from contextlib import suppress
from typing import NamedTuple

from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.durations import about
from kisscluster.cluster.commands.kc_vm_stop import stop_duration
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migrate import TOO_BUSY, refusal
from kisscluster.cluster.decide.migration_order import BRIEF, arrivals, free_slots, in_time, is_sending, leave_time
from kisscluster.cluster.decide.migration_pace import MAX_SLOWED, is_quieter
from kisscluster.cluster.decide.migration_time import slowed_time
from kisscluster.cluster.decide.plan import DROP, FAILBACK, SEND, Action
from kisscluster.cluster.observe import migration_sizes, state_files
from kisscluster.cluster.observe.migration_queue import migrants, time_budget, without_room
from kisscluster.cluster.observe.state_files import LocalNode, facts_of_all

WAIT = 3600  # seconds: the default of --timeout for commands that wait for migrations


def schedule(
    local: LocalNode, node: NodeFacts, vms: list[Vm], facts: list[VmFacts], actions: list[Action]
) -> list[Action]:
    """Leave only those migrations in the plan that may begin now.

    A guest that is shutting down does not migrate, and a failback waits for the guest's backup.
    """
    sends = [action for action in actions if action.verb == SEND]
    in_backup = {one.vm for one in sends if one.reason == FAILBACK and local.run.has(f"backup/{one.vm}")}
    wanted = {one.vm for one in sends} - in_backup - set(local.run.names("local/stopping"))
    sending = {vm.name for vm in facts if uses_link(local, vm)}
    running = migrants(local, [vm for vm in vms if vm.name in sending])
    waiting = migrants(local, [vm for vm in vms if vm.name in wanted])
    return in_time(actions, waiting, running, free_slots(facts), time_budget(local, node))


def uses_link(local: LocalNode, vm: VmFacts) -> bool:
    """A peer that has no memory for the guest never begins to receive it."""
    is_new = (local.run.age(f"local/outgoing/{vm.name}") or 0.0) < BRIEF
    return is_sending(vm) and (is_new or bool(vm.peer.incoming))


def retries(local: LocalNode, vms: list[Vm], facts: list[VmFacts]) -> list[Action]:
    """The failbacks that were given up, and get another try."""
    out = []
    for vm, fact in zip(vms, facts, strict=True):
        if fact.me.missed == TOO_BUSY:
            before = 0.0
            with suppress(ValueError):
                before = float(local.run.read(f"planned/{vm.name}") or "")
            waited = local.run.age(f"local/missed/{vm.name}") or 0.0
            if is_quieter(before, migration_sizes.weight(local, vm).rate, waited):
                out.append(Action(DROP, vm.name, "its failback is tried again", mark="local/missed"))
    return out


def running_here(local: LocalNode, vms: list[Vm]) -> list[Vm]:
    running = set(local.run.names("local/running"))
    return [vm for vm in vms if vm.name in running]


def shutdown_allows(vms: list[Vm]) -> float:
    """Seconds for migrations when this node shuts down. `vms` run here."""
    return leave_time(max(map(stop_duration, vms), default=0.0))


def time_to_wait(call: Call, local: LocalNode, vms: list[Vm]) -> float:
    """The default of --timeout grows with the guests."""
    if call.timeout != WAIT:
        return call.timeout
    return max(WAIT, 2 * sum(guest.seconds for guest in migrants(local, running_here(local, vms))))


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
            out.append("a reboot restarts no guest")
        return out


def held_guests(local: LocalNode, vms: list[Vm]) -> dict[str, str]:
    node, facts = state_files.node_facts(local), [one for _, _, one in facts_of_all(local, vms)]
    here = [vm for vm in facts if vm.me.running and not vm.moving]
    if node.maintenance:
        return {vm.name: "maintenance is on" for vm in here}
    held = {vm.name: why for vm in here if (why := refusal(node, vm))}
    crowded = without_room(local, vms, facts, {vm.name for vm in here} - set(held))
    return held | dict.fromkeys(sorted(crowded), "the peer has no memory for it")


def forecast(local: LocalNode, vms: list[Vm]) -> Forecast:
    held = held_guests(local, vms)
    vms = running_here(local, vms)
    allowed, link = shutdown_allows(vms), migration_sizes.link(local)
    unmovable = {}
    for name in [vm.name for vm in vms if vm.name not in held]:
        if why := local.run.read(f"local/unmovable/{name}") or local.run.read(f"local/queues/{name}"):
            unmovable[name] = why
    vms = [vm for vm in vms if vm.name not in held | unmovable]
    guests = migrants(local, vms)
    too_slow = [guest.name for guest, _, fits in arrivals(guests, 0.0, allowed) if not fits]
    slowed = {vm.name: slowed_time(link, migration_sizes.weight(local, vm)) for vm in vms}
    slowed = {name: seconds for name, seconds in slowed.items() if seconds > MAX_SLOWED}
    return Forecast(sum(guest.seconds for guest in guests), allowed, too_slow, slowed, unmovable, held)
