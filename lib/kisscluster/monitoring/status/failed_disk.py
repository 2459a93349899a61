"""Why a guest still runs on the node whose disk has failed."""

from kisscluster.base.config import Vm
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide import memory
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.quorum import link_faults, unfit
from kisscluster.cluster.observe.state_files import LocalNode, facts_of_all


def remark(local: LocalNode, node: NodeFacts, vm: VmFacts, is_too_large: bool) -> str:
    """Empty for all other guests, and beside a peer that is silent or too old."""
    drbd, me, peer = vm.me.drbd, local.config.me.name, local.config.peer.name
    if drbd is None or node.unsupported or not node.alive:
        return ""
    if vm.peer.running and drbd.serves_peer:
        return f"uses the copy on {me}; kc-status on {peer} shows whether it migrates"
    if not (vm.me.running and drbd.connected and (drbd.disk, drbd.peer_disk) == ("Diskless", "UpToDate")):
        return ""
    why = _obstacle(local, node, vm, is_too_large)
    return f"uses the copy on {peer}, and " + (f"stays here: {why}" if why else "is about to migrate there")


def _obstacle(local: LocalNode, node: NodeFacts, vm: VmFacts, is_too_large: bool) -> str:
    """First what would also keep a migration by hand from working."""
    peer = local.config.peer.name
    by_hand = f"to move it: kc-migrate {vm.name} --to {peer}"
    obstacles = (
        (node.maintenance, "maintenance is on"),
        (node.peer.asked, f"{peer} {unfit(node.peer)}"),
        (not node.peer.fit or vm.peer.unready or (vm.peer.offline and not vm.me.offline), f"{peer} cannot run it now"),
        (node.conflict, "the configuration files of the nodes differ"),
        (is_too_large and not vm.me.outgoing, f"{peer} has no memory for it"),
        (vm.me.stays, f"it cannot migrate live; to move it: kc-vm-stop {vm.name} && kc-vm-start {vm.name}"),
        (node.me.unfit, ""),  # it must leave anyway
        (vm.me.snapshot, f"a migration would end its snapshot; to move it: kc-snapshot --delete {vm.name}"),
        (not node.live_failback, f"failback is {local.config.failback}; {by_hand}"),
        (vm.me.missed, f"its migration was given up: {vm.me.missed}; {by_hand}"),
        (link_faults(node), f"the pair has another fault; {by_hand}"),
        (local.run.has(Run.BACKUP / vm.name), "its backup is running"),
    )
    return next((text for applies, text in obstacles if applies), "")


def too_large_for_peer(local: LocalNode, vms: list[Vm], disks: dict[str, Drbd]) -> set[str]:
    """Empty unless a disk of this node has failed."""
    if all(disk.disk != "Diskless" for disk in disks.values()):
        return set()
    from kisscluster.cluster.observe.migration_queue import room_on_peer  # a healthy node never needs it

    room = room_on_peer(local, vms, [facts for _, _, facts in facts_of_all(local, vms)])
    return {vm.name for vm in vms if memory.least(vm.memory) > room}
