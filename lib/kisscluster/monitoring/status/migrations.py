"""What kc-status shows of running migrations, on both nodes."""

from itertools import permutations
from typing import TYPE_CHECKING

from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import Whose
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import SILENT, NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.protocol import LEFT
from kisscluster.cluster.decide.migration.stages import UNDER_WAY
from kisscluster.cluster.observe.state_files import LocalNode

if TYPE_CHECKING:
    from kisscluster.cluster.decide.migration.pace import Progress

MAX_HANDOVER = 20.0  # seconds for which a guest may be paused between the nodes until this is reported


def _progress(local: LocalNode, node: NodeFacts, vm: VmFacts) -> "Progress | None":
    from kisscluster.cluster.decide.migration.pace import Progress  # an idle node does not need it

    if vm.me.outgoing:
        return Progress.parse(local.run.read(Run.PROGRESS / vm.name))
    return Progress.parse(local.run.read(Run.PROGRESS.peer / vm.name)) if node.alive else None


def remark(local: LocalNode, node: NodeFacts, vm: VmFacts) -> str:
    if not vm.moving:
        return ""
    sender = Whose.MINE if vm.me.outgoing else Whose.PEERS
    if local.run.read(Run.HALTED.at(sender) / vm.name) == SILENT:
        return "its migration hangs"  # the last rate is no longer true
    if vm.me.outgoing and (own := local.run.read(Run.MIGRATION / vm.name)):
        return own
    progress = _progress(local, node, vm)
    return progress.sentence if progress else UNDER_WAY


def find_slowed(local: LocalNode, node: NodeFacts, vm: VmFacts) -> list[Problem]:
    if not vm.moving:
        return []
    from kisscluster.cluster.decide.migration.pace import MAX_SLOWED

    progress = _progress(local, node, vm)
    if progress is None or progress.slowed <= MAX_SLOWED:
        return []
    return [problem("slowed:migration", vm.name, "" if vm.me.outgoing else PEER)]


def find_stuck_handovers(local: LocalNode, node: NodeFacts) -> list[Problem]:
    """Each node reads this from the files of both: the one that is stuck may run no check any more."""
    run, found = local.run, []
    sides = {Whose.MINE: ME, Whose.PEERS: PEER}
    for sender, receiver in permutations(sides) if node.alive else ():
        for name in run.names(Run.INCOMING.at(receiver)):
            report = Run.OUTGOING.at(sender) / name
            is_late = run.read(report) == LEFT and (run.age(report) or 0.0) >= MAX_HANDOVER
            if not is_late or run.has(Run.RUNNING.at(receiver) / name):
                continue
            if run.has(Run.UNFLUSHED.at(receiver) / name):
                found.append(problem("halted:unflushed", name, node=sides[receiver]))
            elif (disk := Drbd.parse(run.read(Run.DRBD.at(sender) / name))) and disk.primary:
                found.append(problem("halted:unreleased", name, node=sides[sender]))
    return found
