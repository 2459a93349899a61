"""Problems of the peer's machine: its version, its network cards, a copy of it."""

import shlex

from kisscluster.base.alarm_catalogue import RESTART
from kisscluster.base.node_names import NETWORK_NAMES, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.facts import ALWAYS, version_key


def version(mine: str, theirs: str) -> Problem:
    newer = max(theirs, mine, key=version_key)
    return problem("version:differs", there=PEER if newer == mine else "", mine=mine, theirs=theirs, newer=newer)


def duplicates(machines: str, secret: str, peer: str, address: str, reachable: bool) -> Problem:
    """`address` is the peer's on the storage link."""
    if not reachable:
        return problem("duplicate:other", machines=machines)
    on_peer = shlex.quote(f"umask 077 && cat > {secret}.new && mv {secret}.new {secret} && {RESTART}")
    return problem("duplicate:rekey", machines=machines, secret=secret, peer=peer, address=address, on_peer=on_peer)


def cards(lines: dict[str, str]) -> list[Problem]:
    """`lines` holds peer/card/NETWORK by network."""
    networks = [NETWORK_NAMES[network] for network, line in lines.items() if line.endswith(ALWAYS)]
    return [problem("card:answers", network=network) for network in networks]
