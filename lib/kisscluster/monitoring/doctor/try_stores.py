"""Try each store for backups from this node. After a failover it has to back up the peer's guests, too."""

import os
import shlex

from kisscluster.backup.api import ambiguous_settings, exposed_files, store_problems
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.observe.state_files import LocalNode


def try_stores(local: LocalNode, timeout: float) -> tuple[list[Problem], list[str]]:
    """Return the problems, and ["backup store"] if the stores could not be tried: only root has their keys."""
    me, reasons = local.config.me.name, store_problems(local, timeout)
    problems = [problem("backup:exposed", me, file=shlex.quote(file)) for file in exposed_files(local)]
    file, lines = ambiguous_settings(local)
    problems += [problem("backup:ambiguous", me, file=shlex.quote(file), line=line) for line in lines]
    if reasons and os.geteuid():
        return problems, ["backup store"]
    return problems + [problem("backup:unusable", me, reason=reason) for reason in reasons], []
