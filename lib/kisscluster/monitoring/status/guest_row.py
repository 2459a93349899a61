"""One guest's place and state. kc-status, kc-list, kc-check, kc-metrics and kc-notify only present this row."""

from enum import Enum
from typing import NamedTuple

from kisscluster.backup.api import backed_up, last_compared, last_success, never_booted
from kisscluster.base.config import Vm
from kisscluster.base.problem import Problem
from kisscluster.base.state_names import Past, Var
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.peer_report import may_run_cut_off
from kisscluster.cluster.decide.safety_rules import running_where
from kisscluster.cluster.for_tools import snapshots
from kisscluster.cluster.for_tools.problems import runs_twice
from kisscluster.cluster.for_tools.snapshot_state import SnapshotState
from kisscluster.cluster.observe.state_files import LocalNode, changed_at
from kisscluster.monitoring.status import failed_disk, migrations
from kisscluster.monitoring.status.hung_disks import waiting_guests
from kisscluster.monitoring.status.way_home import away


class Place(Enum):
    """Where a guest is known to have its QEMU."""

    HERE = "here"
    PEER = "peer"
    BOTH = "both"
    NOWHERE = "nowhere"


class State(Enum):
    """The values are released: kc-list prints them."""

    RUNNING = "running"
    MOVING = "moving"
    FROZEN = "frozen"  # its writes wait, or QEMU has halted it
    STOPPED = "stopped"  # by the administrator
    DOWN = "down"

    @property
    def is_up(self) -> bool:
        return self in (State.RUNNING, State.MOVING)

    @property
    def is_outage(self) -> bool:
        return self in (State.FROZEN, State.DOWN)


class GuestRow(NamedTuple):
    """kc-status(8) describes the fields without a comment."""

    name: str
    home: str
    state: State
    place: Place
    runs_on: str  # the place as it is printed
    may_run_on: str
    taken: bool  # it runs here, and ran on the peer when that was last heard
    stopped: bool
    drbd: Drbd | None  # on this node
    frozen: bool
    hung: bool
    moving: str
    overwritten: bool
    untouched: bool  # the restore or rollback has written nothing yet
    ahead: bool
    away: str
    without_disk: str  # why it still runs on a failed disk
    differs: str
    older: bool
    snapshot: SnapshotState | None
    peer_snapshot: bool
    unproven: str
    backup: int
    compared: int
    booted: int
    problems: list[Problem]  # also those that follow from another

    @property
    def is_mirrored(self) -> bool:
        return self.drbd is not None and self.drbd.disk == self.drbd.peer_disk == "UpToDate" and not self.frozen

    @property
    def drbd_columns(self) -> tuple[str, str, str]:
        """The connection, the roles and the disks, as they are printed."""
        if (drbd := self.drbd) is None:
            return "-", "-", "-"
        return drbd.connection, f"{drbd.role}/{drbd.peer_role}", f"{drbd.disk}/{drbd.peer_disk}"


def place_of(node: NodeFacts, vm: VmFacts) -> Place:
    place = Place(running_where(node, vm))
    if place is Place.BOTH and vm.connected and not runs_twice(node, vm):
        # At the end of a migration both nodes have a QEMU. The receiver's is paused until the sender's disk is demoted
        is_sender = vm.me.outgoing or vm.peer.incoming
        return Place.HERE if vm.primary and (is_sender or not vm.peer_primary) else Place.PEER
    return place


def state_of(vm: VmFacts, place: Place, is_stuck: bool, is_moving: bool) -> State:
    if place is Place.NOWHERE:
        return State.STOPPED if vm.stopped else State.DOWN
    disk = vm.peer.drbd if place is Place.PEER else vm.me.drbd
    if is_stuck or (disk is not None and disk.frozen):
        return State.FROZEN
    return State.MOVING if is_moving else State.RUNNING


def may_run_unseen(node: NodeFacts, vm: VmFacts) -> bool:
    """The guest may write on a peer that is not heard. If this node is the isolated one, that may have taken over."""
    if node.alive or node.missing or vm.connected or vm.me.ahead:
        return False
    if node.dead:
        return may_run_cut_off(node, vm)
    return vm.peer.running or vm.me.running or not vm.stopped


def differs(local: LocalNode, vm: VmFacts, lacking: int | None) -> str:
    """Since when the disks are not mirrored, and how many MiB. What the peer writes alone is not known here."""
    if vm.me.drbd is None or vm.me.drbd.even:
        return ""
    if not vm.me.drbd.connected and not vm.me.ahead:
        lacking = None
    same = changed_at(local.state, Var.SAME / vm.name)
    parts = [f"since {same}" if same else "", f"{lacking} MiB" if lacking else ""]
    return ", ".join(filter(None, parts))


def guest_row(
    local: LocalNode,
    node: NodeFacts,
    conf: Vm,
    vm: VmFacts,
    problems: list[Problem],
    *,
    lacking: int | None,
    halted: bool,
    older: bool,
    too_large: bool,
) -> GuestRow:
    me, peer = local.config.me.name, local.config.peer.name
    place, hung, moving = place_of(node, vm), vm.name in waiting_guests(local, node), migrations.remark(local, node, vm)
    is_away = place not in (Place.NOWHERE, Place.HERE if vm.at_home else Place.PEER)
    return GuestRow(
        name=vm.name,
        home=conf.node,
        state=state_of(vm, place, halted or hung, bool(moving)),
        place=place,
        runs_on={Place.HERE: me, Place.PEER: peer, Place.BOTH: "both", Place.NOWHERE: "-"}[place],
        may_run_on=peer if may_run_unseen(node, vm) else "",
        taken=not node.alive and vm.me.running and vm.last_report.running,
        stopped=vm.stopped,
        drbd=vm.me.drbd,
        frozen=vm.frozen,
        hung=hung,
        moving=moving,
        overwritten=bool(vm.unfinished),
        untouched=vm.untouched,
        ahead=vm.me.ahead,
        away=away(local, node, conf, vm) if is_away and not node.missing else "",
        without_disk=failed_disk.remark(local, node, vm, too_large),
        differs="" if node.missing else differs(local, vm, lacking),
        older=older,
        snapshot=snapshots.read(local.run, local.state, vm.name),
        peer_snapshot=node.alive and vm.peer.snapshot and not vm.me.running,
        unproven=never_booted(local, conf),
        backup=backed_up(local, conf),
        compared=last_compared(local, vm.name),
        booted=last_success(local, Past.PROVE, vm.name),
        problems=problems,
    )
