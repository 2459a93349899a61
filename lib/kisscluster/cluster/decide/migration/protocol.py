"""The protocol of a live migration.

The sender reports `go`. It then reports `gone` once its guest has stopped permanently and the peer has the memory, or
`over` if the guest stays. The receiver starts a waiting QEMU, and resumes the guest only with two proofs: it has read
`gone`, and the peer is not primary. After `gone`, the sender stays primary until the receiver has flushed its disk.
"""

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.reasons import DISCONNECTED, PEER_SILENT, UNFIT, Cause, Reason
from kisscluster.cluster.decide.quorum import Decision, Share
from kisscluster.cluster.decide.safety_rules import (
    has_obsolete_ahead,
    may_give_up,
    must_detach,
    peer_has_good_copy,
    peer_has_only_copy,
    stays_for_network,
)

SENDING, LEFT, OVER = "go", "gone", "over"
MOVED, STAYS, DECLINED = "moved", "stays", "declined"  # kc-log matches these keywords in the journal
FIRST_PORT, PORTS = 16000, 16000  # below the kernel's ephemeral ports
# Seconds: for the receiver to get ready, for a cancellation, and for the other side to finish its part
READY_TIMEOUT, CANCEL_TIMEOUT, DONE_TIMEOUT = 90.0, 20.0, 60.0
NO = "no:"  # the receiver refuses with "PORT CAUSE no: TEXT"


def should_move(decision: Decision, node: NodeFacts, vm: VmFacts) -> bool:
    """True if the cluster itself has a reason to move this guest to the peer."""
    flees = node.me.failing and node.failback != "restart"  # after a stop it would boot at home again
    stays = (vm.at_home and not flees) or vm.peer.moved_away or vm.me.snapshot or node.peer.failing
    pair_is_healthy = decision.kind == Share.HOME and not decision.alarm
    failback_is_due = pair_is_healthy and not stays and node.failback not in ("", "manual")
    return decision.kind == Share.NONE or failback_is_due or (pair_is_healthy and leaves_failed_disk(node, vm))


def leaves_failed_disk(node: NodeFacts, vm: VmFacts) -> bool:
    """The guest already depends on the peer. So neither failback_after nor that node's failures hold it back."""
    return peer_has_only_copy(vm) and node.live_failback and not vm.me.snapshot


def can_receive(vm: VmFacts) -> bool:
    """The disks are connected, and this copy has all of the guest's writes."""
    return vm.me.same or (vm.me.drbd is not None and vm.me.drbd.serves_peer)


def shields_from_reset(vm: VmFacts) -> bool:
    """A receiver with the only good copy is primary and ahead. That does not show that it has overtaken the sender."""
    return vm.me.outgoing == LEFT or bool(vm.peer.incoming)


def refusal(node: NodeFacts, vm: VmFacts) -> str:
    """Why a guest that runs here cannot be sent to the peer now, or ""."""
    if node.stale or node.unsupported or not node.alive:
        return node.stale or node.unsupported or node.why_unheard
    if vm.moving:
        return "it is already migrating"
    if may_give_up(node, vm) and not vm.frozen:
        return ""
    if vm.name in node.me.hung:
        return "its disk hangs: see kc-status"
    if node.conflict:
        return "the configuration files of the nodes differ: see kc-status"
    if stays_for_network(node, vm):
        return "its network is down on the peer: see kc-status"
    if vm.peer.unready:
        return "it could not start on the peer: see kc-status"
    return _disk_refusal(node, vm) if node.peer.fit else "the peer cannot run it now"


def _disk_refusal(node: NodeFacts, vm: VmFacts) -> str:
    drbd = vm.me.drbd
    if has_obsolete_ahead(node, vm):
        return "its resync is just ending"
    if drbd is not None and drbd.serves_peer:
        return "its disk has failed on the peer: see kc-status"
    if must_detach(vm) and node.maintenance:
        return f"one of its volumes has failed here: first detach the others with kc-outdate {vm.name}"
    return "its disks are not the same on both nodes"


def abort_reason(node: NodeFacts, vm: VmFacts, arrived: bool = False) -> Reason | None:
    """Why either side must abort a running migration.

    Once the guest has `arrived`, its memory may exist only here. Then only the disks or the peer's state can abort it.
    """
    if node.stale:
        return Reason(Cause.PASSING, node.stale)
    if not node.alive:
        return PEER_SILENT
    if vm.frozen or not (peer_has_good_copy(vm) if vm.me.outgoing else can_receive(vm)):
        return DISCONNECTED
    if not arrived:
        if vm.stopped or vm.unfinished:
            return Reason(Cause.OTHER, "an administrator stopped it")
        if vm.me.outgoing and (reason := declined(vm.peer.incoming)):
            return reason
        target = node.peer if vm.me.outgoing else node.me
        if not target.fit or (vm.me.outgoing and stays_for_network(node, vm)):
            return UNFIT
    if not vm.me.outgoing and vm.peer.outgoing != SENDING:
        return Reason(Cause.OTHER, "the peer cancelled the migration")
    return None


def port_of(incoming: str) -> tuple[int, bool]:
    """Return the port of a waiting QEMU (0 if invalid) and whether it listens yet."""
    port, _, state = incoming.partition(" ")
    is_valid = port.isdecimal() and 1024 <= int(port) <= 65535
    return int(port) if is_valid else 0, state == "ready"


def declining(port: int, reason: Reason) -> str:
    """The receiver's `incoming/VM` if it refuses the guest."""
    return f"{port} {reason.cause} {NO} {reason}"


def declined(incoming: str) -> Reason | None:
    """The peer's reason for refusing the guest."""
    words, _, text = incoming.partition(f" {NO} ")
    return Reason.parse(words.partition(" ")[2], text)


def handed_over(vm: VmFacts) -> bool:
    """True if the received guest may run here: the peer's QEMU has stopped permanently and cannot write."""
    drbd = vm.me.drbd
    only_writer = drbd is not None and drbd.writable and drbd.peer_role != "Primary"
    return vm.peer.outgoing == LEFT and only_writer


def report_may_be_late(node: NodeFacts, vm: VmFacts) -> bool:
    """The sender may have reported `gone` unheard. A guest that has arrived then has its only memory here."""
    if node.stale or node.links.starting:
        return True
    if can_receive(vm):
        return not node.alive
    return vm.peer.outgoing == SENDING and not node.dead


def awaits_demotion(vm: VmFacts) -> bool:
    """The guest's memory is only here, and it can continue as soon as the peer's disk is closed."""
    return vm.peer.outgoing == LEFT and can_receive(vm) and vm.peer_primary and not vm.down


def awaits_flush(node: NodeFacts, vm: VmFacts) -> bool:
    """After a power loss, DRBD would resync the guest's last writes only from a copy that was still primary."""
    return vm.connected and (vm.peer.unflushed or not node.alive)  # a new kc-heartbeat has none of the peer's facts


def may_await_report(node: NodeFacts, vm: VmFacts) -> bool:
    """The receiver may not have heard `gone` yet. Without it, it would throw the guest's memory away."""
    if node.links.starting:
        return True
    return not node.alive and (vm.connected or (not node.dead and vm.drbd_age < DONE_TIMEOUT))


def settled(node: NodeFacts, vm: VmFacts) -> bool:
    """True once the other side is done, so that two primaries can be forbidden again."""
    both_primary = vm.primary and vm.me.drbd is not None and vm.me.drbd.peer_role == "Primary"
    peer_receives = node.alive and vm.peer.incoming
    is_unheard = vm.me.outgoing == LEFT and may_await_report(node, vm)
    return not (node.stale or both_primary or peer_receives or is_unheard)


def in_progress(node: NodeFacts, vm: VmFacts) -> str:
    """Why kc-migrate must run here, or "". Starting its unit again while it runs has no effect."""
    if vm.me.outgoing:
        return f"it is migrating to the peer: {vm.me.outgoing}"
    if vm.me.incoming:
        return "it is migrating to this node"
    return ""


def offered(node: NodeFacts, vm: VmFacts) -> bool:
    """True if the peer waits for this node to receive the guest."""
    idle = not (vm.me.running or vm.me.outgoing or vm.me.incoming)
    peer_sends = node.alive and vm.peer.outgoing == SENDING
    return idle and peer_sends and not abort_reason(node, vm)
