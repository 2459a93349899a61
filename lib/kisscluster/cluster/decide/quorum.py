"""Decide where guests belong: the first row that fits of the table in docs/how-it-works.md."""

from typing import NamedTuple

from kisscluster.base.exits import Exit
from kisscluster.cluster.decide.facts import GONE, NEW, STEADY, Links, NodeFacts, Side

ALL, HOME, NONE, HOLD = "all", "home", "none", "hold"
DUPLICATE = "another machine holds this node's place: this one is a copy, or was replaced"
MISSING = "the peer is not installed yet: nothing is mirrored"
# The facts that --what-if and the scenarios can set
UP_DOWN = ("storage", "production", "ping", "trace")
YES_NO = ("unbroken", "steady", "starting", "standby", "maintenance", "leaving", "proven", "fence", "peer.fit")
FACTS = {**dict.fromkeys(UP_DOWN, ("up", "down")), **dict.fromkeys(YES_NO, ("yes", "no"))}
HEALTHY = dict.fromkeys(YES_NO[2:-1], "no")


class Decision(NamedTuple):
    kind: str  # all, home, none or hold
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


def exit_status(decision: Decision) -> Exit:
    if decision.stale:
        return Exit.AGAIN
    return Exit.OK if decision.quorum else Exit.NO_QUORUM


def decide(facts: NodeFacts) -> Decision:
    """Count the votes of this node, the peer and the ping address."""
    links = facts.links
    if facts.stale or links.starting:
        why = facts.stale or "the heartbeat is starting, or this node stood still a moment ago"
        return Decision(HOLD, why, "facts:starting", quorum=False)
    if facts.maintenance:
        return Decision(HOLD, "maintenance is on")
    if not links.member:
        return Decision(HOLD, DUPLICATE, "duplicate:replaced", quorum=False)
    if facts.missing:
        return Decision(ALL, MISSING)
    if not facts.alive and not links.ping:
        why = "the peer is silent, and this node is alone: the ping address does not answer either"
        return Decision(HOLD, why, "peer:alone", quorum=False)
    if not facts.alive:
        return _peer_silent(facts)
    return _peer_alive(facts)


def _peer_silent(facts: NodeFacts) -> Decision:
    if facts.dead:
        how = "it was proven off" if facts.proven else "no sign of life on any path, and the ping address answers"
        how += ", and its fence command keeps failing" if facts.fence and not facts.proven else ""
        return Decision(ALL, f"the peer is dead: {how}", "peer:dead")
    if facts.silent_machine:
        return Decision(HOLD, "the peer seems dead: its fence command has not proven it off", "peer:unconfirmed", True)
    return Decision(HOME, "the peer is on, but its heartbeat is not heard", "peer:silent")


def _peer_alive(facts: NodeFacts) -> Decision:
    """Guests move only to a node with a steady LAN, and only from a node that certainly cannot serve them."""
    me, peer = facts.me, facts.peer
    if me.fit and me.lan == STEADY and peer.unfit:
        return Decision(ALL, f"the peer {unfit(peer)}", "unfit")
    if (me.unfit or facts.lost_alone) and peer.fit and (peer.lan == STEADY or me.asked):
        return Decision(NONE, f"this node {unfit(me)}", "" if me.asked else "unfit")
    if not me.fit and not peer.unfit:
        why = f"this node {unfit(me)}: the peer has not reported yet whether it could run the guests"
        return Decision(HOLD, why, "unfit")
    faults = "; ".join(reason for _, _, reason in link_faults(facts))
    return Decision(HOME, faults, "links") if faults else Decision(HOME, "both nodes are healthy")


def unfit(side: Side) -> str:
    """Why that node cannot run guests."""
    if side.asked:
        return "is shutting down" if side.leaving else "is in standby"
    if side.hung:
        return "has a disk that hangs"
    if not side.lan:
        return "has not reported yet whether it has a LAN"
    return "cannot start any guest" if side.unable and side.lan in (STEADY, NEW) else "has no LAN"


def link_faults(facts: NodeFacts) -> list[tuple[str, str, str]]:
    """Problems that move no guest: the key, the network and the reason of each."""
    links, no_ip = facts.links, "no IP on the {} network: a firewall, or a wrong address, netmask or route"
    checks = (
        ("storage:down", "", "the storage link is down", links.storage),
        ("production:down", "", "the production link is down", links.production),
        ("ping:down", "", "the ping address does not answer: until it does, no node takes over", links.ping),
        ("ip:blocked", "storage", no_ip, links.storage_ip or not links.storage),
        ("ip:blocked", "production", no_ip, links.production_ip or not links.production),
        ("config:differs", "", "the nodes' configuration differs", not facts.conflict),
        ("unfit:unable", "", "one of the nodes cannot start any guest", not (facts.me.unable or facts.peer.unable)),
    )
    return [(key, network, reason.format(network)) for key, network, reason, ok in checks if not ok]


def what_if(words: dict[str, str]) -> NodeFacts:
    """The facts of a healthy pair, except for those given. Raises ValueError for an unknown fact or value."""
    for name, value in words.items():
        if name not in FACTS:
            raise ValueError(f"{name}: no such fact; known are {', '.join(FACTS)}")
        if value not in FACTS[name]:
            raise ValueError(f"{name}={value}: expected {' or '.join(f'{name}={word}' for word in FACTS[name])}")
    is_so = {name: words.get(name, HEALTHY.get(name, good)) == good for name, (good, _) in FACTS.items()}
    lan = GONE if not (is_so["ping"] or is_so["production"]) else STEADY if is_so["steady"] else NEW
    seen = {name: is_so[name] for name in (*UP_DOWN, "unbroken", "starting")}
    return NodeFacts(
        links=Links(**seen, lan=lan),
        me=Side(lan, is_so["standby"], is_so["leaving"]),
        peer=Side(STEADY if is_so["peer.fit"] else GONE),
        maintenance=is_so["maintenance"],
        fence=is_so["fence"],
        proven=is_so["proven"],
    )
