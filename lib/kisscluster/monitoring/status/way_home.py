"""Why a guest runs away from its home node, and when it returns."""

from kisscluster.base import clock
from kisscluster.base.config import Vm
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.reasons import was_too_busy
from kisscluster.cluster.decide.quorum import link_faults
from kisscluster.cluster.observe.state_files import LocalNode, peer_steady_for


def failback_refusal(local: LocalNode, node: NodeFacts, conf: Vm, vm: VmFacts) -> str:
    """What must happen before the guest can move to its home node, even by hand, or ""."""
    home = node.me if vm.at_home else node.peer
    home_copy, running_copy = (vm.me, vm.peer) if vm.at_home else (vm.peer, vm.me)
    if not node.alive:
        return f"when {local.config.peer.name} is back" + (", after kc-standby off there" if home.failing else "")
    if home.standby:
        return f"after kc-standby off on {conf.node}"
    if not home.fit or home_copy.unready:
        return f"once {conf.node} can start it"
    if home_copy.offline and not running_copy.offline:
        return f"once its network works on {conf.node}"
    if node.unsupported:
        return f"once {local.config.peer.name} is upgraded"
    if node.conflict:
        return "once both nodes have the same configuration"
    if node.maintenance and running_copy.stays:  # the home node would not start it after a stop
        return "after kc-maintenance off"
    return "" if vm.me.same else "once its copies are the same"


def failback_time(local: LocalNode, node: NodeFacts, conf: Vm, is_busy: bool) -> str:
    """When a guest without an obstacle goes home by itself."""
    wait = local.config.failback_after
    if (node.me if conf.node == local.config.me.name else node.peer).failing:
        return f"after kc-standby off on {conf.node}"
    if node.maintenance:
        return "after kc-maintenance off"
    if link_faults(node):
        return "once the pair is healthy"
    if is_busy:
        return "at a quieter time"
    if (steady := peer_steady_for(local)) < 0:
        return f"once {conf.node} has been healthy for {wait / 60:g} minutes"
    return f"at {clock.format_time(clock.wall() + wait - steady, '%H:%M')} if {conf.node} stays healthy"


def away(local: LocalNode, node: NodeFacts, conf: Vm, vm: VmFacts) -> str:
    """Why a guest is not on its home node, and what brings it back."""
    running_copy = vm.peer if vm.at_home else vm.me
    if running_copy.snapshot:
        return "stays until its snapshot ends"
    when = failback_refusal(local, node, conf, vm)
    restart = f"kc-vm-stop {vm.name} && kc-vm-start {vm.name}"
    command = restart if running_copy.stays else f"kc-migrate {vm.name} --to {conf.node}"
    by_hand = f"to bring it home {when}: {command}" if when else f"to bring it home: {command}"
    needs_migration = local.config.failback != "restart"
    if vm.me.moved_away or vm.peer.moved_away:
        return f"moved by hand; {by_hand}"
    if local.config.failback == "manual":
        return by_hand
    if needs_migration and running_copy.stays:
        return f"cannot migrate live; {by_hand}"
    is_busy = was_too_busy(running_copy)
    if needs_migration and running_copy.missed and not is_busy:
        return f"its migration failed; {by_hand}"
    if when:
        return f"goes home {when}"
    when = failback_time(local, node, conf, is_busy)
    if is_busy:
        return f"too busy to migrate, goes home {when}; to move it now, slowed down: {command}"
    return f"goes home {when}; to move it now: {command}"
