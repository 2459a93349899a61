"""One guest's row of kc-status: where it runs, the state of its disks, and when it returns home."""

from typing import Any

from kisscluster.backup.api import never_booted
from kisscluster.base import clock
from kisscluster.base.config import Vm
from kisscluster.base.problem import Problem
from kisscluster.cluster.api import TOO_BUSY, LocalNode, NodeFacts, VmFacts, changed_at, peer_steady_for, running_where
from kisscluster.monitoring.status import migrations
from kisscluster.monitoring.status.hung_disks import waiting_guests

Facts = dict[str, Any]


def runs_on(local: LocalNode, node: NodeFacts, vm: VmFacts) -> str:
    names = {"here": local.config.me.name, "peer": local.config.peer.name, "both": "both", "nowhere": "-"}
    return names[running_where(node, vm)]


def differs(local: LocalNode, vm: VmFacts, lacking: int | None) -> str:
    """Since when the disks are not mirrored, and how many MiB. What the peer writes alone is not known here."""
    if vm.me.drbd is None or vm.me.drbd.even:
        return ""
    if not vm.me.drbd.connected and not vm.me.ahead:
        lacking = None
    same = changed_at(local.state, f"same/{vm.name}")
    parts = [f"since {same}" if same else "", f"{lacking} MiB" if lacking else ""]
    return ", ".join(filter(None, parts))


def away(local: LocalNode, node: NodeFacts, conf: Vm, vm: VmFacts) -> str:
    """Why a guest is not on its home node, and what brings it back."""
    if runs_on(local, node, vm) in ("-", conf.node) or node.missing:
        return ""
    config = local.config
    running_copy = vm.peer if vm.at_home else vm.me
    if running_copy.snapshot:
        return "stays until its snapshot ends"
    if vm.me.moved_away or vm.peer.moved_away:
        return f"moved by hand; to bring it home: kc-migrate {vm.name}"
    if config.failback == "manual":
        return f"to bring it home: kc-migrate {vm.name}"
    if TOO_BUSY in (vm.me.missed, vm.peer.missed):
        return f"too busy to migrate, goes home at a quieter time; to move it now, slowed down: kc-migrate {vm.name}"
    if not node.alive:
        return f"goes home when {config.peer.name} is back"
    home = node.me if vm.at_home else node.peer
    if home.standby:
        return f"goes home after kc-standby off on {conf.node}"
    home_copy = vm.me if vm.at_home else vm.peer
    if home.unable or home_copy.unready:
        return f"goes home once {conf.node} can start it"
    if not vm.me.same:
        return "goes home once its copies are the same"
    if (steady := peer_steady_for(local)) < 0:
        return f"goes home once {conf.node} has been healthy for {config.failback_after / 60:g} minutes"
    due = clock.format_time(clock.wall() + config.failback_after - steady, "%H:%M")
    return f"goes home at {due} if {conf.node} stays healthy; to move it now: kc-migrate {vm.name}"


def vm_row(
    local: LocalNode, node: NodeFacts, conf: Vm, vm: VmFacts, found: list[Problem], lacking: int | None
) -> Facts:
    drbd = vm.me.drbd
    return {
        "name": vm.name,
        "home": conf.node,
        "runs_on": runs_on(local, node, vm),
        "stopped": vm.stopped,
        "connection": drbd.connection if drbd else "-",
        "role": f"{drbd.role}/{drbd.peer_role}" if drbd else "-",
        "disks": f"{drbd.disk}/{drbd.peer_disk}" if drbd else "-",
        "frozen": vm.frozen,
        "hung": vm.name in waiting_guests(local, node),
        "moving": migrations.remark(local, node, vm),
        "overwritten": bool(vm.unfinished),
        "ahead": vm.me.ahead,
        "away": away(local, node, conf, vm),
        "differs": "" if node.missing else differs(local, vm, lacking),
        "unproven": never_booted(local, conf),
        "wrong": [item.shown()["text"] for item in found],
    }
