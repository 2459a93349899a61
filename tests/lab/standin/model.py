"""DRBD 8.4's rules for one resource on one node, for a pair: no clock, no sockets, no files.

The names in brackets are the kernel's functions. tests/lab/agreement compares these rules with the kernel.
"""

from __future__ import annotations

from collections.abc import Callable, Generator
from copy import deepcopy
from dataclasses import dataclass, replace
from typing import NamedTuple

from tests.lab.standin.handshake import FULL, SPLIT, SYNC_OFFSET, Hello, missed_start, winner
from tests.lab.standin.terms import (
    JUST_CREATED,
    VERIFYING,
    Conn,
    Disk,
    Effect,
    Fencing,
    Meta,
    Options,
    Refused,
    Role,
    Step,
    attached,
)

TRIES = 4
UNLINKED = (Conn.STANDALONE, Conn.WAITING)
# Why a change is refused: drbdadm's exit code and message
TWO_PRIMARIES = 11, "State change failed: (-1) Multiple primaries not allowed by config"
NO_DATA = 17, "State change failed: (-2) Need access to UpToDate data"
NOT_FENCED = 11, "State change failed: (-7) Refusing to be Primary while peer is not outdated"
BY_PEER = 11, "State change failed: (-10) State change was refused by peer node"


class State(NamedTuple):
    role: Role
    conn: Conn
    disk: Disk
    peer_role: Role
    peer_disk: Disk

    @property
    def lacks_data(self) -> bool:
        return self.role is Role.PRIMARY and max(self.disk, self.peer_disk) < Disk.UPTODATE

    @property
    def is_unfenced(self) -> bool:
        return self.role is Role.PRIMARY and self.conn in UNLINKED and self.peer_disk > Disk.OUTDATED

    def sanitized(self) -> State:
        """[sanitize_state]"""
        if self.conn in UNLINKED:
            is_known = self.peer_disk in (Disk.INCONSISTENT, Disk.OUTDATED)
            return self._replace(peer_role=Role.UNKNOWN, peer_disk=self.peer_disk if is_known else Disk.UNKNOWN)
        conn = Conn.CONNECTED if Disk.DISKLESS in (self.disk, self.peer_disk) else self.conn
        mine, peers = (Disk.UPTODATE if disk >= Disk.OUTDATED else disk for disk in (self.disk, self.peer_disk))
        mine, peers = {
            Conn.BITMAP_SOURCE: (Disk.UPTODATE, min(peers, Disk.CONSISTENT)),
            Conn.BITMAP_TARGET: (max(Disk.INCONSISTENT, min(mine, Disk.OUTDATED)), Disk.UPTODATE),
            Conn.SOURCE: (Disk.UPTODATE, Disk.INCONSISTENT),
            Conn.TARGET: (Disk.INCONSISTENT, Disk.UPTODATE),
        }.get(conn, (mine, peers))
        return self._replace(conn=conn, disk=mine, peer_disk=peers)


@dataclass
class Resource:
    """One resource of one node, while it is up. It begins without a disk."""

    meta: Meta
    options: Options
    fresh: Callable[[], int]
    first: bool
    role: Role = Role.SECONDARY
    conn: Conn = Conn.STANDALONE
    disk: Disk = Disk.DISKLESS
    peer_role: Role = Role.UNKNOWN
    peer_disk: Disk = Disk.UNKNOWN
    awaits_fencing: bool = False  # [susp_fen]
    awaits_data: bool = False  # [susp_nod]
    opens: int = 0
    epoch: int = 0
    crashed: bool = False
    discard: bool = False
    new_id_due: bool = False
    renewed: bool = False  # a peer without a disk has yet to hear our new identifier
    oops: bool = False  # the kernel has followed a null pointer
    promoting: bool = False
    exposed: int = 0  # the identifier of the data that a guest last saw [ed_uuid]

    # What can be seen

    @property
    def state(self) -> State:
        return State(self.role, self.conn, self.disk, self.peer_role, self.peer_disk)

    @property
    def linked(self) -> bool:
        """Is there a working connection?"""
        return self.conn not in UNLINKED

    @property
    def has_disk(self) -> bool:
        return self.disk >= Disk.INCONSISTENT

    @property
    def frozen(self) -> bool:
        """Does all input and output wait? A demotion does not end that."""
        return self.awaits_fencing or self.awaits_data

    @property
    def replicating(self) -> bool:
        """Does a write go to the peer, too? [drbd_should_do_remote]"""
        return self.peer_disk is Disk.UPTODATE or self.conn in (Conn.BITMAP_SOURCE, Conn.SOURCE)

    @property
    def unconfigured(self) -> bool:
        return (self.conn, self.disk, self.role) == (Conn.STANDALONE, Disk.DISKLESS, Role.SECONDARY)

    def proc_line(self, minor: int) -> str:
        """The line of /proc/drbd [drbd_seq_show]."""
        if self.unconfigured:
            return f"{minor:2d}: cs:Unconfigured"
        protocol = " " if self.conn is Conn.STANDALONE else "C"
        flag = "s" if self.frozen else "r"
        return (f"{minor:2d}: cs:{self.conn} ro:{self.role}/{self.peer_role} "
                f"ds:{self.disk}/{self.peer_disk} {protocol} {flag}-----")

    def hello(self) -> Hello:
        """What the peer has to know when we meet."""
        meta = self.meta
        disk = attached(meta, self.options) if self.disk is Disk.NEGOTIATING else self.disk
        return Hello(
            role=self.role, disk=disk, current=meta.current, bitmap=meta.bitmap, history=meta.history,
            crashed=self.crashed, changes=len(meta.dirty), two_primaries=self.options.two_primaries,
            discard=self.discard, first=self.first, verify_alg=self.options.verify_alg)

    # Connections

    def connect(self, discard: bool = False, options: Options | None = None) -> list[Effect]:
        """Begin to look for the peer. `options`: those of the resource's file."""
        if self.conn is not Conn.STANDALONE:
            raise Refused(10, "Failure: (102) Local address(port) already in use.")
        self.discard, self.options = discard, options or self.options
        return self._change(conn=Conn.WAITING)

    def meet(self, peer: Hello) -> list[Effect]:
        """Connect, or refuse the peer. It decides for itself [receive_protocol, receive_state]."""
        mine, self.discard = self.hello(), False
        options_differ = (peer.two_primaries, peer.verify_alg) != (mine.two_primaries, mine.verify_alg)
        if options_differ or (mine.discard and peer.discard) or self._shows_other_data(peer):
            return self.hang_up(Conn.STANDALONE)
        conn, alarms = self._negotiate(mine, peer)
        if conn is Conn.CONNECTED and peer.disk is Disk.CONSISTENT and self.frozen and self.new_id_due:
            # The rebooted peer may have lost what it had confirmed. So the next attempt begins a resync.
            self._new_id()
            self.new_id_due = False
            return [Effect.END_WRITES, *self.hang_up()]
        if conn is None or self._refusal(conn=conn, peer_role=peer.role, peer_disk=peer.disk):
            return alarms + self.hang_up(Conn.STANDALONE)
        self.epoch += 1
        return self._join(conn, peer)

    def would_refuse(self, peer: Hello) -> bool:
        """The peer may then see nothing but a closed connection."""
        return Effect.CLOSE in replace(self, meta=deepcopy(self.meta), fresh=lambda: 0).meet(peer)

    def meet_disk(self, peer: Hello) -> list[Effect]:
        """One of the connected nodes attaches its disk. It hears from the other only if that one agrees."""
        if self._shows_other_data(peer):
            return self.hang_up(Conn.STANDALONE)
        conn, alarms = self._negotiate(self.hello(), peer)
        if conn is not None:
            return self._join(conn, peer)
        return alarms + (self.disk_failed() if self.disk is Disk.NEGOTIATING else [])

    def _shows_other_data(self, peer: Hello) -> bool:
        """A primary without a disk "can only connect to data with current UUID" [receive_uuids]."""
        has_none = self.role is Role.PRIMARY and not self.has_disk and (not self.linked or not self.peer_disk)
        return has_none and peer.disk is not Disk.DISKLESS and peer.current != self.exposed

    def _negotiate(self, mine: Hello, peer: Hello) -> tuple[Conn | None, list[Effect]]:
        """None is a refusal [drbd_sync_handshake]."""
        if Disk.DISKLESS in (mine.disk, peer.disk):
            return Conn.CONNECTED, []
        found, meta = winner(mine, peer, self.options.after_sb_0pri), self.meta
        if missed_start(mine, peer):
            meta.bitmap, meta.history = meta.history[0], (meta.history[1], meta.history[1])
        if abs(found) >= SPLIT:
            return None, [Effect.SPLIT_BRAIN] if abs(found) == SPLIT else []
        is_in_use = self.role is Role.PRIMARY and self.disk >= Disk.CONSISTENT
        if (found > 0 and mine.disk is Disk.INCONSISTENT) or (found < 0 and is_in_use):
            return None, []
        if abs(found) == FULL:
            meta.dirty.add(0)
        return Conn.BITMAP_SOURCE if found > 0 else Conn.BITMAP_TARGET if found else Conn.CONNECTED, []

    def _join(self, conn: Conn, peer: Hello) -> list[Effect]:
        if not self.has_disk and peer.disk is not Disk.DISKLESS and (self.linked or self.role is Role.PRIMARY):
            self.exposed = peer.current
        disk = self.disk if conn is Conn.BITMAP_TARGET else self.hello().disk
        return self._change(conn=conn, disk=disk, peer_role=peer.role, peer_disk=peer.disk)

    def begin_resync(self) -> int:
        """As the source. Return the target's identifier for that time [drbd_gen_and_send_sync_uuid]."""
        meta = self.meta
        self._change(conn=Conn.SOURCE)
        meta.set_bitmap(self.fresh() if meta.bitmap in (0, JUST_CREATED) else meta.bitmap + SYNC_OFFSET)
        return meta.bitmap

    def offered_resync(self, identifier: int) -> list[Effect]:
        """The target loses its identifiers before it asks its handler [receive_sync_uuid]."""
        self.meta.current = self.exposed = identifier
        self.meta.bitmap = 0
        return [Effect.BEFORE_TARGET]

    def resync_answered(self, code: int) -> list[Effect]:
        """The handler before-resync-target has ended [drbd_start_resync]."""
        return self.hang_up(Conn.STANDALONE) if code else self._change(conn=Conn.TARGET)

    def synced(self, source: Hello) -> list[Effect]:
        """The resync is finished, and both have the source's identifiers [drbd_resync_finished]."""
        meta, is_source = self.meta, self.conn is Conn.SOURCE
        meta.current, meta.bitmap, meta.history = source.current, source.bitmap, source.history
        meta.set_bitmap(0)
        meta.dirty.clear()
        self._change(conn=Conn.CONNECTED, disk=Disk.UPTODATE, peer_disk=Disk.UPTODATE)
        if not is_source:
            return [Effect.AFTER_TARGET]
        return [] if self.options.fencing is Fencing.DONT_CARE else [Effect.UNFENCE]

    def lost(self) -> list[Effect]:
        """The peer does not answer any more, or closed the connection."""
        return self.hang_up() if self.linked else []

    def hang_up(self, conn: Conn = Conn.WAITING, **disks: Disk) -> list[Effect]:
        """A connection ends, or an attempt at one [conn_disconnect]."""
        if self.disk is Disk.NEGOTIATING and self.exposed == self.meta.current:
            peer_disk = Disk.OUTDATED if self.meta.peer_outdated else max(self.peer_disk, Disk.INCONSISTENT)
            disks = {"disk": self.hello().disk, "peer_disk": peer_disk}
        elif self.disk is Disk.NEGOTIATING:
            disks = {"disk": Disk.DISKLESS, "peer_disk": Disk.UNKNOWN}
        self._change(conn=conn, **disks)
        return [Effect.CLOSE, Effect.FENCE] if self.state.is_unfenced and self._asks_handler() else [Effect.CLOSE]

    def peer_is(self, role: Role, disk: Disk, current: int = 0) -> list[Effect]:
        """The peer says what it is now. `current`: its identifier, if it has renewed that [receive_uuids]."""
        if not self.linked:
            return []
        if not self.has_disk:
            self.exposed = current or self.exposed
        is_forced = (self.conn, self.peer_disk, disk) == (Conn.CONNECTED, Disk.INCONSISTENT, Disk.UPTODATE)
        if disk is Disk.DISKLESS:  # that also ends a negotiation
            return self._change(peer_role=role, peer_disk=disk, disk=self.hello().disk)
        return self._change(peer_role=role, peer_disk=disk if is_forced else self.peer_disk)

    def disconnect(self) -> list[Effect]:
        """Part at once, without the peer's consent."""
        if self.conn is Conn.STANDALONE:
            raise Refused(10, "Failure: (162) Invalid configuration request\nunknown connection")
        return self.hang_up(Conn.STANDALONE)

    def can_part_gracefully(self) -> bool:
        """Raise Refused if a primary would lose its data, or could not outdate its peer [conn_try_disconnect]."""
        if not self.linked:
            return False
        if self._refusal(conn=Conn.STANDALONE) == NO_DATA:
            raise Refused(*NO_DATA)
        if self.peer_role is not Role.PRIMARY or self.options.fencing is Fencing.DONT_CARE:
            return True
        if self.disk is Disk.UPTODATE and (self.role is Role.PRIMARY or self.peer_disk < Disk.UPTODATE):
            raise Refused(*BY_PEER)
        return self.has_disk

    @property
    def leaves_a_primary(self) -> bool:
        """Would our copy be stale if we left now?"""
        secondary = self.role is Role.SECONDARY and self.peer_role is Role.PRIMARY
        return secondary and self.linked and self.options.fencing is not Fencing.DONT_CARE

    def part_gracefully(self, leaving: bool, stale: bool = False) -> list[Effect]:
        """Both agreed to part: a Secondary knows that its copy will be stale [conn_try_disconnect].

        `stale`: it was so when the peer was asked, which may have closed the connection since.
        """
        conn = Conn.STANDALONE if leaving else Conn.WAITING
        if stale or self.leaves_a_primary:
            return self.hang_up(conn, disk=min(self.disk, Disk.OUTDATED))
        if self.linked and self._refusal(conn=conn) == NOT_FENCED:
            return self.hang_up(conn, peer_disk=Disk.OUTDATED)
        return self.hang_up(conn)

    # Roles

    def promote(self, force: bool = False) -> Generator[Step, object, list[Effect]]:
        """Become Primary [drbd_set_role]; raises Refused. No handshake may happen until it ends."""
        self.promoting = True
        try:
            return (yield from self._promote(force))
        finally:
            self.promoting = False

    def _promote(self, force: bool) -> Generator[Step, object, list[Effect]]:
        tries, forced, disks = 0, False, dict[str, Disk]()
        while tries < TRIES:
            tries += 1
            refusal = self._refusal(role=Role.PRIMARY, **disks)
            if refusal is None:
                if not self.linked or (yield Step.ASK) is True:
                    return self._become_primary(forced, disks)
                refusal = BY_PEER
            elif refusal == NO_DATA and force and self.has_disk:
                disks["disk"], forced = Disk.UPTODATE, True
            elif refusal == NO_DATA and self.disk is Disk.CONSISTENT:
                if (yield from self._fence_peer()):
                    disks["disk"] = Disk.UPTODATE
            elif refusal == NOT_FENCED:
                if not (yield from self._fence_peer()) and force:
                    disks["peer_disk"] = Disk.OUTDATED
            elif refusal == TWO_PRIMARIES:
                yield Step.WAIT
                tries = max(tries, TRIES - 1)
            else:
                break
        raise Refused(*refusal)

    def _fence_peer(self) -> Generator[Step, object, bool]:
        if not self._asks_handler():
            return False
        self.fence_answered(int(str((yield Step.FENCE))), self.epoch)
        return self.peer_disk <= Disk.OUTDATED

    def _become_primary(self, forced: bool, disks: dict[str, Disk]) -> list[Effect]:
        """With force, both this and _after() renew the identifier. The shared one is then lost."""
        self._change(role=Role.PRIMARY, **disks)
        self.discard = False
        is_alone = not self.linked or self.peer_disk is Disk.DISKLESS
        if self.has_disk and (forced or (is_alone and not self.meta.bitmap)):
            self._new_id()
            self.renewed = forced  # otherwise the kernel does not send it
        return []

    def consents(self) -> bool:
        """May the peer become Primary?"""
        busy = self.promoting or self.role is Role.PRIMARY
        return self.options.two_primaries or not busy

    def demote(self) -> list[Effect]:
        """Become Secondary."""
        if self.opens:
            raise Refused(11, "State change failed: (-12) Device is held open by someone")
        return self._change(role=Role.SECONDARY)

    # Fencing

    def _asks_handler(self) -> bool:
        """Without a usable copy, the writes only wait for data [conn_try_outdate_peer]."""
        if self.disk < Disk.CONSISTENT:
            self.awaits_fencing = False
        return self.options.fencing is not Fencing.DONT_CARE and self.disk >= Disk.CONSISTENT

    def fence_answered(self, code: int, epoch: int) -> list[Effect]:
        """The fence-peer handler, called in that epoch, ended [conn_try_outdate_peer]."""
        if self.linked or epoch != self.epoch:
            return []
        if code == 6 and self.role is not Role.PRIMARY:
            return self._change(disk=min(self.disk, Disk.OUTDATED))
        if code == 3:
            return self._change(peer_disk=Disk.INCONSISTENT)
        if code in (4, 7) or (code == 5 and self.disk is Disk.UPTODATE):
            return self._change(peer_disk=Disk.OUTDATED)
        return []

    def outdate(self) -> list[Effect]:
        """Mark our copy stale; while connected it does nothing and says yes, as the kernel does."""
        if self.linked:
            return []
        if self.role is Role.PRIMARY:
            raise Refused(*NO_DATA)
        if self.disk <= Disk.INCONSISTENT:
            raise Refused(5, "State change failed: (-13) Disk state is lower than outdated")
        return self._change(disk=Disk.OUTDATED)

    def resume_io(self) -> list[Effect]:
        """Thaw by hand."""
        if self.new_id_due:
            self._new_id()
        self.awaits_fencing = self.awaits_data = self.new_id_due = False
        return []

    # Data

    def write(self, block: int) -> None:
        """The guest wrote a block that the peer does not have."""
        if self.has_disk:
            self.meta.dirty.add(block)

    def set_verify_alg(self, name: str) -> None:
        """By net-options [drbd_adm_net_opts]."""
        if self.conn is Conn.STANDALONE:
            raise Refused(10, "Failure: (160) no network configured")
        if self.conn in VERIFYING and name != self.options.verify_alg:
            raise Refused(10, "Failure: (149) Can not change verify-alg while online verify runs")
        self.options = replace(self.options, verify_alg=name)

    def verify(self) -> list[Effect] | None:
        """Begin to compare the copies [drbd_adm_start_ov]; None where that is under way: only its end may change."""
        if self.conn is Conn.VERIFY_SOURCE:
            return None
        if not self.linked:
            raise Refused(11, "State change failed: (-15) Need a connection for this state")
        if not self.options.verify_alg:
            raise Refused(11, "State change failed: (-14) Need a verify algorithm to start online verify")
        if self.conn is not Conn.CONNECTED:
            raise Refused(11, "State change failed: (-9) Can not start OV/resync since it is already active")
        return self._change(conn=Conn.VERIFY_SOURCE)

    def peer_verifies(self, begins: bool) -> list[Effect]:
        """The peer compares its copy with ours, or has done so."""
        return self._change(conn=Conn.VERIFY_TARGET if begins else Conn.CONNECTED) if self.linked else []

    def verified(self) -> list[Effect]:
        """It has ended; what differs stands in the bitmap, and nothing mends it before they meet again."""
        return self._change(conn=Conn.CONNECTED) if self.conn is Conn.VERIFY_SOURCE else []

    def disk_failed(self) -> list[Effect]:
        """With `on-io-error detach`, no handler runs."""
        return self._change(disk=Disk.DISKLESS)

    def attach(self) -> list[Effect]:
        """If the nodes are connected, meet_disk() must follow on both [drbd_adm_attach]."""
        meta = self.meta
        if self.disk is not Disk.DISKLESS:
            raise Refused(10, "Failure: (124) Device is attached to a disk (use detach first)")
        meta.apply_activity_log()
        is_in_use = Role.PRIMARY in (self.role, self.peer_role)
        if is_in_use and self.peer_disk is not Disk.UPTODATE and self.exposed not in (0, meta.current):
            raise Refused(10, "Failure: (150) Can only attach to the data we lost last (see kernel log).")
        self.crashed = meta.crashed or (meta.primary and not (self.role is Role.PRIMARY and self.awaits_data))
        if self.linked:
            return self._change(disk=Disk.NEGOTIATING)
        peer_disk = Disk.OUTDATED if meta.peer_outdated else self.peer_disk
        disk = attached(replace(meta, peer_outdated=peer_disk is Disk.OUTDATED), self.options)
        return self._change(disk=disk, peer_disk=peer_disk)

    def spoil(self, disk: Disk) -> list[Effect]:
        """Declare our copy bad by hand."""
        return self._change(disk=disk)

    def skip_sync(self, identifier: int) -> list[Effect]:
        """Both copies are declared good [new-current-uuid --clear-bitmap]."""
        if not self.linked or (self.disk, self.peer_disk) != (Disk.INCONSISTENT, Disk.INCONSISTENT):
            raise Refused(10, "Failure: (151) Need to be StandAlone")
        self.meta.current, self.meta.bitmap = identifier, 0
        self.meta.dirty.clear()
        return self._change(disk=Disk.UPTODATE, peer_disk=Disk.UPTODATE)

    # Every change goes through here

    def _refusal(self, **changes: object) -> tuple[int, str] | None:
        """A state that is already invalid may change to one that is invalid in the same way [_drbd_set_state]."""
        found = self._objection(self.state._replace(**changes).sanitized())
        return None if found == self._objection(self.state) else found

    def _objection(self, state: State) -> tuple[int, str] | None:
        """[is_valid_state]"""
        if state.role is state.peer_role is Role.PRIMARY and not self.options.two_primaries:
            return TWO_PRIMARIES
        if state.lacks_data:
            return NO_DATA
        return NOT_FENCED if state.is_unfenced and self.options.fencing is not Fencing.DONT_CARE else None

    def _change(self, **changes: object) -> list[Effect]:
        old, new = self.state, self.state._replace(**changes).sanitized()
        if new == old:
            return []
        if self.options.fencing is Fencing.STONITH and self.has_disk and new.is_unfenced and not old.is_unfenced:
            self.awaits_fencing = True
        if self.options.suspend_no_data and new.lacks_data and not old.lacks_data:
            self.awaits_data = True
        self.role, self.conn, self.disk, self.peer_role, self.peer_disk = new
        if old.disk < Disk.CONSISTENT <= new.disk:
            self.exposed = self.meta.current
        self._save()
        return self._after(old)

    def _after(self, old: State) -> list[Effect]:
        """[after_state_ch, w_after_conn_state_ch]"""
        if self.disk is self.peer_disk is Disk.UPTODATE:
            self.crashed = False
        if (self.linked and old.conn in UNLINKED) or (self.disk is Disk.UPTODATE and old.disk <= Disk.NEGOTIATING):
            self.awaits_data = False  # also if the peer has no data either
        if self.awaits_fencing and self.linked:
            self.awaits_fencing = self.new_id_due = False
        if self.disk is Disk.UPTODATE and not self.meta.bitmap and Role.PRIMARY in (self.role, self.peer_role):
            lost_copy = _has_lost_contact(old.peer_disk, self.peer_disk)
            serves_peer = self.peer_disk is Disk.DISKLESS and old.peer_role is not self.peer_role is Role.PRIMARY
            self.new_id_due |= lost_copy and self.frozen
            if serves_peer or (lost_copy and not self.frozen):
                self._new_id()
        if self.awaits_fencing and self.peer_disk <= Disk.OUTDATED:
            if self.new_id_due:
                self._new_id()
            self.awaits_fencing = self.new_id_due = False
            return [Effect.END_WRITES]
        return []

    def _new_id(self) -> None:
        """It keeps no history [drbd_uuid_new_current]."""
        self.oops |= not self.has_disk
        if self.has_disk:
            self.meta.bitmap = self.meta.current
            self.meta.current = self.exposed = self.fresh()
            self.renewed = True

    def _save(self) -> None:
        if not self.has_disk:
            return
        meta, serves_peer = self.meta, self.peer_role is Role.PRIMARY and self.peer_disk is Disk.DISKLESS
        meta.primary, meta.crashed = self.role is Role.PRIMARY or serves_peer, self.crashed
        meta.consistent, meta.up_to_date = self.disk > Disk.INCONSISTENT, self.disk > Disk.OUTDATED
        meta.connected = self.linked
        meta.peer_outdated = self.peer_disk in (Disk.INCONSISTENT, Disk.OUTDATED)


def _has_lost_contact(old: Disk, new: Disk) -> bool:
    """[lost_contact_to_peer_data]"""
    if old is Disk.UNKNOWN:
        return new in (Disk.DISKLESS, Disk.OUTDATED)
    with_data = (Disk.INCONSISTENT, Disk.CONSISTENT, Disk.UPTODATE)
    return old in with_data and new not in with_data
