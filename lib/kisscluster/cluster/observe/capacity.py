"""This node's capacity and its guests' start times, as input for cluster/decide/start_order.py."""

from kisscluster.base import clock
from kisscluster.base.config import Vm
from kisscluster.base.state_names import Flags, Run
from kisscluster.cluster.decide.memory import for_starts, least
from kisscluster.cluster.decide.start_order import Capacity, Guest, memory_refusal
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, read_flag


def node_capacity(local: LocalNode) -> Capacity:
    """Allow two concurrent starts per CPU, so that it stays busy while one of them waits."""
    total = kernel.memory()
    left = for_starts(total, local.config.reserve) if total else None
    return Capacity(left, 2 * kernel.processors(), local.config.pause)


def without_memory(local: LocalNode, vms: list[Vm]) -> dict[str, str]:
    """Map each of these guests that does not fit beside the running ones to the reason."""
    running, offered = set(local.run.names(Run.RUNNING)), node_capacity(local).memory
    used = sum(least(vm.memory) for vm in vms if vm.name in running)
    reasons = {vm.name: memory_refusal(least(vm.memory), used, offered) for vm in vms if vm.name not in running}
    return {name: why for name, why in reasons.items() if why}


def all_guests(local: LocalNode, vms: list[Vm]) -> list[Guest]:
    """Return the guests that may have to run here at the same time: all without the `stopped` flag."""
    return [guest(local, vm, False) for vm in vms if not read_flag(local, Flags.STOPPED / vm.name).yes]


def guest(local: LocalNode, vm: Vm, running: bool) -> Guest:
    """An unreadable start time counts as long ago, so that it delays no other guest."""
    try:
        line = local.run.read(Run.BEGUN / vm.name)
        begun = None if line is None else clock.boottime() - float(line)
    except (OSError, ValueError):
        begun = float("inf")
    return Guest(vm.name, vm.order, vm.memory, running, begun)
