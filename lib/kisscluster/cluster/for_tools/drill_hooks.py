"""The core's part in a drill (drill/session.py): the names of its state files, its unit, and its guest's exception."""

from kisscluster.base.cli import Call
from kisscluster.base.state import VarState
from kisscluster.base.state_names import Run, Var
from kisscluster.base.systemd import enqueue
from kisscluster.cluster.decide.facts import DRILL_GUEST, NodeFacts, VmFacts
from kisscluster.cluster.decide.quorum import Decision, Share
from kisscluster.cluster.observe.state_files import LocalNode

UNIT = "kc-drill.service"
ASKS = "asks"  # the phase in which a node waits for its peer to join
MAX_PHASE_AGE = 60.0  # seconds; the unit of an older phase may have been killed during its clean-up


def decision_for(state: VarState, decision: Decision, node: NodeFacts, vm: VmFacts) -> Decision | None:
    """The decision by which this guest's actions are planned. None: it gets no action.

    The drill's guest stays on its node, even in standby, until that node dies. Its disk is in memory, and is gone after
    a boot. Every other guest follows the node's `decision`.
    """
    if vm.name != DRILL_GUEST or not state.has(Var.DRILL):
        return decision
    if vm.me.drbd is None:
        return None
    return decision._replace(kind=Share.HOLD) if node.alive else decision


def start_unit(call: Call, local: LocalNode) -> None:
    """Join the drill that the peer asks for, or clean up after an interrupted one."""
    age = local.run.age(Run.DRILL)
    if age is None:
        is_due = local.state.has(Var.DRILL) or f" {ASKS} " in (local.run.read(Run.DRILL.peer) or "")
    else:
        is_due = age > MAX_PHASE_AGE
    if is_due:
        enqueue(call.runner, "start", [UNIT])
