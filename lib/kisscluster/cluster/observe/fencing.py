"""Whether switching the peer off would let any guest continue."""

from kisscluster.base import clock
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.facts import BOOT_TIME, NodeFacts
from kisscluster.cluster.decide.safety_rules import waits_for_proof
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.capacity import without_memory
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, vm_facts


def fencing_helps(local: LocalNode, node: NodeFacts, has_begun: bool = False) -> bool:
    """A frozen disk counts even if its guest's configuration cannot be read.

    A node that shuts down could not run its peer's guests. So the peer may boot for as long as that shutdown waits.
    It may also if it has announced its reboot, or has a guest's newest copy, unless this node runs on battery.
    A fencing that `has_begun` keeps its own timeout.
    """
    is_awaited = (node.peer.leaving or local.run.names(Run.PEER_AHEAD)) and not node.on_battery
    shutdown_waits = node.me.leaving and (local.run.has(Run.LEAVE_DEADLINE) or is_awaited) and not has_begun
    if shutdown_waits and clock.boottime() - node.links.silence < BOOT_TIME:
        return False
    disks = kernel.read()
    homes = {name: "" for name, disk in disks.items() if disk.frozen}
    vms = known_vms(local)[0]
    too_large = without_memory(local, vms)
    homes |= {vm.name: vm.node for vm in vms if vm.name not in too_large}
    return any(waits_for_proof(node, vm_facts(local, name, home, disks, node)) for name, home in homes.items())
