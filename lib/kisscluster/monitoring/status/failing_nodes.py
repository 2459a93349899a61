"""Show a node that gets no guests back because it keeps failing."""

from kisscluster.base import clock
from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.failing import Death
from kisscluster.cluster.observe.state_files import LocalNode, failure_flags, read_flag


def find_failing(local: LocalNode) -> list[Problem]:
    config, found = local.config, []
    mine, peers = failure_flags(local)
    nodes = (mine, config.me.name, ME, ""), (peers, config.peer.name, PEER, PEER)
    for flag_name, about, name, there in nodes:
        if (flag := read_flag(local, flag_name)).yes:
            death = Death.of(flag)
            key, time = "reset:hung" if death.disks else "reset:again", clock.format_time(death.time)
            found.append(problem(key, about, there, node=name, time=time, disks=death.disks))
    return found
