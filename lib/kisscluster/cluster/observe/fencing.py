"""Whether switching the peer off would let any guest continue."""

from kisscluster.base import clock
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.safety_rules import waits_for_proof
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, vm_facts


def fencing_helps(local: LocalNode, node: NodeFacts) -> bool:
    """A frozen disk counts even if its guest's configuration cannot be read."""
    disks = kernel.read()
    homes = {name: "" for name, disk in disks.items() if disk.frozen}
    homes |= {vm.name: vm.node for vm in known_vms(local)[0]}
    guests = (vm_facts(local, name, home, disks, node) for name, home in homes.items())
    return any(waits_for_proof(node, vm, clock.boottime() - node.links.silence) for vm in guests)
