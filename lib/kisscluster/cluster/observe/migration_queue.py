"""The guests that are to migrate and the time there is, as input for cluster/decide/migration/order.py."""

from contextlib import suppress
from math import inf

from kisscluster.base import clock
from kisscluster.base.config import HUNG_AFTER, Vm
from kisscluster.base.state import RunState
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide import memory
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.deadline import Budget, Clocks, budget
from kisscluster.cluster.decide.migration.duration import duration
from kisscluster.cluster.decide.migration.lan_clock import LanClock
from kisscluster.cluster.decide.migration.order import Migrant
from kisscluster.cluster.decide.migration.pace import Progress
from kisscluster.cluster.observe import migration_sizes
from kisscluster.cluster.observe.state_files import DEADLINE_AGE, LocalNode


def until_deadline(run: RunState, leaving: bool) -> float:
    """The seconds that a shutdown or a battery leaves for migrations."""
    left = inf
    for name in run.names(Run.DEADLINES):
        file = Run.DEADLINES / name
        if leaving or (run.age(file) or 0.0) < DEADLINE_AGE:
            with suppress(ValueError):
                left = min(left, float(run.read(file) or "") - clock.boottime())
    return left


def time_budget(local: LocalNode, node: NodeFacts) -> Budget:
    left = until_deadline(local.run, node.me.leaving)
    lanless = lan_clock(local).seconds(clock.boottime())
    return budget(node, Clocks(left, lanless, until_reset(local, node), local.config.hang_timeout))


def lan_clock(local: LocalNode) -> LanClock:
    return LanClock(*migration_sizes.numbers(local.run.read(Run.LANLESS), 2))


def until_reset(local: LocalNode, node: NodeFacts) -> float:
    """Seconds until a disk that is in use has hung for hang_timeout. A reset that stays refused sets no limit."""
    in_use = [name for name in node.me.hung if local.run.has(Run.RUNNING / name) or local.run.has(Run.INCOMING / name)]
    ages = [local.run.age(Run.HUNG / name) or 0.0 for name in in_use]
    if not ages or not local.config.hang_timeout:
        return inf
    left = local.config.hang_timeout - HUNG_AFTER - max(ages)
    if local.run.read(Run.NO_RESET) != "":
        return left if left > 0 else inf
    return max(left, -(local.run.age(Run.NO_RESET) or 0.0))


def migrants(local: LocalNode, vms: list[Vm]) -> list[Migrant]:
    """For a guest whose migration has begun, only the rest counts."""
    link, out = migration_sizes.link(local), []
    for vm in vms:
        progress = Progress.parse(local.run.read(Run.PROGRESS / vm.name))
        if progress and progress.seconds:
            out.append(Migrant(vm.name, vm.order, progress.seconds))
        else:
            out.append(Migrant(vm.name, vm.order, duration(link, migration_sizes.weight(local, vm))))
    return out


def room_on_peer(local: LocalNode, vms: list[Vm], facts: list[VmFacts]) -> float:
    """MiB for further guests. The peer's memory is unknown until its first rehearsal."""
    total = migration_sizes.numbers(local.run.read(Run.MEMORY.peer), 1)[0]
    if not total:
        return float("inf")
    down = {vm.name for vm in facts if vm.down or vm.peer.off or vm.peer.failed}
    there = {vm.name for vm in facts} - _still_here(facts) - down
    used = sum(memory.least(vm.memory) for vm in vms if vm.name in there)
    return memory.for_starts(int(total), local.config.reserve) - used


def _still_here(facts: list[VmFacts]) -> set[str]:
    return {vm.name for vm in facts if vm.me.running and not vm.me.outgoing}


def without_room(local: LocalNode, vms: list[Vm], facts: list[VmFacts], leaving: set[str]) -> set[str]:
    """The `leaving` guests for which the peer has no memory, by their order. One that is being stopped needs none."""
    left = room_on_peer(local, vms, facts)
    waiting = leaving & _still_here([vm for vm in facts if not vm.down])
    out = set()
    for vm in [vm for vm in vms if vm.name in waiting]:
        if memory.least(vm.memory) > left:
            out.add(vm.name)
        else:
            left -= memory.least(vm.memory)
    return out
