"""Accept the lack of memory that an upgrade from 0.3 or older finds. The package's postinst runs this.

Those releases raised no alarm for it. The setting accept_overcommit would not do: an older peer refuses it, and it
would also hide a larger lack.
"""

from kisscluster.base.cli import Call, Command
from kisscluster.base.config import Vm, load_vms
from kisscluster.base.exits import Exit
from kisscluster.base.state_names import Run, Var
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.status import room


def end_acceptance(call: Call, local: LocalNode, vms: list[Vm]) -> None:
    """A node that has gained enough memory must warn if it loses that again."""
    load = room.load_of(room.measure(local, vms), local.config, vms, [])
    memory = load.has
    if load.need <= memory and load.accepted < memory * room.SAME_MEMORY:
        call.remove(local.state, Var.ACCEPTED_MEMORY)


def work(call: Call) -> int:
    local = load_node(call)
    vms, _ = load_vms(local.config)  # also the stopped ones: such a pair must stop guests to empty a node
    for vm in vms:  # also if they fit here, because the peer may be smaller
        call.write(local.state, Var.ACCEPTED_GUESTS / vm.name, f"{vm.memory} {vm.cpus}")
    size = room.measure(local, vms)
    load = room.load_of(size, local.config, vms, [])
    is_short = 0 < load.has < load.need
    call.write_or_remove(local.state, Var.ACCEPTED_MEMORY, str(load.has) if is_short else "")
    if local.run.has(Run.MEMORY):  # a rehearsal has run since the package was unpacked
        call.write(local.run, Run.MEMORY, str(room.measure(local, vms)))
    if is_short:  # the upgrade role looks for this line
        print(
            f"kisscluster: overcommit accepted: all guests, running or not, need {load.need} MiB, and "
            f"{local.config.me.name} has {load.has} for them. kc-status warns once a guest is added or enlarged."
        )
    return Exit.OK


main = Command("kisscluster", "Accept the present lack of memory.", work)
