"""Whether a disk may be declared the only copy of a guest's data ("Missing permits no write")."""

from kisscluster.cluster.decide.drbd_state import FAILED_DISK, JUST_CREATED, Drbd
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.identifiers import Volume


def is_new(volume: Volume) -> bool:
    return volume.current == JUST_CREATED


def refusal(node: NodeFacts, drbd: Drbd | None, volumes: list[Volume]) -> str:
    """Why not, or "". Each volume must be new, or DRBD must know that it has continued alone."""
    if node.stale or node.links.starting:
        return "kc-heartbeat has not listened for the peer long enough"
    if not node.missing or not node.links.member:
        return "the peer is installed, or kisscluster.conf has no line `missing` that names it"
    if drbd is None or not volumes or drbd.disk in FAILED_DISK:
        return "its DRBD disk is not up on this node, or has failed"
    was_mirrored = not all(is_new(volume) or volume.shared for volume in volumes)
    if drbd.connected or was_mirrored:
        return "its disk has been mirrored, so the peer may have newer data: remove `missing` from kisscluster.conf"
    if drbd.primary and any(map(is_new, volumes)):
        return "its disk is primary: kc-demote it first"
    return ""
