"""Show what kc-power has found out about each node's UPS."""

from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.api import LocalNode, NodeFacts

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


def _files(local: LocalNode, node: NodeFacts) -> dict[str, str]:
    return {local.config.me.name: "local/ups"} | ({local.config.peer.name: "peer/local/ups"} if node.alive else {})


def states(local: LocalNode, node: NodeFacts) -> dict[str, str]:
    """By node: mains, battery, low or unknown. A node without a UPS and a silent peer are left out."""
    found = {name: (local.run.read(file) or "").partition(" ")[0] for name, file in _files(local, node).items()}
    return {name: state for name, state in found.items() if state in ("mains", *KEYS)}


def _faults(local: LocalNode, node: NodeFacts) -> list[Problem]:
    """What is wrong with each node's UPS and upsmon. A UPS that both nodes share is named once."""
    files, out = _files(local, node), []
    reports = {name: (local.run.read(file) or "").split() for name, file in files.items()}
    of_primary = {word for words in reports.values() if "primary" in words for word in words}
    for name, words in reports.items():
        whose, there = ("", "") if name == local.config.me.name else ("peer/", PEER)
        alarm = local.run.read(f"{whose}local/upsalarm") or "it names no reason"
        for fault, key in FAULTS.items():
            if fault in words and ("primary" in words or fault not in of_primary):
                out.append(problem(key, name, there, node=name, reason=alarm))
        file = f"{whose}local/upsmon"
        if (reason := local.run.read(file)) and (local.run.age(file) or 0) >= LOGIN_DELAY:
            out.append(problem("power:unmonitored", name, there, node=name, reason=reason))
    return out


def with_power_problems(local: LocalNode, node: NodeFacts, found: list[Problem]) -> list[Problem]:
    me, peer, out = local.config.me.name, local.config.peer.name, _faults(local, node)
    known = states(local, node)
    for name, state in known.items():
        new = state == "unknown" and (local.run.age(_files(local, node)[name]) or 0) < UNKNOWN_DELAY
        if state in KEYS and not new:
            out.append(problem(KEYS[state], name, PEER if name == peer else "", node=name))
    if known and node.stale and local.state.has("power/hold"):  # kc-heartbeat is held back on purpose
        waiting = problem("power:waiting", me, node=me, file=local.state.path("power/hold"))
        return [*out, waiting, *(one for one in found if one.key != "facts:stale")]
    if known and not (node.alive or node.stale) and local.state.has("power/wake"):
        out.append(problem("power:off", peer, node=peer))
        if known.get(me) != "mains":  # switching the peer on would drain the battery
            found = [one._replace(advice="") if one.key == "peer:dead" else one for one in found]
    return out + found
