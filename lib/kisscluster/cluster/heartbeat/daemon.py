"""kc-heartbeat's loop: heartbeats by UDP and by frames, pings, the systemd watchdog."""

import os
import selectors
import sys
from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from math import inf

import kisscluster.base.alarm_catalogue  # noqa: F401 - now, because the disk may be dead when it is needed
from kisscluster import VERSION
from kisscluster.base import clock, journal
from kisscluster.base.config import Config
from kisscluster.base.finding import finding
from kisscluster.base.sd_notify import notify
from kisscluster.base.state import RunState, VarState
from kisscluster.base.state_names import Flags, Run, Wakeup
from kisscluster.base.state_types import Whose
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import LOST
from kisscluster.cluster.decide.migration.protocol import LEFT
from kisscluster.cluster.decide.quorum import ALL_WELL
from kisscluster.cluster.decide.sync_marks import ahead_lags
from kisscluster.cluster.heartbeat.disk_watch import DiskWatch, promise
from kisscluster.cluster.heartbeat.ethernet import ArpProbe, Frames
from kisscluster.cluster.heartbeat.exchange_facts import FactExchange, copy_of
from kisscluster.cluster.heartbeat.liveness import FRAMES, Liveness, Times
from kisscluster.cluster.heartbeat.peer_identity import NETWORKS
from kisscluster.cluster.heartbeat.ping import Pinger
from kisscluster.cluster.heartbeat.protocol import OLD_MAGIC, Payload, about, is_signed
from kisscluster.cluster.heartbeat.sockets import REAL, System
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import failover_stalled, notify_stalled, tick_stalled

MAX_DATAGRAMS = 2000  # per loop, so that a flood cannot keep us from sending
MAX_REPLIES = 50
LOG_INTERVAL = 10.0  # seconds
TOGETHER = 0.01  # seconds within which links that fall silent make one change
MIGRATION_POLL = 0.1  # seconds; each step of a migration would otherwise wait for the next heartbeat
FLUSH_POLL = 0.01  # seconds; a guest is paused until its sender hears of the flush here
UPTIME_WINDOW = 1.0  # seconds for which our uptime is sent to a peer that hears us again
MAX_UPTIME = 900.0  # seconds; a longer uptime is of no use to the peer, and is not sent
LULL = 3.0  # seconds without a change, so that a failover or a fence handler has the CPU to itself
# Seconds. For RECENT after a change, kc-failover is woken every OFTEN: some rules depend only on a fact's age
RECENT, OFTEN = 60.0, 5.0
UNSETTLED = 10.0  # seconds between two wake-ups after that, while anything is pending or wrong; else the timers do
URGENT = (Run.HUNG.prefix, Run.NO_RESET, Run.LOCAL.peer.prefix, Run.YIELDS.peer.prefix)
TROUBLES = (Run.WRONG.prefix, Run.FREEZING.prefix, Run.MISSED.prefix)
# Flags that must be saved here before the node that set them goes away
PEER_FLAGS = tuple(
    Run.LOCAL.peer / start
    for start in (Flags.STOPPED.prefix, Flags.UNFINISHED.prefix, Flags.GENERATION.prefix, Flags.MAINTENANCE)
)


class Daemon:
    def __init__(self, config: Config, key: bytes, run: RunState, state: VarState, system: System = REAL) -> None:
        self.config = config
        self.key = key
        self.run_dir = run
        self.system = system
        times = Times(config.interval, config.deadtime, config.settle)
        names = config.me.name, config.peer.name
        self.liveness = Liveness(clock.boottime(), times, config.cluster, names, system.token(16))
        awaits_proof = config.me.fence and config.peer.fence and not config.fence_timeout  # then votes alone never win
        self.liveness.gives_way = config.me.name > config.peer.name and not awaits_proof
        mine, peers = config.me._asdict(), config.peer._asdict()
        self.sockets = {network: system.socket(mine[network], config.port, peers[network]) for network in NETWORKS}
        # A second kc-heartbeat has failed to bind by now, before it could remove the first one's facts
        self.exchange = FactExchange(run, state, not config.second, kernel.read)
        self.peers = {network: (peers[network], config.port) for network in NETWORKS}
        self.liveness.cards.update(self.exchange.cards())
        self.frames = system.frames({network: mine[network] for network in NETWORKS})
        self.frames.peers = self.liveness.identity.sources
        self.pinger = system.pinger(mine["production"], os.getpid())
        self.disks = DiskWatch(config, system.reset, self._log)
        self.arp_probes: dict[str, ArpProbe] = {}
        self.selector = system.selector()
        for network, sock in self.sockets.items():
            self.selector.register(sock, selectors.EVENT_READ, network)
        self.watched: dict[str, int] = {}
        self._watch("frames", self.frames)
        self.ticked = -inf
        self.asked: float | None = None  # the silence of the peer that last caused an immediate ping
        self.peer_absent_at = 0.0  # when the peer was last not alive
        self.news, self.look = -inf, inf  # the last change, and the next deferred wake-up
        self.is_early = False  # Run.EARLY exists
        self.local: dict[str, str] = {}
        self.logged: dict[str, float] = {}
        if self.frames.fileno() < 0:
            self._log("no frames can be sent: a firewall between the nodes would block all heartbeats")

    def forever(self, alive: Callable[[], bool] = lambda: True) -> None:
        """Run while `alive` returns true. The sockets are already bound, so systemd gets READY=1 at once."""
        notify("READY=1\nSTATUS=listening")
        while alive():
            self.once()

    @property
    def due(self) -> float:
        """The time of the next tick."""
        return self.liveness.contest.next_ping(self.ticked)

    def once(self) -> None:
        now = clock.boottime()
        notify("WATCHDOG=1")
        leaving_lan = Run.SWITCH in self.liveness.reported and self.liveness.alive(now)
        migrating = leaving_lan or bool(self.exchange.migrations)
        arriving = [about(name) for name in self.exchange.migrations if name.startswith(Run.UNFLUSHED.prefix)]
        is_awaited = any(self.liveness.reported.get(Run.OUTGOING / vm) == LEFT for vm in arriving)
        poll = FLUSH_POLL if is_awaited else MIGRATION_POLL if migrating else 1
        events = self.selector.select(max(0.0, min(self.due, self._deadline(now), now + poll) - now))
        self.liveness.note_fencing(clock.boottime(), self.exchange.fencing_ends())
        news = migrating and self.exchange.migrations_changed()
        for key, _ in events:
            news |= self._read(key.data)
        now = clock.boottime()
        tick = now >= self.due
        before = self.liveness.alive(now), self.liveness.silent_since
        local = self.exchange.local(self.liveness) if tick or news else self.local
        self.liveness.loop(now, local)
        if tick or news:
            self._round(now, local, tick)
        elif before != (self.liveness.alive(now), self.liveness.silent_since):
            self._round(now, self.exchange.local(self.liveness), tick=False, speak=self.liveness.wants_ping())
        elif self.exchange.written.get(Run.LINKS) != str(self.liveness.links(now)):
            self._publish(now)

    def _round(self, now: float, local: dict[str, str], tick: bool, speak: bool = True) -> None:
        """Update the markers and state files, then send heartbeats and pings.

        Heartbeats go out every interval, when our facts change, and in reply to news. The peer needs that reply before
        its facts about a change count, so it must not wait for an interval. Each ping follows a heartbeat, so that two
        nodes that reach the ping address hear each other.
        """
        before = self.local
        if tick:
            self.frames.find()
            self.disks.look(now)
        self.local = self.exchange.mark(self.liveness, local)
        if self.disks.hung:
            self.disks.judge(now, self.liveness.links(now), self.local, self.liveness.peer_facts())
        self._publish(now)
        if speak or self.local != before:
            self._speak(now)
        if tick:
            self.ticked = now
            self._ping()
            self._ask_machine(now)
        elif self.liveness.witness.asked == now:  # the peer has just reported a lost LAN, and its guests wait
            self._ping()
        if self.liveness.wants_ping() and self.asked != self.liveness.silent_since:
            self._ping()
            self._ping()
            self.asked = self.liveness.silent_since

    def _publish(self, now: float) -> None:
        """Write the state files. Urgent changes wake kc-failover at once; the others wait for a lull.

        A failover or a freeze changes DRBD's state several times, and each wake-up would compete with it for the CPU.
        """
        changed = self.exchange.publish(now, self.liveness, self.local, self.disks.facts)
        if changed:
            self.news, self.look = now, now + LULL  # continuous changes are left to the tick
        if "links" in changed and self.liveness.peer_boot and not self.liveness.alive(now):
            self._log(journal.PEER_SILENT)
        urgent = any(name.startswith(URGENT) or "/Diskless" in self.local.get(name, "") for name in changed)
        urgent = urgent or self._marks_lag(now, changed)
        if urgent or Run.LINKS in changed:
            self._wake("failover")
        self._start_early(now, not urgent and self.liveness.falls_silent(now))
        # A peer whose disk hangs waits for our decision, and its reset must be recorded
        is_news = not changed.isdisjoint((Run.LINKS, Run.SENT_NO_RESET.peer))
        hangs = is_news and Run.SENT_NO_RESET in self.liveness.reported
        if hangs or any(name.startswith(PEER_FLAGS) for name in changed):
            self._wake("quorum")
        if now >= self.look:
            # A guest that waits for its turn also waits for a timer: kisscluster.conf(5), `pause`
            waits_for_time = now - self.news < RECENT or self.run_dir.has(Run.TURN)
            if waits_for_time or not self._is_quiet():
                self._wake("failover", "quorum")
            self.look = now + (OFTEN if waits_for_time else UNSETTLED)
        self._complain(now)

    def _start_early(self, now: float, wanted: bool) -> None:
        """Let kc-quorum and kc-failover start now, and wait for the facts. A run that is already due must not wait."""
        with suppress(OSError):  # they then start in time
            if self.is_early and not wanted:
                self.is_early = False
                self.run_dir.remove(Run.EARLY)
            elif wanted and not self.is_early and self.liveness.alive(now) and not self._has_woken():
                self.run_dir.touch(Run.EARLY)
                self.is_early = True
                self._wake("failover")

    def _has_woken(self) -> bool:
        return any(self.run_dir.has(folder / "failover") for folder in (Run.WAKE, Run.HEARTBEAT))

    def _is_quiet(self) -> bool:
        """Nothing is pending or wrong, so no rule waits for time to pass."""
        if self.local.get(Run.DECISION) != str(ALL_WELL) or self.run_dir.read(Run.PLAN) != "none":
            return False
        disks = [Drbd.parse(line) for name, line in self.local.items() if name.startswith(Run.DRBD.prefix)]
        has_trouble = any(name.startswith(TROUBLES) for name in self.local)
        is_watched = any(map(self.run_dir.names, (Run.SILENT, Run.BACKUP)))
        return all(disk and disk.connected for disk in disks) and not (has_trouble or is_watched)

    def _marks_lag(self, now: float, changed: set[str]) -> bool:
        """Our marker `ahead` must be set or removed. A link failure before that would stop or reset the wrong node."""
        of_disks = [name for name in changed if Run.DRBD.prefix in name or Run.EVEN.prefix in name]
        vms = {about(name.removeprefix(Whose.PEERS)) for name in of_disks}
        theirs = self.liveness.peer_facts() if vms else {}
        leaving = Run.LEAVING in theirs and self.liveness.alive(now)
        return any(ahead_lags(copy_of(self.local, vm), copy_of(theirs, vm), leaving) for vm in vms)

    def _deadline(self, now: float) -> float:
        """When the next link falls silent, if nothing arrives."""
        heard = [path.heard_at for path in self.liveness.paths.values()]
        heard += [card.last for card in self.liveness.cards.values()]
        ends = [when + self.config.deadtime for when in heard]
        first = min((end for end in ends if end > now), default=inf)
        return max((end for end in ends if first <= end < first + TOGETHER), default=inf) + 0.001

    def _read(self, source: str) -> bool:
        """Return true if the peer's facts may have changed, or if the peer waits for this reply to our ping."""
        if source == "ping":
            before = self._switch_works()
            for sent in self.pinger.answers(MAX_REPLIES):
                self.liveness.answered(clock.boottime(), "switch", sent)
            return self._switch_works() != before
        if source in self.arp_probes:
            if (asked := self.arp_probes[source].answered(MAX_DATAGRAMS)) is not None:
                self.liveness.answered(clock.boottime(), source.removeprefix("arp/"), asked)
            return False
        if source == "frames":
            return self._listen(self._frame)
        return self._listen(lambda: self._datagram(source))

    def _switch_works(self) -> bool:
        return self.liveness.witness.confirms(self.liveness.contest.terms.peer_deadtime)

    def _listen(self, read: Callable[[], tuple[str, Payload | None, bytes]]) -> bool:
        news = False
        for _ in range(MAX_DATAGRAMS):
            try:
                path, message, sender = read()
            except BlockingIOError:
                break
            except OSError:
                continue
            if not path:
                continue  # of protocol 1, or for another pair, which broadcasts while one of its nodes is off
            news |= self.liveness.receive(clock.boottime(), path, message, sender)
        return news

    def _datagram(self, network: str) -> tuple[str, Payload | None, bytes]:
        datagram, sender = self.sockets[network].recvfrom(65535)
        message = self.system.unseal(self.key, datagram) if sender == self.peers[network] else None
        if message is None and sender == self.peers[network]:
            if is_signed(self.key, datagram, OLD_MAGIC):
                self.liveness.unreadable += 1
                return "", None, b""
            self.liveness.strange = clock.boottime()
        return network, message, b""

    def _frame(self) -> tuple[str, Payload | None, bytes]:
        datagram, interface, sender = self.frames.receive()
        message = self.system.unseal(self.key, datagram)
        network = next((name for name, path in FRAMES.items() if message and path == message.network), "")
        if message is None or message.cluster != self.config.cluster or not self.frames.is_there(network, interface):
            return "", None, b""
        if message.node == self.config.me.name and message.boot != self.liveness.boot:
            self.liveness.identity.hear_namesake(clock.boottime(), message, sender, bool(self.liveness.peer_boot))
        return (message.network, message, sender) if message.node == self.config.peer.name else ("", None, b"")

    def _speak(self, now: float) -> None:
        """Send on every path. A broadcast, used while the peer is not heard there, carries only local/lan."""
        for payload in self.liveness.speak(now, self._facts_to_send(now)):
            path = payload.network
            network = path.partition("/")[0]
            try:
                if path == network:
                    self.sockets[network].sendto(self.system.seal(self.key, payload), self.peers[network])
                    continue
                broadcast = not self.liveness.arrives(now, path) or payload.first == payload.end
                lan = {name: value for name, value in payload.facts.items() if name == Run.LAN}
                message = replace(payload, facts=lan, end=payload.first) if broadcast else payload
                self.frames.send(network, self.system.seal(self.key, message), broadcast)
            except OSError as error:
                self._log(f"{path}: cannot send: {error.strerror}")

    def _facts_to_send(self, now: float) -> dict[str, str]:
        """The facts to send. A node that cannot write to /run reports a lost LAN, so it is given no guest."""
        lan = self.liveness.lan(now) if self.exchange.published else LOST
        faults: dict[str, str] = {}
        if not self.exchange.published:
            faults[Run.WRONG / "run"] = str(finding("run:unwritable", self.run_dir.root))
        elif why := failover_stalled(self.run_dir, now):
            faults[Run.WRONG / "idle"] = str(why)
        elif why := tick_stalled(self.run_dir, now):
            faults[Run.WRONG / "tick"] = str(why)
        if why := notify_stalled(self.run_dir, now):
            faults[Run.WRONG / "notify"] = str(why)
        if not self.liveness.alive(now):
            self.peer_absent_at = now
        age = self.peer_absent_at - self.system.began
        fresh: dict[str, str] = {}
        if now - self.peer_absent_at < UPTIME_WINDOW and age < MAX_UPTIME:
            fresh[Run.AGE] = f"{age:.1f}"
        lasting: dict[str, str] = {Run.LAN: lan, Run.DEADTIME: f"{self.config.deadtime:g}", Run.VERSION: VERSION}
        lasting |= {Run.INTERVAL: f"{self.config.interval:g}", Run.HAS_DRILL: ""}  # 0.10 needs the latter for a drill
        if Run.SENT_NO_RESET in self.liveness.reported:
            fresh |= promise(self.liveness.links(now))
        if self._switch_works():
            fresh[Run.SWITCH] = ""
        if others := self.liveness.identity.duplicates(now):
            lasting[Run.DUPLICATES] = others
        return {**self.local, **self.disks.facts, **faults, **fresh, **lasting}

    def _ping(self) -> None:
        now, rival = clock.boottime(), self.liveness.identity.has_rival(self.config.me.name)
        if rival and self.liveness.member(now) and "production" in self.frames.there:
            # The switch may know our address from this node's old machine: update it first
            arp_probe = self.system.arp_probe(self.frames.interfaces["production"], self.config.ping, None)
            arp_probe.ask(now, self.config.me.production)
            arp_probe.close()
        self.liveness.contest.asked(now)
        self.pinger.ask(self.config.ping, now)
        self._watch("ping", self.pinger)

    def _ask_machine(self, now: float) -> None:
        """Ask by ARP: a peer that has just missed a heartbeat may still have a running kernel."""
        quiet = self.liveness.quiet(now)
        for network in NETWORKS:
            source = f"arp/{network}"
            arp_probe = self.arp_probes.get(source)
            if arp_probe and (not quiet or arp_probe.has_moved(self.frames.interfaces.get(network))):
                self._watch(source, None)
                self.arp_probes.pop(source).close()
                arp_probe = None
            if quiet and arp_probe is None and network in self.frames.interfaces:
                interface, owner = self.frames.interfaces[network], self.liveness.cards[network].address
                arp_probe = self.arp_probes[source] = self.system.arp_probe(interface, self.peers[network][0], owner)
                self._watch(source, arp_probe)
            if arp_probe:
                named = arp_probe.owner or network in self.frames.there
                arp_probe.ask(now, self.config.me._asdict()[network] if named else "0.0.0.0")

    def _watch(self, source: str, socket: Frames | Pinger | ArpProbe | None) -> None:
        """Keep the selector in step with a socket that may appear, change or close."""
        number, old = socket.fileno() if socket else -1, self.watched.get(source, -1)
        if number == old:
            return
        if old >= 0:
            self.selector.unregister(self.watched.pop(source))
        if number >= 0:
            self.watched[source] = number
            self.selector.register(number, selectors.EVENT_READ, source)

    def _wake(self, *commands: Wakeup) -> None:
        try:
            for command in commands:
                self.run_dir.flag(Run.WAKE / command)
        except OSError:
            self.exchange.failed += 1

    def _complain(self, now: float) -> None:
        if self.liveness.dropped:
            count = self.liveness.dropped
            why = "late, replayed, not for this node, or signed with another secret"
            if self._log(f"dropped datagrams that were {why}", f": {count}"):
                self.liveness.dropped = 0
        if self.exchange.failed and self._log("cannot write state files: is /run full?"):
            self.exchange.failed = 0

    def _log(self, line: str, detail: str = "") -> bool:
        """Log each kind of line at most once in LOG_INTERVAL."""
        now = clock.boottime()
        if now - self.logged.get(line, -LOG_INTERVAL) < LOG_INTERVAL:
            return False
        self.logged[line] = now
        with suppress(OSError):
            os.write(sys.stderr.fileno(), f"{line}{detail}\n".encode())
        return True
