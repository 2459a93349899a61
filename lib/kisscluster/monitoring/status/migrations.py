"""What kc-status shows of running migrations, on both nodes."""

from typing import TYPE_CHECKING

from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.facts import SILENT, NodeFacts, VmFacts
from kisscluster.cluster.observe.state_files import LocalNode

if TYPE_CHECKING:
    from kisscluster.cluster.decide.migration_pace import Progress


def _progress(local: LocalNode, node: NodeFacts, vm: VmFacts) -> "Progress | None":
    from kisscluster.cluster.decide.migration_pace import Progress  # an idle node does not need it

    if vm.me.outgoing:
        return Progress.parse(local.run.read(f"local/progress/{vm.name}"))
    return Progress.parse(local.run.read(f"peer/local/progress/{vm.name}")) if node.alive else None


def remark(local: LocalNode, node: NodeFacts, vm: VmFacts) -> str:
    sender = "" if vm.me.outgoing else "peer/"
    if vm.moving and local.run.read(f"{sender}local/halted/{vm.name}") == SILENT:
        return "its migration hangs"  # the last rate is no longer true
    if vm.me.outgoing and (own := local.run.read(f"migration/{vm.name}")):
        return own
    if not vm.moving:
        return ""
    progress = _progress(local, node, vm)
    return progress.sentence if progress else "is moved"


def find_slowed(local: LocalNode, node: NodeFacts, vm: VmFacts) -> list[Problem]:
    if not vm.moving:
        return []
    from kisscluster.cluster.decide.migration_pace import MAX_SLOWED

    progress = _progress(local, node, vm)
    if progress is None or progress.slowed <= MAX_SLOWED:
        return []
    return [problem("slowed:migration", vm.name, "" if vm.me.outgoing else PEER)]
