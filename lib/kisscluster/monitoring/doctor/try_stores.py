"""Try each store for backups from this node. After a failover it has to back up the peer's guests, too."""

import os

from kisscluster.backup.api import store_problems
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.observe.state_files import LocalNode


def try_stores(local: LocalNode, timeout: float) -> tuple[list[Problem], list[str]]:
    """Return the problems, and ["backup store"] if the stores could not be tried: only root has their keys."""
    reasons = store_problems(local, timeout)
    if reasons and os.geteuid():
        return [], ["backup store"]
    return [problem("backup:unusable", local.config.me.name, reason=reason) for reason in reasons], []
