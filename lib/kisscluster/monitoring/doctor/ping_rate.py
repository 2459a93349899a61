"""Ping the ping address as fast as a failover does. An idle node pings too slowly to notice a rate limit."""

import re
import shlex

from kisscluster.base.problem import Problem, problem
from kisscluster.base.run import Runner
from kisscluster.cluster.heartbeat.contest import PINGS_PER_DEADTIME
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode

ROUNDS, ROUND_TIME = 4, 5.0  # seconds each
# Shares of lost pings. A failover bears a tenth, and three replies a second lose a third.
HARMLESS, HARMFUL = 0.1, 0.22
SUMMARY = re.compile(r"([1-9]\d*) packets transmitted, (\d+) (?:packets )?received")


def check_ping_rate(runner: Runner, local: LocalNode) -> tuple[list[Problem], list[str]]:
    """Returns the problems, and ["ping"] if it could not be tested. Only losses lead to further rounds."""
    config, sent, lost = local.config, 0, 0
    step = config.deadtime / PINGS_PER_DEADTIME
    if step >= config.interval:  # kc-heartbeat always pings that fast, and kc-status reports its gaps
        return [], []
    ping = ["ping", "-nq", f"-c{int(ROUND_TIME / step) + 1}", f"-i{step:.3f}", "-W1", config.ping]
    for _ in range(ROUNDS):
        summary = None if _needs_every_reply(local) else SUMMARY.search(runner.query(*ping).stdout)
        if not summary:
            return [], ["ping"]
        sent, lost = sent + int(summary[1]), lost + int(summary[1]) - int(summary[2])
        if lost == sent:
            return [problem("ping:down", config.me.name)], []
        if lost <= HARMLESS * sent:
            break
    if lost <= HARMFUL * sent:
        return [], []
    limited = problem(
        "ping:limited", config.me.name, address=config.ping, lost=lost, sent=sent, rate=1 / step,
        ping=shlex.join(ping), deadtime=PINGS_PER_DEADTIME * config.interval,
    )
    return [limited], []


def _needs_every_reply(local: LocalNode) -> bool:
    """Without the peer on the LAN, the pings decide. This test could use up the replies that kc-heartbeat needs."""
    node = state_files.node_facts(local)
    return not (node.stale or node.missing or node.links.production)
