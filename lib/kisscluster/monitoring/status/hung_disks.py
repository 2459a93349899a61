"""Show the disks that hang on either node, and the guests that wait for them."""

from kisscluster.base.node_names import ME, PEER, from_peer
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.observe.state_files import LocalNode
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
    elif node.peer.hung:
        disks = _disks(local, "peer/local/", node.peer.hung)
        found.append(problem("hung:gone", local.config.peer.name, node=PEER, disks=disks))
    return found


def _describe(local: LocalNode, hung: tuple[str, ...], here: bool) -> Problem:
    config, folder = local.config, "" if here else "peer/local/"
    about, there, name, other = (config.me.name, "", ME, PEER) if here else (config.peer.name, PEER, PEER, ME)
    disks, guests = _disks(local, folder, hung), names(_running(local, "" if here else "peer/", hung)) or "none"
    if refusal := local.run.read(f"{folder}noreset"):
        reason = refusal if here else from_peer(refusal)
        return problem("hung:stays", about, there, node=name, disks=disks, guests=guests, reason=reason)
    seconds = config.hang_timeout
    return problem("hung:resets", about, there, node=name, disks=disks, guests=guests, seconds=seconds, peer=other)


def _disks(local: LocalNode, folder: str, hung: tuple[str, ...]) -> str:
    lines = [local.run.read(f"{folder}hung/{name}") or "" for name in hung]
    return names(tuple(sorted({disk for line in lines for disk in line.split(", ") if disk})))
