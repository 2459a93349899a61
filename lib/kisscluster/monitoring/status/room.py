"""Whether each node has the memory to run all guests alone, and how much is left."""

from contextlib import suppress
from typing import NamedTuple

from kisscluster.base.config import Config, Vm
from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Flags, Run, Var
from kisscluster.cluster.decide import memory
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.plan import Action, Verb
from kisscluster.cluster.decide.start_order import Capacity, Guest, in_turn, too_small
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.migration_sizes import numbers
from kisscluster.cluster.observe.state_files import LocalNode, read_flag
from kisscluster.monitoring.notify.alarms import names

ACCEPT = "stop a guest, give one less memory, or set accept_overcommit = yes in kisscluster.conf on both nodes"
ACCEPTED = "accepted by accept_overcommit"
INHERITED = "accepted at the upgrade"  # the role kisscluster looks for these words
SAME_MEMORY = 0.99  # another kernel, or the bitmap of larger disks, leaves a node a little less


class Size(NamedTuple):
    """A node's memory, and the disks that it mirrors, in MiB. The state file local/memory holds them."""

    total: int = 0
    disks: int = 0
    accepted: int = 0  # what it had for guests when an upgrade accepted that as too little

    @classmethod
    def parse(cls, line: str | None) -> "Size":
        words = (line or "").split()[:3]
        return cls(*map(int, words)) if len(words) >= 2 and all(map(str.isdecimal, words)) else cls()

    def __str__(self) -> str:
        return f"{self.total} {self.disks}" + (f" {self.accepted}" if self.accepted else "")


class Load(NamedTuple):
    """One node with all guests on it, in MiB."""

    need: int
    has: int
    down: tuple[str, ...]  # the guests that it would not start
    accepted: int  # as in Size


def disk_sizes(name: str) -> dict[int, int]:
    """Bytes by volume. Empty if the guest's resource is not up."""
    with suppress(OSError):
        return kernel.sizes(name)
    return {}


def _own_size(local: LocalNode, disks: int) -> Size:
    (accepted,) = numbers(local.state.read(Var.ACCEPTED_MEMORY), 1)
    return Size(kernel.memory(), disks, int(accepted))


def measure(local: LocalNode, vms: list[Vm]) -> Size:
    return _own_size(local, sum(sum(disk_sizes(vm.name).values()) for vm in vms) >> 20)


def load_of(size: Size, config: Config, vms: list[Vm], running: list[str]) -> Load:
    """The guests that are `running` on the node keep their memory. The others get the rest, by their order."""
    guests = [Guest(vm.name, vm.order, vm.memory, vm.name in running) for vm in vms]
    arrivals = [Action(Verb.TAKE, guest.name, "") for guest in guests if not guest.running]
    actions = in_turn(arrivals, guests, Capacity(memory.for_starts(size.total, config.reserve)))
    down = tuple(action.vm for action in actions if action.verb == Verb.WAIT)
    need = sum(memory.most(vm.memory, vm.cpus) for vm in vms)
    restic = any((vm.backup or config.backup).startswith("restic:") for vm in vms)
    return Load(need, memory.for_certain(size.total, config.reserve, size.disks, restic), down, size.accepted)


def wanted(local: LocalNode, vms: list[Vm]) -> list[Vm]:
    return [vm for vm in vms if not read_flag(local, Flags.STOPPED / vm.name).yes]


def loads(local: LocalNode, node: NodeFacts, vms: list[Vm]) -> dict[str, Load]:
    """For ME and PEER, if that node's memory is known. The peer reports it with its first rehearsal."""
    run = local.run
    sizes = {ME: _own_size(local, Size.parse(run.read(Run.MEMORY)).disks)}
    if not node.missing:
        sizes[PEER] = Size.parse(run.read(Run.MEMORY.peer) or run.read(Run.KEPT_MEMORY))
    running = {ME: run.names(Run.RUNNING), PEER: run.names(Run.RUNNING.peer) if node.alive else []}
    return {side: load_of(size, local.config, vms, running[side]) for side, size in sizes.items() if size.total}


def _describe(side: str, load: Load) -> Problem:
    if load.down:
        return problem("room:too_small", node=side, need=load.need, has=load.has, guests=names(load.down))
    return problem("room:tight", node=side, need=load.need, has=load.has)


def _is_inherited(local: LocalNode, load: Load, vms: list[Vm]) -> bool:
    """Has the lack not grown since an earlier upgrade recorded it?"""

    def has_grown(vm: Vm) -> bool:
        mib, cpus = numbers(local.state.read(Var.ACCEPTED_GUESTS / vm.name), 2)
        return not mib or memory.most(vm.memory, vm.cpus) > memory.most(int(mib), int(cpus))

    return 0 < load.accepted * SAME_MEMORY <= load.has and not any(map(has_grown, vms))


def find_shortage(local: LocalNode, node: NodeFacts, vms: list[Vm]) -> tuple[list[Problem], list[Problem]]:
    """The problems, and the remarks."""
    vms = wanted(local, vms)
    known = loads(local, node, vms)
    problems, remarks = [], []
    for side, load in known.items():
        if load.need <= load.has:
            continue
        lack = _describe(side, load)
        if local.config.accept_overcommit == "yes":
            remarks.append(lack._replace(advice=ACCEPTED))
        elif _is_inherited(local, load, vms):
            remarks.append(lack._replace(advice=INHERITED))
        else:
            problems.append(lack._replace(advice=ACCEPT))
    guests = [Guest(vm.name, vm.order, vm.memory) for vm in vms]
    return problems, remarks + [problem("room:too_many", reason=reason) for reason in too_small(guests, Capacity())]


def spare_memory(local: LocalNode, node: NodeFacts, vms: list[Vm]) -> dict[str, int]:
    """MiB that remain beside all guests, by the node's name. Negative if they do not fit."""
    known = loads(local, node, wanted(local, vms))
    return {local.config.names.put(side): load.has - load.need for side, load in known.items()}
