"""Show a node that gets no guests back because it keeps failing."""

from kisscluster.base import clock
from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import Whose
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.failing import Death
from kisscluster.cluster.observe.state_files import LocalNode, failure_flags, read_flag


def find_failing(local: LocalNode, node: NodeFacts) -> list[Problem]:
    config, found = local.config, []
    mine, peers = failure_flags(local)
    peer_is_old = node.alive and not local.run.has(Run.LOCAL.peer / peers)  # this node then ends its record
    nodes = (mine, config.me.name, ME, ""), (peers, config.peer.name, PEER, "" if peer_is_old else PEER)
    for flag_name, about, name, there in nodes:
        if (flag := read_flag(local, flag_name)).yes:
            death = Death.of(flag)
            key, time = "reset:hung" if death.disks else "reset:again", clock.format_time(death.time)
            found.append(problem(key, about, there, node=name, time=time, disks=death.disks))
    return found + _find_old_resets(local)


def _find_old_resets(local: LocalNode) -> list[Problem]:
    """Version 0.4 keeps its own record of its peer's reset, and sends the guests back all the same."""
    config, found = local.config, []
    sides = ((Whose.MINE, config.peer.name, PEER, PEER), (Whose.PEERS, config.me.name, ME, ""))
    for whose, about, name, there in sides:
        when, _, disks = (local.run.read(Run.OLD_RESET.at(whose)) or "").partition(" ")
        if when.isdecimal() and len(when) <= 11:
            found.append(problem("reset:old", about, there, node=name, time=clock.format_time(int(when)), disks=disks))
    return found
