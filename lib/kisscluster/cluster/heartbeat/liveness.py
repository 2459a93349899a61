"""Is the peer alive? Tracks sequence numbers, silence, pings and the peer's facts. Callers pass in the time."""

import math
import re
from bisect import bisect_right
from dataclasses import dataclass, field
from typing import NamedTuple

from kisscluster.base.state_names import Run, Var
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import GONE, LOST, NEW, PARTED, STEADY, Links
from kisscluster.cluster.heartbeat.contest import Contest, Terms
from kisscluster.cluster.heartbeat.gap_log import GapLog
from kisscluster.cluster.heartbeat.peer_identity import NETWORKS, Arrived, Identity
from kisscluster.cluster.heartbeat.peer_nic import FIRMWARE_TIME
from kisscluster.cluster.heartbeat.protocol import END, Facts, Payload, about, slices
from kisscluster.cluster.heartbeat.switch_witness import SwitchWitness

FRAMES = {network: f"{network}/frames" for network in NETWORKS}  # path names for raw Ethernet
TIMELESS = (Run.LOCAL.prefix, Run.DECISION)  # peer facts that stay valid when something changes here
MAX_BOOT_IDS = 4  # boot ids of the peer that we echo, in addition to the confirmed one
NUMBER = re.compile(r"\d{1,3}(\.\d{1,6})?")
TIMESTAMP = re.compile(r"\d{1,10}\.\d{3}")
MAX_PEER_FACTS = 20000  # several times what 500 guests need
FORWARDING_DELAY = 60.0  # seconds for which a switch port may forward nothing after the link comes up
DRBD_OUTLASTS = 3.0  # seconds by which DRBD's connection may outlast a dead peer's last heartbeat
MAX_UNREADABLE = 8  # 0.10 adds two datagrams of protocol 1 to each heartbeat while it does not hear us
HEAD_START = 1.2  # seconds in which a slow machine starts kc-quorum and kc-failover
MISSED = 3.5  # intervals of silence before that; a few lost heartbeats start nothing
PING_TIME = 0.1  # seconds in which a switch has usually answered
UNVERSIONED = "0.1"  # the release that reports no version
NEVER = -math.inf


@dataclass(frozen=True)
class Times:
    """Settings from kisscluster.conf, in seconds."""

    interval: float
    deadtime: float
    settle: float


@dataclass
class Path:
    """One path to the peer: a network by UDP, or by Ethernet frames."""

    arrived: float = NEVER  # time of the last authentic datagram
    # When we last heard the peer, even if it does not hear us. A peer that reports no LAN does not count here: unless
    # it hears us, it is isolated and cannot continue alone.
    voice: float = NEVER
    heard_at: float = NEVER  # time of the last datagram that echoed a recent one of ours
    echoed: float = 0.0  # when we sent the datagram that the peer last echoed
    mutual: int = 0  # from this seq on, our datagrams have echoed recent ones of the peer
    seen: dict[str, int] = field(default_factory=dict)


class Report(NamedTuple):
    """The peer's latest slice for the names from `first` up to the next report's `first`."""

    first: str
    seq: int
    echo: int  # the peer sent it after receiving this seq of ours
    end: str = ""
    facts: Facts | None = None  # for all names before `end`


class Liveness:
    """The state of one run of kc-heartbeat. It does no I/O."""

    def __init__(self, now: float, times: Times, cluster: str, names: tuple[str, str], boot: str) -> None:
        self.times = times
        self.cluster = cluster
        self.me, self.peer = names
        self.boot = boot
        self.seq = 0
        self.sent: dict[int, float] = {}  # seq: time sent, for recent datagrams
        self.floor = 1  # echoes below this seq are too old to count
        self.paths = {path: Path() for path in (*NETWORKS, *FRAMES.values())}
        self.peer_boot = ""
        self.unreadable = 0  # datagrams of protocol 1 in a row; no sign of life, as they may be replayed
        self.reported: Facts = {}  # the peer's latest facts
        self.reports = [Report("", -1, -1)]
        self.since: dict[str, int] = {}  # guest: the lowest seq that a valid report about it must echo
        self.local: Facts = {}
        self.announced: Facts = {}
        self.slices = slices({})
        self.switch = NEVER  # when the last answered ping was sent
        self.witness = SwitchWitness(times.interval)
        self.identity = Identity(times.interval, times.deadtime)
        self.cards = self.identity.cards  # the peer's NICs
        self.left = False  # the peer's last shutdown was planned
        self.assessed_boot = ""  # the peer's boot id for which its NICs were last assessed
        self.strange = NEVER  # when the peer's address last sent a datagram that failed authentication
        self.confirmed: set[float] = set()  # answered pings that were sent after the peer fell silent
        self.silent_since: float | None = now
        self.drbd_connected = False
        self.traced = False
        self.gives_way = False  # this is the node that must not win while the LAN parts the nodes
        self.parted = False  # both reach the ping address, but do not hear each other on the LAN
        self.fences = False  # the fence command runs, or has just switched the peer off
        self.ignored = NEVER  # when the last heartbeat arrived that we left unanswered for that reason
        self.started = now  # start of this run, or end of the last stall
        self.looped = now
        self.contest = Contest(now, self._terms())
        self.gaps = GapLog(now, self.contest)
        self.lan_since: float | None = None
        self.lan_lost = now - 2 * times.interval  # a LAN that was never seen is `gone` after one deadtime
        self.dropped = 0

    def receive(self, now: float, network: str, payload: Payload | None, sender: bytes = b"") -> bool:
        """Process a datagram (None: not authentic) from the MAC `sender`. True if the peer's facts may have changed."""
        if payload is not None:
            self.unreadable = 0
        if payload is None or (payload.cluster, payload.node, payload.network) != (self.cluster, self.peer, network):
            self.dropped += 1
            return False
        path, echo = self.paths[network], payload.heard.get(self.boot, -1)
        retired = self.identity.is_retired(payload.boot, echo)
        if retired and self.identity.is_stranger(sender):  # the peer's old machine, since replaced
            self.identity.overhear(now, payload.node, network.partition("/")[0], sender)
            return False
        if retired or payload.seq <= path.seen.get(payload.boot, -1):
            self.dropped += 1
            return False
        if not self.peer_boot:
            self.identity.compare(now, network, payload.heard, self.boot)
        if payload.boot != self.peer_boot and not self._is_peer(now, payload, sender):
            if network.startswith("storage"):
                path.voice = now  # whichever machine it is, the other end of the storage link is powered on
                self._sense(now)
            return False
        if self.keeps_win and not self._has_new_ahead(payload):
            self.ignored = now
            return False
        self._remember(path, payload)
        path.arrived = now
        network = network.partition("/")[0]
        if sender:
            self.identity.sources[network] = sender
        if payload.first == "":  # this slice has the facts about the node itself
            path.voice = NEVER if payload.facts.get(Run.LAN) in (LOST, GONE) else now
        self._update_parted(now, network, payload.facts.get(Run.LAN))
        if path.voice == now or echo in self.sent:
            self.contest.hear(now)
        if echo < self.floor:
            return False
        if now - path.echoed >= self.contest.terms.shorter_deadtime:
            path.mutual = self.seq + 1
        path.heard_at, path.echoed = now, self.sent.get(echo, 0.0)
        self.identity.confirm(network, sender)
        changed = self._merge_slice(payload, echo)
        if changed:
            self.contest.terms = self._terms()
        if echo >= path.mutual:  # the peer may have ignored an earlier datagram, and kept its win
            self._record_contact(now, path.echoed)
        return changed

    def note_fencing(self, now: float, until: float) -> None:
        """Call before reading what has arrived. A stall has also held the fence command up, so `until` may be wrong."""
        has_stalled = now - self.looped > self.lapse or now - self.started < self.times.deadtime
        self.fences = now < until or (self.fences and has_stalled)

    @property
    def keeps_win(self) -> bool:
        """A fence command cannot be taken back. The peer gets no echo meanwhile, so it cannot end its doubt."""
        return self.fences and self.contest.won

    def _has_new_ahead(self, payload: Payload) -> bool:
        """The peer may have continued alone all the same, because both nodes have won."""
        return any(name.startswith(Var.AHEAD.prefix) and name not in self.reported for name in payload.facts)

    def _sense(self, now: float) -> None:
        """Record a sign of life that we do not echo."""
        if not self.keeps_win:
            self.contest.hear(now)

    @property
    def peer_version(self) -> str:
        """Empty until the peer's facts about itself have arrived. Only the first 0.1 sends protocol 1 alone."""
        if self.unreadable > MAX_UNREADABLE:
            return UNVERSIONED
        return self.reported.get(Run.VERSION, UNVERSIONED if Run.LAN in self.reported else "")

    def _is_peer(self, now: float, payload: Payload, sender: bytes) -> bool:
        """Does this new boot id belong to the peer, and not to another machine with its name?"""
        storage, lan = (max(self.paths[name].arrived, self.paths[FRAMES[name]].arrived) for name in NETWORKS)
        arrived = Arrived(max(storage, lan), storage, self.started)
        hears_us = payload.heard.get(self.boot, -1) >= self.floor
        since = self.started + FORWARDING_DELAY if self.lan_since is None else self.lan_since
        listened = now - since >= self.times.deadtime
        return self.identity.recognise(now, payload, sender, arrived, hears_us or listened)

    def _update_parted(self, now: float, network: str, peers_lan: str | None) -> None:
        """A peer reports a lost LAN within a deadtime and two intervals. Without one it cannot win."""
        if network == "production" or peers_lan == GONE:
            self.parted = False
        elif self.lan_since is not None and peers_lan in (STEADY, NEW):
            since = max(self.lan_since, self.paths["production"].arrived, self.paths[FRAMES["production"]].arrived)
            self.parted |= now - since > self.contest.terms.peer_deadtime + 2 * self.contest.terms.peer_interval

    def _record_contact(self, now: float, echoed: float) -> None:
        """Count contact from when we sent the echoed datagram: a node that can only receive is dead to its peer.

        Contact is unbroken again once all of the peer's reports are recent.
        """
        oldest = min(echoed, self.sent.get(min(report.echo for report in self.reports), NEVER))
        self.contest.touch(echoed, informed=now - oldest < self.lapse)
        self.gaps.touch()

    def _remember(self, path: Path, payload: Payload) -> None:
        path.seen.pop(payload.boot, None)
        path.seen[payload.boot] = payload.seq
        for boot in [boot for boot in path.seen if boot != self.peer_boot][:-MAX_BOOT_IDS]:
            del path.seen[boot]

    def _merge_slice(self, payload: Payload, echo: int) -> bool:
        if payload.boot != self.peer_boot:
            self.identity.retire(self.peer_boot, payload.boot, self.seq)
            self.left = Run.LEAVING in self.reported
            self.peer_boot, self.reports = payload.boot, [Report("", -1, -1)]
        replaced = [
            self._report_for(payload.first),
            *(report for report in self.reports if payload.first < report.first < payload.end),
        ]
        if payload.first >= payload.end or any(payload.seq <= report.seq for report in replaced):
            return False
        others = [report for report in self.reports if not payload.first <= report.first <= payload.end]
        if payload.end < END:
            others.append(self._report_for(payload.end)._replace(first=payload.end))
        self.reports = sorted([*others, Report(payload.first, payload.seq, echo, payload.end, payload.facts)])
        oldest, before = min(report.echo for report in replaced), self.reported
        # Usually the slice repeats what arrived on another path or one interval ago.
        old = replaced[0]
        is_same_slice = (old.first, old.end, old.facts) == (payload.first, payload.end, payload.facts)
        if len(replaced) > 1 or not is_same_slice:
            retained = {fact: value for fact, value in before.items() if not payload.first <= about(fact) < payload.end}
            self.reported = dict([*retained.items(), *payload.facts.items()][:MAX_PEER_FACTS])
        fresh = oldest < self.changed and any(oldest < since <= echo for since in self.since.values())
        return fresh or self.reported != before

    def _report_for(self, name: str) -> Report:
        return self.reports[bisect_right(self.reports, name, key=lambda report: report.first) - 1]

    def loop(self, now: float, local: dict[str, str]) -> None:
        """Call once per interval and after every event. `local` holds this node's facts."""
        if now - self.looped > self.lapse:
            self._after_stall(now)
        self.looped = now
        self.sent = {seq: when for seq, when in self.sent.items() if now - when < self.max_echo_age}
        self.floor = max(self.floor, min(self.sent, default=self.seq + 1))
        self.notice(local)
        self._assess_nics(now)
        self._update_silence(now)
        self._update_lan(now)
        self._update_contest(now)
        self.witness.hear(now, self.reported.get(Run.LAN) == LOST and self.alive(now))

    def notice(self, local: Facts) -> None:
        """Take in this node's facts. A change for a guest invalidates the peer's reports on it ("New facts only").

        A new `ahead` marker does not: the final check after it needs these reports ("Mark first, check second").
        """
        if local == self.local:
            return
        for name, _ in set(local.items()) ^ set(self.local.items()):
            kind, _, vm = name.partition("/")
            ahead_was_removed = kind == Var.AHEAD and name not in local
            if kind in (Run.DRBD, Run.CLAIM, Run.EVEN, Run.YIELDS) or ahead_was_removed:
                self.since[vm] = self.seq + 1
            elif name == Run.LEAVING:  # leaving depends on the peer's markers, so require fresh reports
                guests = [about(fact) for fact in local if fact.startswith(Run.DRBD.prefix)]
                self.since |= dict.fromkeys(guests, self.seq + 1)
        reports = [Drbd.parse(value) for name, value in local.items() if name.startswith(Run.DRBD.prefix)]
        self.drbd_connected = any(report is not None and report.connected for report in reports)
        self.local = dict(local)

    def _assess_nics(self, now: float) -> None:
        """Learn which peer NICs answer ARP while it is off, from its next boot time or from kc-fence --confirm."""
        age, report = self.reported.get(Run.AGE, ""), self.local.get(Run.CONFIRMED, "")
        if self.assessed_boot != self.peer_boot and NUMBER.fullmatch(age):
            self.assessed_boot, start = self.peer_boot, now - float(age)
            watched = self.left and self.lan_since is not None and self.lan_since < start - FIRMWARE_TIME
            for card in self.cards.values():
                card.judge(start, watched)
        if TIMESTAMP.fullmatch(report) and float(report) > self.contest.contact:
            for card in self.cards.values():
                card.always |= card.throughout(float(report), float(report) + self.times.deadtime)

    def _after_stall(self, now: float) -> None:
        """After a stall, queued datagrams may be old. Only echoes of what we send from now on count."""
        self.floor = self.seq + 1
        self.started = self.lan_lost = now
        self.lan_since = None

    def _update_silence(self, now: float) -> None:
        traced = self.trace(now)
        trace_has_ended = self.traced and not traced
        if self.alive(now):
            self.silent_since = None
            self.confirmed = set()
        elif self.silent_since is None or trace_has_ended:
            self.silent_since = now
            self.confirmed = set()
        self.traced = traced

    def _update_contest(self, now: float) -> None:
        only_drbd_passes = self.drbd_connected and not self.answers(now)
        if only_drbd_passes and now - self.contest.contact > DRBD_OUTLASTS + 2 * self.times.interval:
            self._sense(now)
        # An unsupported peer that reports no interval takes over without a contest, so it may always have won
        self.contest.doubts |= Run.INTERVAL not in self.reported
        self.contest.doubts |= self.parted and self.gives_way  # both could win, so only one may
        self.contest.judge(now)
        self.gaps.loop(now)

    def _update_lan(self, now: float) -> None:
        has_lan = now - self.switch < self.times.deadtime or self.up(now, "production")
        if not has_lan:
            if self.lan_since is not None:
                self.lan_lost = now
            self.lan_since = None
        elif self.lan_since is None:
            self.lan_since = now
            if not self.peer_boot:  # listen first: the LAN may reveal that another machine has this node's place
                self.started = max(self.started, now - self.times.interval)

    def _terms(self) -> Terms:
        def setting(name: str, default: float) -> float:
            text = self.reported.get(name, "")
            return float(text) if NUMBER.fullmatch(text) and float(text) else default

        mine = self.times
        peers = setting(Run.INTERVAL, mine.interval), setting(Run.DEADTIME, mine.deadtime)
        return Terms(mine.interval, mine.deadtime, *peers)

    @property
    def unbroken(self) -> bool:
        return self.contest.unbroken

    @property
    def lapse(self) -> float:
        """The age at which a report is old: half of the shorter deadtime of the two nodes."""
        return self.contest.terms.shorter_deadtime / 2

    @property
    def max_echo_age(self) -> float:
        """The maximum age of an echoed datagram. Even a fresh echo can be one interval old."""
        return self.times.deadtime + self.times.interval

    def up(self, now: float, network: str) -> bool:
        """Do the nodes hear each other on this network, by UDP or by frames?"""
        return any(self.both_ways(now, path) for path in (network, FRAMES[network]))

    def both_ways(self, now: float, path: str) -> bool:
        """Do we hear the peer on this path, and do its echoes show that it hears us?"""
        known = self.paths[path]
        return now - known.heard_at < self.times.deadtime and now - known.echoed < self.max_echo_age

    def arrives(self, now: float, path: str) -> bool:
        return now - self.paths[path].arrived < self.times.deadtime

    def voice(self, now: float, path: str, seconds: float) -> bool:
        """Have we heard the peer on this path within `seconds`, even if it does not hear us?"""
        return now - self.paths[path].voice < seconds

    def alive(self, now: float) -> bool:
        return any(self.up(now, network) for network in NETWORKS)

    def ping_up(self, now: float) -> bool:
        """While the peer is silent, only pings sent since the silence began prove that this node is connected.

        Without a sign of life the vote makes the peer dead, so it waits for the end of the contest.
        """
        if self.contest.is_open and not self.trace(now):
            return False
        fresh = now - self.switch < self.times.deadtime
        return fresh and (self.silent_since is None or len(self.confirmed) >= 2)

    def trace(self, now: float) -> bool:
        """Is there any sign of life from the peer's machine? Its silence begins when the last one expires.

        One-way contact expires just before the links go down, so that readers see one change instead of two.
        """
        voice = any(self.voice(now, path, self.times.deadtime - self.times.interval / 2) for path in self.paths)
        return self.alive(now) or voice or self.ignores(now) or self.drbd_connected or self.answers(now)

    def ignores(self, now: float) -> bool:
        """Does the peer send heartbeats that get no answer, because it is being fenced?"""
        return now - self.ignored < self.times.deadtime and not self.alive(now)

    def answers(self, now: float) -> bool:
        """Does the peer's kernel answer ARP?"""
        return any(card.lives(now, self.times.deadtime) for card in self.identity.answering(self.peer))

    def quiet(self, now: float) -> bool:
        """Has the peer missed a heartbeat? ARP probes then start, before their result is needed."""
        return not any(self.voice(now, path, 2 * self.times.interval) for path in self.paths)

    def lan(self, now: float) -> str:
        """Return this node's LAN state. It is `gone` only when the peer's last ping reply would have expired too."""
        if self.lan_since is not None:
            return STEADY if now - self.lan_since >= self.times.settle else NEW
        return GONE if now - self.lan_lost >= self.times.deadtime + 2 * self.times.interval else LOST

    def member(self, now: float) -> bool:
        """Is this machine a member of the pair, as far as it knows?"""
        return self.peer_boot != "" or not self.identity.is_doubtful(now)

    def wants_ping(self) -> bool:
        """Is the peer silent, with fewer than two pings answered since?"""
        return self.silent_since is not None and len(self.confirmed) < 2

    def falls_silent(self, now: float) -> bool:
        """Does the peer's deadtime end soon, or has it just ended, and the first pings since are still under way?"""
        if self.silent_since is not None:
            return self.wants_ping() and now - self.silent_since < PING_TIME
        left = max(path.heard_at for path in self.paths.values()) + self.times.deadtime - now
        return left < min(HEAD_START, self.times.deadtime - MISSED * self.contest.terms.peer_interval)

    def links(self, now: float) -> Links:
        gap, gap_seconds = ("", 0.0) if self.unbroken or self.alive(now) else self.gaps.doubt()
        if gap and self.parted and self.gives_way:
            gap, gap_seconds = PARTED, 0.0
        return Links(
            storage=self.up(now, "storage"),
            production=self.up(now, "production"),
            ping=self.ping_up(now),
            trace=self.trace(now),
            unbroken=self.unbroken,
            starting=now - self.started < self.times.deadtime,
            lan=self.lan(now),
            silence=0.0 if self.silent_since is None else self.silent_since,
            secret=self.alive(now) or now - self.strange >= self.times.deadtime,
            member=self.member(now),
            answered=not self.ignores(now),
            gap=gap,
            gap_seconds=gap_seconds,
            **{f"{network}_ip": self.both_ways(now, network) for network in NETWORKS},
        )

    def answered(self, now: float, target: str, sent: float) -> None:
        """Record the reply to a probe sent at `sent`. `target` is a network for ARP, anything else for a ping."""
        if target in self.cards:
            card = self.cards[target]
            card.answered(sent)
            if not card.always and card in self.identity.answering(self.peer):
                self._sense(sent)
            return
        self.gaps.answered(now, sent)
        if self.lan_since is not None and sent >= self.lan_since:  # or the peer has ignored this ping's heartbeat
            self.contest.answered(now, sent)
        self.switch = max(sent, self.switch)
        self.witness.answered(sent)
        if self.silent_since is not None and sent >= self.silent_since:
            self.confirmed.add(sent)

    def peer_facts(self) -> Facts:
        """Return the peer's facts, except those about a guest that predate the last change here."""
        if self.knows_all:
            return self.reported
        reported = self.reported.items()
        return {name: value for name, value in reported if name.startswith(TIMELESS) or self.knows(about(name))}

    @property
    def changed(self) -> int:
        """The first seq that reflects all local changes for all guests."""
        return max(self.since.values(), default=0)

    @property
    def knows_all(self) -> bool:
        """Are the peer's reports on all guests newer than the last change here?"""
        return min(report.echo for report in self.reports) >= self.changed

    def knows(self, vm: str) -> bool:
        """Is the peer's report on this guest newer than the last change here?"""
        return self._report_for(vm).echo >= self.since.get(vm, 0)

    def speak(self, now: float, facts: Facts) -> list[Payload]:
        """Return the datagrams to send now on all paths, changed slices first."""
        if facts != self.announced:
            news = {about(name) for name, _ in set(facts.items()) ^ set(self.announced.items())}
            self.slices = sorted(slices(facts), key=lambda part: not any(part[0] <= name < part[1] for name in news))
            self.announced = dict(facts)
        out = [self._payload(now, path, part) for part in self.slices for path in self.paths]
        if self.identity.others or not self.member(now):  # machines with the same name must detect each other
            lan = {name: value for name, value in facts.items() if name == Run.LAN}
            out += [self._payload(now, path, ("", "", lan)) for path in FRAMES.values()]
        return out

    def _payload(self, now: float, network: str, part: tuple[str, str, Facts]) -> Payload:
        self.seq += 1
        self.sent[self.seq] = now
        first, end, facts = part
        # A non-member must not report what it hears on the LAN: that would make a real node doubt its membership.
        heard = dict(self.paths[network].seen) if network.startswith("storage") or self.member(now) else {}
        return Payload(self.cluster, self.me, network, self.boot, self.seq, heard, facts, first, end)
