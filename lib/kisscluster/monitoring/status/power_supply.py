"""Show what kc-power has found out about each node's UPS."""

from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run, Var
from kisscluster.base.state_types import Whose
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.power.api import MAINS, PRIMARY, UNKNOWN, Report, read_report

UNKNOWN_DELAY = 60.0  # seconds; NUT needs some time after a boot
LOGIN_DELAY = 15.0  # seconds; upsmon logs in a moment after its server has started
KEYS = {"battery": "power:battery", "low": "power:low", "unknown": "power:unknown"}
FAULTS = {
    "worn": "power:worn",
    "weak": "power:weak",
    "alarm": "power:alarm",
    "overload": "power:overload",
    "off": "power:outlets",
    "discharging": "power:discharging",
}


def _whose(local: LocalNode, name: str) -> tuple[Whose, str]:
    """Whose state files they are, and where a command for that node is typed."""
    return (Whose.MINE, "") if name == local.config.me.name else (Whose.PEERS, PEER)


def reports(local: LocalNode, node: NodeFacts) -> dict[str, Report]:
    """By node. A node without a UPS and a silent peer are left out."""
    found = {local.config.me.name: read_report(local.run)}
    if node.alive:
        found[local.config.peer.name] = read_report(local.run, Whose.PEERS)
    return {name: report for name, report in found.items() if report.state}


def _faults(local: LocalNode, node: NodeFacts, known: dict[str, Report]) -> list[Problem]:
    """What is wrong with each node's UPS and upsmon. A UPS that both nodes share is named once."""
    of_primary = {fault for report in known.values() if report.role == PRIMARY for fault in report.faults}
    me, peer, out = local.config.me.name, local.config.peer.name, []
    for name in (me, peer) if node.alive else (me,):
        report = known.get(name, Report())
        whose, there = _whose(local, name)
        alarm = local.run.read(Run.UPS_ALARM.at(whose)) or "it names no reason"
        for fault in report.faults:
            if report.role == PRIMARY or fault not in of_primary:
                out.append(problem(FAULTS[fault], name, there, node=name, reason=alarm))
        file = Run.UPS_UNMONITORED.at(whose)
        if (reason := local.run.read(file)) and (local.run.age(file) or 0) >= LOGIN_DELAY:
            out.append(problem("power:unmonitored", name, there, node=name, reason=reason))
    return out


def with_power_problems(
    local: LocalNode, node: NodeFacts, known: dict[str, Report], found: list[Problem]
) -> list[Problem]:
    """`known`: the result of reports()."""
    me, peer = local.config.me.name, local.config.peer.name
    out = _faults(local, node, known)
    for name, report in known.items():
        whose, there = _whose(local, name)
        is_starting = report.state == UNKNOWN and (local.run.age(Run.UPS.at(whose)) or 0) < UNKNOWN_DELAY
        if report.state in KEYS and not is_starting:
            out.append(problem(KEYS[report.state], name, there, node=name))
    if known and node.stale and local.state.has(Var.POWER_HOLD):  # kc-heartbeat is held back on purpose
        waiting = problem("power:waiting", me, node=me, file=local.state.path(Var.POWER_HOLD))
        return [*out, waiting, *(one for one in found if one.key != "facts:stale")]
    peer_is_silent = not (node.alive or node.stale)
    if known and peer_is_silent and local.state.has(Var.POWER_WAKE):
        out.append(problem("power:off", peer, node=peer))
        if known.get(me, Report()).state != MAINS:  # switching the peer on would drain the battery
            found = [one._replace(advice="") if one.key == "peer:dead" else one for one in found]
    return out + found
