"""End the acceptance of a lack of memory that an earlier upgrade from 0.3 or older has stored."""

from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.state_names import Var
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.status import room


def end_acceptance(call: Call, local: LocalNode, vms: list[Vm]) -> None:
    """A node that has gained enough memory must warn if it loses that again."""
    load = room.load_of(room.measure(local, vms), local.config, vms, [])
    memory = load.has
    if load.need <= memory and load.accepted < memory * room.SAME_MEMORY:
        call.remove(local.state, Var.ACCEPTED_MEMORY)
