"""Check which machine has the ping address: the third vote must not die together with a node."""

from collections.abc import Collection

from kisscluster.base.config import Vm
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state import system_path
from kisscluster.base.state_names import Run
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode

MAX_SUGGESTIONS = 3  # addresses to suggest


def find_inner_ping(local: LocalNode, vms: list[Vm], own: Collection[str] = ()) -> list[Problem]:
    """The address belongs to a node, or to a guest such as a gateway. `own` holds this node's addresses."""
    config = local.config
    rows = [line.split() for line in kernel.text_of(system_path("/proc/net/arp")).splitlines()[1:]]
    # the neighbours that have answered, and their hardware addresses
    neighbours = {row[0]: row[3] for row in rows if len(row) == 6 and int(row[2], 16) & 2}
    owners = {mac: f"the guest {vm.name}" for vm in vms for mac in vm.macs_in_use}
    for network in ("production", "storage"):
        if card := local.run.read(Run.PEER_CARD / network):
            owners[card.split()[0]] = "the peer"
    owner = "this node" if config.ping in own else owners.get(neighbours.get(config.ping, ""), "")
    if not owner:
        return []
    others = [address for address, mac in neighbours.items() if mac not in owners and address != config.peer.storage]
    examples = f", such as {', '.join(sorted(others)[:MAX_SUGGESTIONS])}" if others else ""
    return [problem("vote:inside", address=config.ping, owner=owner, file=config.file, examples=examples)]
