"""Show a storage link that has become slower. A damaged cable keeps its signal, at a tenth of the speed."""

from kisscluster.base import link_speed
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.observe.migration_sizes import numbers
from kisscluster.cluster.observe.state_files import LocalNode


def find_slow_link(local: LocalNode, node: NodeFacts) -> list[Problem]:
    """The card of a machine that is off often links at 10 Mbit/s."""
    if node.stale or not node.links.storage or node.peer.leaving:
        return []
    speed = link_speed.card_speed(local.config.peer.storage)
    (best,) = numbers(local.run.read(Run.BEST_SPEED), 1)
    return [problem("slow:link", speed=speed, best=int(best))] if 0 < speed < best else []
