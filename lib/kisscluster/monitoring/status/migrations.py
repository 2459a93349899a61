"""What kc-status shows of running migrations, on both nodes."""

from typing import TYPE_CHECKING

from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import Whose
from kisscluster.cluster.decide.facts import SILENT, NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.stages import UNDER_WAY
from kisscluster.cluster.observe.state_files import LocalNode

if TYPE_CHECKING:
    from kisscluster.cluster.decide.migration.pace import Progress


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
