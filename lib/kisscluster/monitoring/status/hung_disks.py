"""Show the disks that hang or are slow on either node, and the guests that wait for them."""

from kisscluster.base.node_names import ME, PEER, from_peer
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import Whose
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.observe.state_files import LocalNode, hung_disks
from kisscluster.monitoring.notify.alarms import names


def waiting_guests(local: LocalNode, node: NodeFacts) -> set[str]:
    theirs = _running(local, Whose.PEERS, node.peer.hung) if node.alive else ()
    return {*_running(local, Whose.MINE, node.me.hung), *theirs}


def _running(local: LocalNode, whose: Whose, hung: tuple[str, ...]) -> tuple[str, ...]:
    """A guest on the other node does not wait for long: DRBD drops a peer that confirms no write."""
    return tuple(name for name in hung if local.run.has(Run.RUNNING.at(whose) / name))


def find_hung(local: LocalNode, node: NodeFacts) -> list[Problem]:
    found = []
    if node.me.hung:
        found.append(_describe(local, node.me.hung, here=True))
    if node.peer.hung and node.alive:
        found.append(_describe(local, node.peer.hung, here=False))
    if disks := local.run.read(Run.SLOW):
        found.append(problem("slow:disk", local.config.me.name, node=ME, disks=disks))
    if node.alive and (disks := local.run.read(Run.SENT_SLOW.peer)):
        found.append(problem("slow:disk", local.config.peer.name, PEER, node=PEER, disks=disks))
    return found


def _describe(local: LocalNode, hung: tuple[str, ...], here: bool) -> Problem:
    config = local.config
    whose = Whose.MINE if here else Whose.PEERS
    about, there, name, other = (config.me.name, "", ME, PEER) if here else (config.peer.name, PEER, PEER, ME)
    disks, guests = hung_disks(local.run, whose), names(_running(local, whose, hung)) or "none"
    if refusal := local.run.read(Run.NO_RESET if here else Run.SENT_NO_RESET.peer):
        reason = refusal if here else from_peer(refusal)
        return problem("hung:stays", about, there, node=name, disks=disks, guests=guests, reason=reason)
    seconds = config.hang_timeout
    return problem("hung:resets", about, there, node=name, disks=disks, guests=guests, seconds=seconds, peer=other)
