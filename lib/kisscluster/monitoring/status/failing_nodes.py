"""Show a node that gets no guests back because it keeps failing."""

from kisscluster.base import clock
from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.api import Death, LocalNode, NodeFacts, failure_flags, read_flag


def find_failing(local: LocalNode, node: NodeFacts) -> list[Problem]:
    config, found = local.config, []
    mine, peers = failure_flags(local)
    peer_is_old = node.alive and not local.run.has(f"peer/local/{peers}")  # this node then ends its record
    nodes = (mine, config.me.name, ME, ""), (peers, config.peer.name, PEER, "" if peer_is_old else PEER)
    for flag_name, about, name, there in nodes:
        if (flag := read_flag(local, flag_name)).yes:
            death = Death.of(flag)
            key, time = "reset:hung" if death.disks else "reset:again", clock.format_time(death.time)
            found.append(problem(key, about, there, node=name, time=time, disks=death.disks))
    return found
