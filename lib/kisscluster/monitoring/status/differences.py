"""What must be alike on both nodes: one table, and the comparison. The catalogue has each row's level and remedy."""

import re
from collections.abc import Callable, Collection, Iterator
from typing import NamedTuple

from kisscluster import VERSION
from kisscluster.base.config import Vm, bridges_of
from kisscluster.base.node_names import ME, PEER, quoted
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import RunFolder, Whose
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.for_tools.file_digests import CONFIG, PAIR, RESOURCES
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.notify.alarms import names
from kisscluster.monitoring.rehearsal import traits
from kisscluster.monitoring.rehearsal.traits import REACHED, UNKNOWN
from kisscluster.monitoring.status import peer_problems
from kisscluster.monitoring.status.differing_files import unexplained


class Pair(NamedTuple):
    local: LocalNode
    node: NodeFacts
    vms: list[Vm]
    absent: Collection[str]  # guests that one node lacks; they have a line of their own


Values = dict[str, tuple[str, str]]  # by guest or bridge, or for PAIR: on this node, and on the peer


class Difference(NamedTuple):
    subjects: str
    mine: str
    theirs: str


class Trait(NamedTuple):
    values: Callable[[Pair], Values]
    describe: Callable[[Pair, Difference], Problem | None]
    patience: float = 0.0  # seconds after either heartbeat has started in which the nodes may differ


def _measured(trait: RunFolder, subjects: Callable[[list[Vm]], list[str]]) -> Callable[[Pair], Values]:
    """A trait of rehearsal/traits.py."""

    def values(pair: Pair) -> Values:
        if not pair.local.run.names(trait.peer):
            return {}
        return {
            subject: (
                traits.value(pair.local, Whose.MINE, trait, subject),
                traits.value(pair.local, Whose.PEERS, trait, subject),
            )
            for subject in subjects(pair.vms)
        }

    return values


def _guests(vms: list[Vm]) -> list[str]:
    return [vm.name for vm in vms]


def _bridges(vms: list[Vm]) -> list[str]:
    return sorted(bridges_of(vms))


def _versions(pair: Pair) -> Values:
    """An unsupported peer has a line of its own."""
    return {} if pair.node.unsupported else {PAIR: (VERSION, pair.node.peer_version or UNKNOWN)}


def _digests(pair: Pair) -> Values:
    return {PAIR: (pair.node.me.config or UNKNOWN, pair.node.peer.config or UNKNOWN)}


def _resources(pair: Pair) -> Values:
    mine, theirs = (pair.local.run.read(Run.RESOURCES.at(whose)) or UNKNOWN for whose in Whose)
    return {PAIR: (mine, theirs)}


def _has_ups(pair: Pair) -> Values:
    mine, theirs = ("yes" if pair.local.run.has(Run.UPS.at(whose)) else "no" for whose in Whose)
    return {PAIR: (mine, theirs)}


def _sectors(_: Pair, found: Difference) -> Problem:
    return problem("sectors:differ", guests=found.subjects, mine=found.mine, theirs=found.theirs)


def _mtu(_: Pair, found: Difference) -> Problem:
    return problem("unlike:mtu", bridges=found.subjects, mine=found.mine, theirs=found.theirs)


def _zone(_: Pair, found: Difference) -> Problem:
    mine, theirs = (text.partition(" ")[2] or text for text in (found.mine, found.theirs))
    # UTC is what nobody has set. Between two other zones, only the administrator can choose
    right, there = "", ""
    if mine.endswith("UTC"):
        right = theirs
    elif theirs.endswith("UTC"):
        right, there = mine, PEER
    zone = right if re.fullmatch(r"[A-Za-z][\w/+-]*", right) else "ZONE"  # the peer's text becomes part of a command
    return problem("unlike:zone", there=there, mine=mine, theirs=theirs, zone=zone)


def _ups(_: Pair, found: Difference) -> Problem:
    return problem("unlike:ups", node=PEER if found.mine == "yes" else ME)


def _store(_: Pair, found: Difference) -> Problem:
    name, there, line = (PEER, PEER, found.theirs) if found.mine == REACHED else (ME, "", found.mine)
    return problem("unlike:store", there=there, node=name, guests=found.subjects, reason=quoted(line.partition(" ")[2]))


TRAITS = (
    # The nodes are upgraded one after the other
    Trait(_versions, lambda _, found: peer_problems.version(found.mine, found.theirs), patience=3600),
    Trait(_digests, lambda pair, _: unexplained(pair.local, CONFIG, pair.absent)),
    # DRBD reads its files at the next boot, too late for a warning
    Trait(_resources, lambda pair, _: unexplained(pair.local, RESOURCES, pair.absent)),
    Trait(_measured(Run.AUTH, lambda _: [PAIR]), lambda *_: problem("resources:secret")),
    Trait(_measured(Run.SECTORS, _guests), _sectors),
    Trait(_measured(Run.MTU, _bridges), _mtu),
    Trait(_measured(Run.ZONE, lambda _: [PAIR]), _zone),
    Trait(_measured(Run.STORE, _guests), _store),
    Trait(_has_ups, _ups, patience=60),  # kc-power needs a moment after a boot
)


def find_differences(pair: Pair) -> Iterator[Problem]:
    """A value that either node does not know is no difference."""
    if not pair.node.alive or pair.node.stale:
        return
    together = pair.local.run.age(Run.PEER_BOOT) or 0.0
    for trait in TRAITS:
        if together < trait.patience:
            continue
        groups: dict[tuple[str, str], list[str]] = {}
        for subject, both in trait.values(pair).items():
            if UNKNOWN not in both and len({text.partition(" ")[0] for text in both}) > 1:
                groups.setdefault(both, []).append(subject)
        for both, subjects in groups.items():
            if found := trait.describe(pair, Difference(names(tuple(subjects)), *both)):
                yield found


def find_same_mac(local: LocalNode, node: NodeFacts) -> list[Problem]:
    """The one trait that must differ. systemd derives a bridge's address from /etc/machine-id."""
    mine, theirs = (traits.value(local, whose, Run.MAC, PAIR) for whose in Whose)
    is_same = node.alive and not node.stale and mine == theirs != UNKNOWN
    return [problem("production:same_mac", mac=mine)] if is_same else []


def find_utc_clocks(local: LocalNode, vms: list[Vm]) -> list[Problem]:
    """A guest with `clock = localtime` gets the node's local time. On nodes in UTC that is rarely the site's."""
    guests = tuple(vm.name for vm in vms if vm.clock == "localtime")
    in_utc = guests and traits.value(local, Whose.MINE, Run.ZONE, PAIR).endswith("UTC")
    return [problem("clock:utc", names(guests))] if in_utc else []
