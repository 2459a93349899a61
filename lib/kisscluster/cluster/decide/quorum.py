"""Decide where guests belong: the first row that fits of the table in docs/dev/decision.md."""

from enum import StrEnum
from typing import NamedTuple

from kisscluster.base import decision_reasons as reasons
from kisscluster.base.exits import Exit
from kisscluster.base.node_names import NETWORK_NAMES
from kisscluster.cluster.decide.facts import GONE, NEW, STEADY, Links, NodeFacts, Side

DUPLICATE = reasons.DUPLICATE
MISSING = "the peer is not installed yet: nothing is mirrored"
# The facts that --what-if and the scenarios can set
UP_DOWN = ("storage", "production", "ping", "trace")
YES_NO = ("unbroken", "steady", "starting", "standby", "maintenance", "leaving", "proven", "fence", "peer.fit")
FACTS = {**dict.fromkeys(UP_DOWN, ("up", "down")), **dict.fromkeys(YES_NO, ("yes", "no"))}
HEALTHY = dict.fromkeys(YES_NO[2:-1], "no")


class Share(StrEnum):
    """Which guests belong on this node. Compare a peer's word with these: another version may know more words."""

    ALL = "all"
    HOME = "home"
    NONE = "none"
    HOLD = "hold"


class Decision(NamedTuple):
    kind: Share
    reason: str
    alarm: str = ""  # a key of base/alarm_catalogue.py; for "unfit" and "links" kc-status works the keys out
    fence: bool = False
    quorum: bool = True

    @property
    def stale(self) -> bool:
        """This node knows too little to decide anything."""
        return self.alarm == "facts:starting"

    def __str__(self) -> str:
        return f"{self.kind} {self.reason}"


ALL_WELL = Decision(Share.HOME, "both nodes are healthy")


def exit_status(decision: Decision) -> Exit:
    if decision.stale:
        return Exit.AGAIN
    return Exit.OK if decision.quorum else Exit.NO_QUORUM


def decide(facts: NodeFacts) -> Decision:
    """Count the votes of this node, the peer and the ping address."""
    links = facts.links
    if facts.stale or links.starting:
        return Decision(Share.HOLD, facts.stale or reasons.STARTING, "facts:starting", quorum=False)
    if facts.maintenance:
        return Decision(Share.HOLD, "maintenance is on")
    if not links.member:
        return Decision(Share.HOLD, DUPLICATE, "duplicate:replaced", quorum=False)
    if facts.missing:
        return Decision(Share.ALL, MISSING)
    if not (facts.alive or links.ping or facts.proven):
        why = reasons.PINGS_LOST if links.unbroken and links.lan in (STEADY, NEW) else reasons.ALONE
        return Decision(Share.HOLD, why, "peer:alone", quorum=False)
    if facts.unsupported:
        return Decision(Share.HOLD, facts.unsupported, "unsupported:peer")
    if not facts.alive:
        return _peer_silent(facts)
    return _peer_alive(facts)


def _peer_silent(facts: NodeFacts) -> Decision:
    if facts.may_be_back:
        return Decision(Share.ALL, reasons.MAY_BE_BACK, "peer:dead")
    if facts.dead:
        how = "it was proven off" if facts.proven else "no sign of life on any path, and the ping address answers"
        if facts.fence and not facts.proven:
            how += ", and its fence command keeps failing"
        return Decision(Share.ALL, f"the peer is dead: {how}", "peer:dead")
    if facts.silent_machine:
        return Decision(Share.HOLD, reasons.UNCONFIRMED, "peer:unconfirmed", fence=True)
    return Decision(Share.HOME, reasons.PEER_UNHEARD, "peer:silent")


def _peer_alive(facts: NodeFacts) -> Decision:
    """Guests move only to a node with a steady LAN, and only from a node that certainly cannot serve them."""
    me, peer = facts.me, facts.peer
    can_take_all = me.fit and me.lan == STEADY
    if can_take_all and peer.unfit:
        return Decision(Share.ALL, f"the peer {unfit(peer)}", "unfit")
    cannot_serve = me.unfit or facts.lost_alone
    peer_can_take_all = peer.fit and (peer.lan == STEADY or me.asked)
    if cannot_serve and peer_can_take_all:
        return Decision(Share.NONE, f"this node {unfit(me)}", "" if me.asked else "unfit")
    if not me.fit and not peer.unfit:
        why = f"this node {unfit(me)}: the peer has not reported yet whether it could run the guests"
        return Decision(Share.HOLD, why, "unfit")
    faults = "; ".join(reason for _, _, reason in link_faults(facts))
    return Decision(Share.HOME, faults, "links") if faults else ALL_WELL


def unfit(side: Side) -> str:
    """Why that node cannot run guests."""
    if side.asked:
        return "is shutting down" if side.leaving else "is in standby"
    if side.hung:
        return "has a disk that hangs"
    if not side.lan:
        return "has not reported yet whether it has a LAN"
    return "cannot start any guest" if side.unable and side.lan != GONE else "has no LAN"


def link_faults(facts: NodeFacts) -> list[tuple[str, str, str]]:
    """Problems that move no guest: the key, the network's name and the reason of each."""
    links = facts.links
    checks = (
        ("storage:down", "", reasons.STORAGE_DOWN, links.storage),
        ("production:down", "", reasons.LAN_DOWN, links.production),
        ("ping:down", "", reasons.PING_DOWN, links.ping),
        ("ip:blocked", NETWORK_NAMES["storage"], reasons.NO_IP, links.storage_ip or not links.storage),
        ("ip:blocked", NETWORK_NAMES["production"], reasons.NO_IP, links.production_ip or not links.production),
        ("config:differs", "", reasons.CONFIG_DIFFERS, not facts.conflict),
        ("unfit:unable", "", "one of the nodes cannot start any guest", not (facts.me.unable or facts.peer.unable)),
    )
    return [(key, network, reason.format(network=network)) for key, network, reason, ok in checks if not ok]


def what_if(words: dict[str, str]) -> NodeFacts:
    """The facts of a healthy pair, except for those given. Raises ValueError for an unknown fact or value."""
    for name, value in words.items():
        if name not in FACTS:
            raise ValueError(f"{name}: no such fact; known are {', '.join(FACTS)}")
        if value not in FACTS[name]:
            raise ValueError(f"{name}={value}: expected {' or '.join(f'{name}={word}' for word in FACTS[name])}")
    is_so = {name: words.get(name, HEALTHY.get(name, good)) == good for name, (good, _) in FACTS.items()}
    lan = GONE
    if is_so["ping"] or is_so["production"]:
        lan = STEADY if is_so["steady"] else NEW
    seen = {name: is_so[name] for name in (*UP_DOWN, "unbroken", "starting")}
    return NodeFacts(
        links=Links(**seen, lan=lan, gap=""),
        me=Side(lan, is_so["standby"], is_so["leaving"]),
        peer=Side(STEADY if is_so["peer.fit"] else GONE),
        maintenance=is_so["maintenance"],
        fence=is_so["fence"],
        proven=is_so["proven"],
    )
