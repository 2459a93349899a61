"""DRBD between the two simulated machines: the rules of the stand-in's model, in virtual time.

What is written is known by number, and every number knows which one it replaced: so an acknowledged write that is
missing under a later one is seen at once.
"""

from __future__ import annotations

import itertools
import random
from collections import deque
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache
from typing import Any

from kisscluster.cluster.decide.drbd_state import Drbd
from tests.lab.standin.handshake import Hello, winner
from tests.lab.standin.model import Resource
from tests.lab.standin.terms import Conn, Disk, Effect, Fencing, Meta, Options, Refused, Role, Step, outdated
from tests.scenario.language import NODES
from tests.scenario.sim.backing import Backing
from tests.scenario.sim.clock import Clock, Life, Task, Timer

OPTIONS = Options(Fencing.STONITH, False, "discard-zero-changes", True)
KO = 21.0  # seconds after which a node drops a peer that confirms no write: `ko-count` times `timeout`
GARBAGE = -1  # the content of a copy that is half overwritten


@dataclass
class Pace:
    """How long things take, in seconds; a search draws them."""

    notice: tuple[float, float] = (1.6, 1.6)  # until a kernel misses its peer (docs/dev/drbd.md, "Detection")
    seek: tuple[float, float] = (0.5, 0.5)
    resync: float = 1.0
    message: float = 0.0005


@dataclass
class History:
    """Which write replaced which, and the last write that was acknowledged to a guest."""

    parents: dict[int, int] = field(default_factory=dict)
    acknowledged: int = 0
    numbers: itertools.count[int] = field(default_factory=lambda: itertools.count(1))

    def contains(self, content: int, write: int) -> bool:
        """Does a copy that holds this content have that write?"""
        while content > write:
            content = self.parents.get(content, GARBAGE)
        return content == write


@cache
def _parsed(conn: Conn, role: Role, peer_role: Role, disk: Disk, peer_disk: Disk, frozen: bool) -> Drbd | None:
    return Drbd.parse(f"{conn} {role}/{peer_role} {disk}/{peer_disk} {'s' if frozen else 'r'}")


class Side:
    """One node's half of a VM's mirrored disk."""

    def __init__(self, mirror: Mirror, node: str) -> None:
        self.mirror, self.node = mirror, node
        self.meta = Meta(current=0x1000, consistent=True, up_to_date=True)
        self.content = 0
        self.outdated = -99.0  # when it last was
        self.broken = False  # the disk below answers with errors
        self.is_late = False  # a boot does not find the disk below
        self.missing = False  # so it does not exist now
        self.backing = Backing(mirror.clock)
        self.released = False  # it was frozen, and a handler's answer let the writes go
        self.state: Resource | None = None
        self.life: Life | None = None
        self.linked_to: Side | None = None
        self.connection = object()
        self.outbox: deque[tuple[object, float, Callable[[Side], object]]] = deque()
        self.noticing: Timer | None = None
        self.waiting: list[Callable[[], object]] = []
        self.unacknowledged: dict[int, Callable[[bool], object]] = {}
        self.asking: Task | None = None
        self.announced: tuple[Role, Disk] | None = None
        self.attaches = 0  # each reaches the peer at once, and so voids the states that are still on their way

    @property
    def peer(self) -> Side:
        return self.mirror.sides[NODES[1 - NODES.index(self.node)]]

    # What can be seen

    def drbd(self) -> Drbd | None:
        """As /proc/drbd has it; None while the resource is not up."""
        if self.state is None or self.state.unconfigured:
            return None
        state = self.state
        return _parsed(state.conn, state.role, state.peer_role, state.disk, state.peer_disk, state.frozen)

    def was_outdated(self, within: float) -> bool:
        """It still is, or a resync has ended that only so many seconds ago."""
        still = self.state is not None and self.state.disk is Disk.OUTDATED
        return still or self.mirror.clock.now - self.outdated <= within

    # Up and down

    def up(self, life: Life) -> None:
        """Create the resource, without a disk and a connection."""
        self.life = life
        self.state = Resource(self.meta, OPTIONS, self.mirror.fresh, self.node == NODES[0])
        self.mirror.clock.after(0, life, self._seek)

    def gone(self) -> None:
        """The machine's power is off: what was on its way is lost."""
        self.backing.power_off()
        if self.state is None:
            return
        if (peer := self.linked_to) and peer.state and not peer.state.has_disk and self.state.has_disk and self.outbox:
            peer.state.exposed = self.meta.current  # a new identifier is sent at once, however slow the network is
        self.state = self.life = None
        self.waiting.clear()
        self.unacknowledged.clear()
        self.asking = None
        self._hang_up()

    def _seek(self) -> None:
        if self.state is None or self.life is None:
            return
        if self.state.conn is Conn.WAITING and NODES[0] == self.node:
            self.mirror.meet()
        self.mirror.clock.after(self.mirror.rng.uniform(*self.mirror.pace.seek), self.life, self._seek)

    # After every change

    def settle(self, effects: list[Effect] | None = None) -> None:
        """Make the world agree with the state."""
        for effect in effects or []:
            self._carry_out(effect)
        state = self.state
        if state is None:
            return
        if state.disk is Disk.OUTDATED:
            self.outdated = self.mirror.clock.now
        announced = (state.role, state.disk)
        if self.linked_to and announced != self.announced:
            self.announced, attaches = announced, self.attaches
            self._send(lambda peer: attaches == self.attaches and peer._peer_is(*announced))
        if state.renewed:
            current = state.meta.current
            self._send(lambda peer: peer._peer_is(*announced, current))
        state.renewed = False
        self._release_writes()
        self.mirror.changed(self)

    def _peer_is(self, role: Role, disk: Disk, current: int = 0) -> None:
        if self.state:
            self.settle(self.state.peer_is(role, disk, current))

    def _carry_out(self, effect: Effect) -> None:
        assert self.state and self.life
        if effect is Effect.CLOSE:
            self._hang_up()
        elif effect is Effect.END_WRITES:
            self._end_writes()
        elif effect is Effect.FENCE:
            epoch = self.state.epoch
            self.mirror.handler(self, "fence-peer", lambda code: self._answered(code, epoch))
        elif effect is Effect.BEFORE_TARGET:
            self.mirror.handler(self, effect, self._may_be_target)
        else:
            self.mirror.handler(self, effect, lambda code: None)

    def _answered(self, code: int, epoch: int) -> None:
        if self.state:
            was_frozen = self.state.frozen
            effects = self.state.fence_answered(code, epoch)
            thawed_alone = was_frozen and not self.state.frozen and not self.state.linked
            self.released = self.released or thawed_alone
            self.settle(effects)

    def _may_be_target(self, code: int) -> None:
        """A handler that refuses drops the connection before a block is overwritten; the copy counts as Outdated."""
        if not code:
            self.content = GARBAGE
        self.settle(self.need().resync_answered(code))

    def _end_writes(self) -> None:
        """The peer will not confirm them."""
        state, (writes, self.unacknowledged) = self.need(), (self.unacknowledged, {})
        for number, done in writes.items():
            is_here = self.mirror.history.contains(self.content, number)
            if not is_here and state.has_disk:  # it was on its way to the peer alone
                self.mirror.history.parents[number] = self.content
                self.content = number
            state.write(0)
            done(is_here or state.has_disk)

    def _release_writes(self) -> None:
        state = self.state
        if state is None or state.frozen:
            return
        if not state.replicating and self.unacknowledged:
            self._end_writes()
        waiting, self.waiting = self.waiting, []
        for action in waiting:
            action()

    # The peer

    def _send(self, take: Callable[[Side], object]) -> None:
        """A message on the connection, in order; a hole in the path delays it, the end of the connection loses it."""
        if self.linked_to is None:
            return
        due = self.mirror.clock.now + self.mirror.pace.message + self.mirror.late()
        self.outbox.append((self.connection, due, take))
        self.mirror.clock.after(due - self.mirror.clock.now, None, self._deliver)

    def _deliver(self) -> None:
        """What is due arrives, as long as both ends hold this connection."""
        clock = self.mirror.clock
        while self.outbox:
            connection, due, take = self.outbox[0]
            link = self.linked_to
            if link is None or connection is not self.connection or connection is not link.connection:
                self.outbox.popleft()
            elif due > clock.now:
                return
            elif not self.mirror.path() or link.life is None or link.life.hung:
                clock.after(0.05, None, self._deliver)
                return
            else:
                self.outbox.popleft()
                take(link)

    def joined(self, peer: Side, connection: object) -> None:
        """The handshake went well on both sides."""
        self.linked_to, self.connection, self.announced, self.released = peer, connection, None, False
        if self.waiting and self.need().conn is Conn.BITMAP_SOURCE:
            self.need().write(0)  # until the resync begins, a write only marks its block
        for number in list(self.unacknowledged):
            self._replicate(number)

    def begin_sync(self) -> None:
        """The target's data are worth nothing until the end."""
        peer = self.linked_to
        if peer is None or (self.need().conn, peer.need().conn) != (Conn.BITMAP_SOURCE, Conn.BITMAP_TARGET):
            return
        self.meta.dirty |= peer.meta.dirty
        peer.meta.dirty |= self.meta.dirty
        peer.settle(peer.need().offered_resync(self.need().begin_resync()))
        self.mirror.clock.after(self.mirror.pace.resync, self.life, self.finish_sync, self.meta.bitmap)

    def finish_sync(self, identifier: int) -> None:
        def is_running() -> bool:
            return self.state is not None and self.state.conn is Conn.SOURCE and self.meta.bitmap == identifier

        def read() -> None:
            if is_running():
                source = self.need().hello()
                self._send(lambda target: target.on_disk(lambda: target.synced(self.content, source)))
        if is_running():
            self.backing.request(self.life, read)

    def on_disk(self, written: Callable[[], object]) -> None:
        """Write what the peer has sent. A connection that ends meanwhile gets no confirmation."""
        connection = self.connection
        self.backing.request(self.life, lambda: self.connection is connection and written())

    def synced(self, content: int, source: Hello) -> None:
        """The target has everything; the source hears of it a moment later."""
        if self.state is None or self.state.conn is not Conn.TARGET:
            return
        self.content = max(content, *self.unacknowledged, 0)  # a primary's own writes are on their way to the source
        self._send(Side._source_done)
        self.settle(self.state.synced(source))

    def _source_done(self) -> None:
        if self.state and self.state.conn is Conn.SOURCE:
            self.settle(self.state.synced(self.state.hello()))

    def recheck(self) -> None:
        """Is the peer still there? If not, the kernel will notice."""
        peer = self.linked_to
        closed = peer is not None and peer.linked_to is not self
        away = peer is not None and (not self.mirror.path() or closed or peer.life is None or peer.life.hung)
        if not away:
            if self.noticing:
                self.noticing.cancel()
            self.noticing = None
        elif self.noticing is None:
            soon = closed and self.mirror.path() and peer is not None and peer.life is not None
            seconds = 0.01 if soon else self.mirror.rng.uniform(*self.mirror.pace.notice)
            self.noticing = self.mirror.clock.after(seconds, self.life, self._noticed)

    def _noticed(self) -> None:
        self.noticing = None
        if self.state and self.linked_to:
            self._hang_up()
            self.settle(self.state.lost())

    def _hang_up(self) -> None:
        peer, self.linked_to = self.linked_to, None
        self.connection = object()  # what is still on its way comes too late
        if self.noticing:
            self.noticing.cancel()
            self.noticing = None
        if self.asking:
            self._answer(None)
        if peer:
            peer.recheck()

    # Roles

    def ask(self, what: str) -> bool | None:
        """Ask the peer for its consent; None where it is lost meanwhile. Called by a process."""
        if self.linked_to is None:
            return None
        self.asking = self.mirror.current()

        def arrived(peer: Side) -> None:
            if peer.state:
                yes = what == "part" or peer.state.consents()
                peer._send(lambda asker: asker._answer(yes))
                if what == "part":  # after its answer has arrived
                    self.mirror.clock.after(3 * self.mirror.pace.message, peer.life, peer._part)
        self._send(arrived)
        answer = self.mirror.clock.wait()
        return None if answer is None else bool(answer)

    def _part(self) -> None:
        if self.state and self.state.linked:
            self.settle(self.state.part_gracefully(leaving=False))

    def _answer(self, yes: bool | None) -> None:
        asking, self.asking = self.asking, None
        if asking:
            self.mirror.clock.after(0, asking.life, asking.resume, yes)

    def promote(self, force: bool) -> None:
        """`drbdadm primary`, to its end; raises Refused. Called by a process."""
        state = self.need()
        if state.role is Role.PRIMARY:
            return
        steps, answer, effects = state.promote(force), None, None
        try:
            while True:
                answer = self._step(steps.send(answer))
                self.settle()
        except StopIteration as done:
            effects = done.value
        finally:
            steps.close()
            self.settle(effects)

    def _step(self, step: Step) -> Any:
        if step is Step.ASK:
            return self.ask("primary")
        if step is Step.WAIT:
            self.mirror.clock.sleep(0.6)
            return None
        task = self.mirror.current()
        self.mirror.handler(self, "fence-peer", lambda code: self.mirror.clock.after(0, task.life, task.resume, code))
        return self.mirror.clock.wait()

    def need(self) -> Resource:
        """The resource, or drbdadm's error if it is down."""
        if self.state is None:
            raise Refused(10, f"{self.mirror.name}: Failure: (158) Unknown resource")
        return self.state

    def outdate(self) -> None:
        """`drbdadm outdate`, also on the meta-data of what is down."""
        if self.state is None:
            self.meta = outdated(self.meta)
        else:
            self.settle(self.state.outdate())

    def adjust(self, life: Life, connects: bool = True) -> None:
        """`drbdadm adjust`: up, and connected or looking for the peer; it attaches first, and where that fails ends."""
        if self.state is None:
            self.up(life)
        state = self.need()
        if (self.broken or self.missing) and state.disk is Disk.DISKLESS:
            raise Refused(1, "pread(5,...) in v08_md_disk_to_cpu failed: Input/output error")
        stood_alone = state.conn is Conn.STANDALONE
        try:
            self.attach()
            if not connects:
                return
            if stood_alone:
                self.settle(state.connect(options=OPTIONS))
            elif state.options != OPTIONS:
                state.set_verify_alg("")
                self.allow_two_primaries(False)
        except Refused as refused:
            raise Refused(1, str(refused)) from None
        finally:
            self.settle()

    def allow_two_primaries(self, allowed: bool) -> None:
        """`drbdadm net-options --allow-two-primaries=`, which the kernel passes to its peer."""
        state = self.need()
        both = state.role is state.peer_role is Role.PRIMARY
        if state.conn is Conn.STANDALONE or (both and not allowed):
            raise Refused(10, "Failure: (164) allow-two-primaries is needed or no network configured")
        self.two_primaries(allowed)
        self._send(lambda peer: peer.two_primaries(allowed))

    def two_primaries(self, allowed: bool) -> None:
        if self.state:
            self.state.options = replace(self.state.options, two_primaries=allowed)

    def fail(self) -> None:
        """The disk below fails: detached; a resync to or from it is over."""
        self.settle(self.need().disk_failed())

    def attach(self) -> None:
        """The disk below is back. Its meta-data give its age, and a living peer resyncs it."""
        state, peer = self.need(), self.linked_to
        if state.disk is not Disk.DISKLESS:
            return
        if peer and (peer.linked_to is not self or peer.need().peer_disk is not Disk.DISKLESS):
            return  # the peer has not yet learned that the disk failed, or that the connection ended
        state.attach()
        if peer:
            self.mirror.break_tie()
            mine, its = state.hello(), peer.need().hello()
            theirs = peer.need().meet_disk(mine)
            ours = state.meet_disk(its) if peer.need().linked and peer.need().peer_disk else []
            self.announced, self.attaches = None, self.attaches + 1
            self.mirror.after_handshake({self: ours, peer: theirs})

    def reattach(self) -> None:
        """As an administrator does after a repair. DRBD may refuse."""
        if self.state:
            with suppress(Refused):
                self.attach()
            self.settle()

    def replace_disk(self) -> None:
        self.content, self.meta = GARBAGE, Meta()
        if self.state:
            self.state.meta = self.meta

    # Data

    def write(self, done: Callable[[bool], object]) -> None:
        """The guest writes; done when its data are where they must be."""
        state = self.state
        if state is None or state.role is not Role.PRIMARY:
            done(False)
        elif state.frozen:
            self.waiting.append(lambda: self.write(done))
        else:
            self._write(state, done)

    def _write(self, state: Resource, done: Callable[[bool], object]) -> None:
        history = self.mirror.history
        number = next(history.numbers)
        good = state.disk > Disk.INCONSISTENT
        self.meta.active |= state.has_disk
        where = self if good or not self.linked_to else self.linked_to
        history.parents[number] = where.content
        if good and not self.broken:
            self.content = number

        results: list[bool] = []

        def answered(good: bool, by_own_disk: bool = False) -> None:
            """Once by the own disk, and once for the peer's."""
            results.append(good)
            if len(results) < 2:
                return
            # A disk that wakes late may confirm a write on which the peer's guest has built since. That loses nothing.
            if all(results) and not (by_own_disk and history.contains(history.acknowledged, number)):
                self.mirror.acknowledge(self, number)
            done(all(results))
        self.unacknowledged[number] = answered
        if not state.has_disk:
            answered(True)
        else:
            self.backing.request(self.life, lambda: answered(True, by_own_disk=True))
        if state.replicating:
            self._replicate(number)
        else:
            self._release_writes()

    def _replicate(self, number: int) -> None:
        def arrived(peer: Side) -> None:
            if peer.backing.troubled and peer.state and peer.state.disk is not Disk.DISKLESS:
                self.mirror.clock.after(KO, self.life, self._give_up, self.connection, number)
                peer.on_disk(lambda: written(peer))
            else:
                written(peer)

        def written(peer: Side) -> None:
            if peer.state is None or not peer.state.has_disk:
                if self.state and self.state.disk <= Disk.INCONSISTENT and self.mirror.toss():
                    self._written(number, good=False)  # the error arrives before the news that freezes the writes
                return
            if peer.state.disk > Disk.INCONSISTENT:
                peer.content = number
            if peer.state.peer_disk is Disk.DISKLESS:
                peer.meta.active = True
                peer.state.write(0)
            peer._send(lambda writer: writer._written(number))
        self._send(arrived)

    def _give_up(self, connection: object, number: int) -> None:
        if self.connection is connection and number in self.unacknowledged:
            self._noticed()

    def _written(self, number: int, good: bool = True) -> None:
        done = self.unacknowledged.pop(number, None)
        if done:
            done(good)


class Mirror:
    """One VM's disk on both nodes."""

    def __init__(self, name: str, clock: Clock, rng: random.Random, pace: Pace, path: Callable[[], bool],
                 current: Callable[[], Task]) -> None:
        self.name, self.clock, self.rng, self.pace, self.path, self.current = name, clock, rng, pace, path, current
        self.history = History()
        self._identifiers = itertools.count(0x2000, 2)
        self.changed: Callable[[Side], None] = lambda side: None
        self.handler: Callable[[Side, str, Callable[[int], object]], None] = lambda side, name, done: None
        self.late: Callable[[], float] = lambda: 0.0  # what the storage network adds to a message's way
        self.acknowledged: Callable[[Side, int, bool], None] = lambda side, number, good: None
        self.toss: Callable[[], bool] = lambda: False  # where the kernel has two possible outcomes
        self.sides = {node: Side(self, node) for node in NODES}

    def fresh(self) -> int:
        """A new generation identifier."""
        return next(self._identifiers)

    def acknowledge(self, side: Side, number: int) -> None:
        """Acknowledge this write to the guest."""
        good = self.history.contains(number, self.history.acknowledged)
        self.history.acknowledged = max(self.history.acknowledged, number) if good else number
        self.acknowledged(side, number, good)

    def recheck(self) -> None:
        """The network or a machine changed."""
        for side in self.sides.values():
            if side.state:
                side.recheck()

    def meet(self) -> None:
        """Both look for each other: the handshake, where nothing is in its way."""
        one, two = self.sides.values()
        for side in (one, two):
            if side.state is None or side.life is None or side.life.hung or side.state.promoting:
                return
            if side.state.conn is not Conn.WAITING:
                return
        if not self.path():
            return
        for side in (one, two):
            if side.backing.hangs and not side.backing.queue:
                side.backing.request(side.life, lambda: None)  # the handshake writes meta-data
            if side.backing.queue:
                return
        assert one.state and two.state
        self.break_tie()
        hellos = {side: side.need().hello() for side in (one, two)}
        late = next((side for side in hellos if side.peer.need().would_refuse(hellos[side]) and self.toss()), None)
        effects = {side: side.need().hang_up() if side is late else side.need().meet(hellos[side.peer])
                   for side in hellos}
        if one.state.linked and two.state.linked:
            connection = object()
            one.joined(two, connection)
            two.joined(one, connection)
        else:
            for side in (one, two):
                effects[side] += side.need().lost()
        self.after_handshake(effects)

    def break_tie(self) -> None:
        """If both copies are equally new, it counts which node has called the other."""
        one, two = (side.need() for side in self.sides.values())
        results = {winner(replace(one.hello(), first=first), two.hello(), OPTIONS.after_sb_0pri)
                   for first in (True, False)}
        two.first = len(results) > 1 and self.toss()
        one.first = not two.first

    def after_handshake(self, effects: dict[Side, list[Effect]]) -> None:
        for side in effects:
            side.begin_sync()
        for side, own in effects.items():
            side.settle(own)
