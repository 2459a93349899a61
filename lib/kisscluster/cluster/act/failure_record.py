"""Keep and end the record of a node that keeps failing (cluster/decide/failing.py)."""

from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.state import as_value
from kisscluster.base.state_names import Flags, Run, Var
from kisscluster.base.state_types import Whose
from kisscluster.cluster.act.flags import set_flag
from kisscluster.cluster.decide.facts import DRILL_GUEST, NodeFacts
from kisscluster.cluster.decide.failing import Death, counted
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode, failure_flags, hung_disks, read_flag, read_own_flag


def has_failed(local: LocalNode, node: NodeFacts) -> bool:
    """The peer fell silent while its disk hung, or its guests had to boot here."""
    if node.stale or not (node.dead or node.silent_machine):
        return False
    taken = set(local.run.names(Run.RUNNING.peer)) & set(local.run.names(Run.RUNNING)) - {DRILL_GUEST}
    return bool(node.peer.hung or (taken and not node.peer.leaving))


def record_failures(call: Call, local: LocalNode, node: NodeFacts) -> None:
    """Count the peer's failure, and store the newest record of each node. The caller holds lock/_quorum."""
    mine, peers = failure_flags(local)
    flags = {name: read_flag(local, name) for name in (mine, peers)}
    if has_failed(local, node):
        standby, disks = read_own_flag(local, Flags.STANDBY).counter, hung_disks(local.run, Whose.PEERS)
        flags[peers] = counted(flags[peers], Death(int(clock.wall()), state_files.peer_start(local), standby, disks))
    for name, flag in flags.items():
        if flag.counter:
            with suppress(OSError):  # a full disk has its own alarm, and must not hold up the decision
                call.write(local.run, Run.LOCAL / name, as_value(str(flag)))
                call.write(local.state, Var.WORDS / name, as_value(str(flag)))


def forget_failures(call: Call, local: LocalNode) -> None:
    """End this node's record."""
    mine, _ = failure_flags(local)
    if read_flag(local, mine).yes:
        call.note_typed()
        set_flag(call, local, mine, False)
