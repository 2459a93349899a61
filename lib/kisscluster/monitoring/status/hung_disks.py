"""Show the disks that hang or are slow on either node, and the guests that wait for them."""

from kisscluster.base.node_names import ME, PEER, from_peer
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.observe.state_files import LocalNode, hung_disks
from kisscluster.monitoring.notify.alarms import names


def waiting_guests(local: LocalNode, node: NodeFacts) -> set[str]:
    theirs = _running(local, "peer/", node.peer.hung) if node.alive else ()
    return {*_running(local, "", node.me.hung), *theirs}


def _running(local: LocalNode, whose: str, hung: tuple[str, ...]) -> tuple[str, ...]:
    """A guest on the other node does not wait for long: DRBD drops a peer that confirms no write."""
    return tuple(name for name in hung if local.run.has(f"{whose}local/running/{name}"))


def find_hung(local: LocalNode, node: NodeFacts) -> list[Problem]:
    found = []
    if node.me.hung:
        found.append(_describe(local, node.me.hung, here=True))
    if node.peer.hung and node.alive:
        found.append(_describe(local, node.peer.hung, here=False))
    if disks := local.run.read("slow"):
        found.append(problem("slow:disk", local.config.me.name, node=ME, disks=disks))
    if node.alive and (disks := local.run.read("peer/local/slow")):
        found.append(problem("slow:disk", local.config.peer.name, PEER, node=PEER, disks=disks))
    return found


def _describe(local: LocalNode, hung: tuple[str, ...], here: bool) -> Problem:
    config = local.config
    whose, folder = ("", "") if here else ("peer/", "peer/local/")
    about, there, name, other = (config.me.name, "", ME, PEER) if here else (config.peer.name, PEER, PEER, ME)
    disks, guests = hung_disks(local.run, folder), names(_running(local, whose, hung)) or "none"
    if refusal := local.run.read(f"{folder}noreset"):
        reason = refusal if here else from_peer(refusal)
        return problem("hung:stays", about, there, node=name, disks=disks, guests=guests, reason=reason)
    seconds = config.hang_timeout
    return problem("hung:resets", about, there, node=name, disks=disks, guests=guests, seconds=seconds, peer=other)
