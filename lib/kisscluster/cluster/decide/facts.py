"""The facts from which every decision is made. observe/ reads them."""

import re
from typing import NamedTuple

from kisscluster import OLDEST_PEER
from kisscluster.base.decision_reasons import UNSUPPORTED
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, Drbd

# A node's LAN: up for `settle` seconds, up for less, down for a moment, down for longer
STEADY, NEW, LOST, GONE = LANS = ("steady", "new", "lost", "gone")
ALWAYS = " always"  # suffix for a network card that answers ARP while its machine is off
# a node with one of these problems cannot start any guest
UNABLE = frozenset({"state", "qemu"})
UP_DOWN, YES_NO = ("down", "up"), ("no", "yes")
# the facts in the file `links` that have two values
FLAGS = dict.fromkeys(("storage", "production", "ping", "trace"), UP_DOWN)
FLAGS |= {"unbroken": YES_NO, "steady": YES_NO, "starting": YES_NO, "storage_ip": UP_DOWN, "production_ip": UP_DOWN}
RARE = {"secret": ("other", "same"), "member": YES_NO, "answered": YES_NO}  # written only with the bad value
FLAGS |= RARE
# Why a node may have missed that its peer continued alone: no ping was answered, it stalled, kc-heartbeat started,
# or the LAN had parted the nodes
PING, STALL, START, PARTED = "ping", "stall", "start", "parted"
SILENT = "silent"  # replaces QEMU's state of a guest if QEMU does not answer
TAKEN = "taken"  # likewise, while another program occupies its monitor
UNTHAWED = "unthawed"  # likewise: the guest runs, but a backup may have left it frozen
TAKEOVER = "takeover"  # the value of the fact ahead/VM in a heartbeat, if that marker exists too
OVERDUE = "overdue"  # the value of local/missing/VM, once the guest no longer waits for that disk
STALE = "stale"  # its value while the disk is on a software RAID that has gone back; the guest does not wait either
CONFIGURE = "kc-configure"  # the command in the flag `unfinished`, while it removes or fills a disk
BOOT_TIME = 900  # seconds that a server gets for its boot; the role `upgrade` has the same default
DRILL_GUEST = "kc-drill"  # outside a drill, an administrator's guest may have this name


def is_stranded(lan: str, other: str) -> bool:
    """A node has no LAN, and the other node has one."""
    return lan == GONE and other in (STEADY, NEW)


def version_key(version: str) -> list[int]:
    """As text, 0.10 would sort before 0.9."""
    return [int(number) for number in re.findall(r"[0-9]+", version)]


class Links(NamedTuple):
    """The file `links`: what kc-heartbeat sees. It is always read as a whole ("One line")."""

    storage: bool = True
    production: bool = True
    ping: bool = True
    trace: bool = True
    unbroken: bool = True
    starting: bool = False
    lan: str = STEADY
    silence: float = 0.0  # CLOCK_BOOTTIME at which the peer fell silent, or 0
    storage_ip: bool = True  # heartbeats also arrive by IP on this network
    production_ip: bool = True
    secret: bool = True  # False: the peer is silent, and its machine uses another secret
    member: bool = True  # False: machines with the pair's secret take another machine for this node
    answered: bool = True  # False: the peer's heartbeats have returned while its fence command runs
    gap: str = ""  # PING, STALL, START or PARTED, while the peer is silent and `unbroken` is false
    gap_seconds: float = 0.0  # the length of the gaps that have ended; 0 if unknown

    @property
    def steady(self) -> bool:
        return self.lan == STEADY

    @classmethod
    def parse(cls, line: str) -> "Links | None":
        """Return None if any fact is missing or invalid: partial facts must not be used."""
        given = {name: good for name, (_, good) in RARE.items()}
        given |= dict(word.split("=", 1) for word in line.split() if "=" in word)
        try:
            flags = {name: words.index(given[name]) == 1 for name, words in FLAGS.items()}
            lan, silence = LANS[LANS.index(given["lan"])], float(given["silence"])
            gap, gap_seconds = given.get("gap", ""), float(given.get("gap_seconds", 0))
        except (KeyError, ValueError):
            return None
        del flags["steady"]
        return cls(**flags, lan=lan, silence=silence, gap=gap, gap_seconds=gap_seconds)

    def __str__(self) -> str:
        seen = {name: getattr(self, name) for name in FLAGS}
        written = [name for name in FLAGS if name not in RARE or not seen[name]]
        flags = [f"{name}={FLAGS[name][seen[name]]}" for name in written]
        gap = [f"gap={self.gap}", f"gap_seconds={self.gap_seconds:.1f}"] if self.gap else []
        return " ".join([*flags, f"lan={self.lan}", f"silence={self.silence:.3f}", *gap])


class Side(NamedTuple):
    """What one node reports about itself, apart from its guests."""

    lan: str = STEADY  # "" until it has reported one
    standby: bool = False
    leaving: bool = False
    config: str = ""
    unable: bool = False  # it cannot start any guest, or one of its disks hangs
    hung: tuple[str, ...] = ()  # the guests whose disk hangs there
    failing: bool = False  # it gets no guests back by itself
    needed: bool = False  # its standby is suspended, because the other node fails, or has no LAN

    @property
    def asked(self) -> bool:
        """It was asked to hand its guests over."""
        return (self.standby and not self.needed) or self.leaving

    @property
    def fit(self) -> bool:
        return self.lan in (STEADY, NEW) and not (self.asked or self.unable)

    @property
    def unfit(self) -> bool:
        """It is known to be unable to run guests. For a short time a node can be neither fit nor unfit."""
        return self.lan == GONE or self.asked or self.unable


class NodeFacts(NamedTuple):
    """Everything that the decision is made from."""

    stale: str = ""  # why the heartbeat's files cannot be trusted, or ""
    links: Links = Links()
    me: Side = Side()
    peer: Side = Side()
    maintenance: bool = False
    fence: bool = False  # the peer has a fence command
    me_fence: bool = False  # this node has one, which the peer runs
    proven: bool = False  # the peer was proven off after its last heartbeat
    unreachable: bool = False  # the peer's fence command has failed for all of fence_timeout
    failback: str = ""  # the failback mode once the peer has been steady for failback_after, otherwise ""
    missing: bool = False  # kisscluster.conf marks the peer as not installed yet, and it has never been heard
    lost_alone: bool = False  # our LAN is `lost`, not yet `gone`, and the peer confirms that the switch works
    on_battery: bool = False  # this node
    live_failback: bool = False  # `failback` is `migrate`, whether or not a failback is due
    peer_version: str = ""  # as last heard

    @property
    def alive(self) -> bool:
        """The peer's heartbeats arrive, so its reports count."""
        return self.links.storage or self.links.production

    @property
    def why_unheard(self) -> str:
        """The message for a peer that is not alive."""
        return "the peer is not installed yet" if self.missing else "the peer is silent"

    @property
    def silent_machine(self) -> bool:
        """The peer shows no sign of life on any path, and the ping address answers."""
        shows_life = self.alive or self.links.trace
        can_judge = self.links.ping and self.links.member and not self.missing
        return can_judge and not shows_life

    @property
    def dead(self) -> bool:
        """The peer counts as off. If it has a fence command, that must have succeeded or been given up."""
        if self.alive or self.missing or not self.links.member:
            return False
        needs_proof = self.fence and not self.unreachable
        return self.proven or (self.silent_machine and not needs_proof)

    @property
    def may_be_back(self) -> bool:
        """The peer was proven off, but this node has no LAN on which it would hear it again."""
        return self.proven and self.links.lan == GONE

    @property
    def unsupported(self) -> str:
        """The refusal beside a living peer that is too old, or "". A dead one holds nothing up."""
        is_too_old = self.peer_version and version_key(self.peer_version) < version_key(OLDEST_PEER)
        lives = self.alive or (self.links.trace and not self.dead)
        return UNSUPPORTED.format(version=self.peer_version, oldest=OLDEST_PEER) if is_too_old and lives else ""

    @property
    def conflict(self) -> bool:
        """The two nodes' configuration files differ, as far as both are known."""
        return bool(self.me.config and self.peer.config and self.me.config != self.peer.config)


class Copy(NamedTuple):
    """What one node reports about its copy of a guest."""

    drbd: Drbd | None = None
    even: bool = False
    yields: bool = False
    claim: bool = False
    ahead: bool = False
    takeover: bool = False  # it has taken the guest over, and must not connect to an old instance
    missing: str = ""  # not empty while its disk has not appeared there, so that its resource stays down
    unmet: str = ""  # its `Standing`, until this copy has met the other since it was attached
    partly_good: bool = False  # of the peer, whose report lacks the volumes
    running: bool = False
    failed: bool = False  # its QEMU failed too often there
    off: bool = False  # the guest powered itself off there
    outgoing: str = ""  # when sending the guest: go, gone or over (cluster/decide/migration/protocol.py)
    incoming: str = ""  # when receiving it: the port of its QEMU, followed by "ready" once that listens
    unflushed: bool = False  # it receives the guest, and its disk may not have stored the sender's last writes
    tried: str = ""  # the decision under which its last migration from there failed
    missed: str = ""  # why it failed
    missed_cause: str = ""  # the same as a word of migration/reasons.Cause
    moved_away: bool = False  # the administrator migrated it away from there, so there is no failback
    unready: bool = False  # its last rehearsal there failed
    offline: bool = False  # one of its bridges leads nowhere there
    stays: bool = False  # it cannot be live-migrated from there
    snapshot: bool = False  # that node holds a snapshot, which ends when the guest runs on the other node

    @property
    def same(self) -> bool:
        """This node reports both copies as in sync."""
        return self.drbd is not None and self.drbd.even

    @property
    def primary(self) -> bool:
        return self.drbd is not None and self.drbd.primary

    @property
    def has_reported(self) -> bool:
        """Of the peer: it is known whether its copy is in use."""
        return self.drbd is not None or self.yields or bool(self.missing)

    @property
    def disk(self) -> str:
        """DRBD's disk state, or "" if it is unknown."""
        return self.drbd.disk if self.drbd else ""

    @property
    def has_disk(self) -> bool:
        return self.disk not in ("", *FAILED_DISK)


class VmFacts(NamedTuple):
    """All that is known about one guest. `peer` lacks the reports that are known to be outdated."""

    name: str
    at_home: bool  # this node is its home
    me: Copy = Copy()
    peer: Copy = Copy()
    stopped: bool = False  # by the administrator
    unfinished: str = ""  # the command that has begun to overwrite its disks and has not finished
    untouched: bool = False  # that command has not written anything yet
    begun_there: bool = False  # that command was started on the peer
    rewriting: bool | None = False  # such a command is running on this node; None if only root can know
    pending: bool = False
    split: bool = False  # DRBD's split-brain handler has left its file
    handler: bool = False  # kc-fence-peer is running
    drbd_age: float = 0.0  # seconds since this node's DRBD state changed
    last_report: Copy = Copy()  # `peer`, with what peer_report.py has dropped: what the peer did before it fell silent

    @property
    def connected(self) -> bool:
        return self.me.drbd is not None and self.me.drbd.connected

    @property
    def primary(self) -> bool:
        return self.me.primary

    @property
    def partly_primary(self) -> bool:
        return self.me.drbd is not None and self.me.drbd.partly_primary

    @property
    def has_several_volumes(self) -> bool:
        return self.me.drbd is not None and self.me.drbd.has_several_volumes

    @property
    def split_brain(self) -> bool:
        """Both copies were written to: DRBD has detected it, or both nodes are ahead."""
        both_ahead = self.me.ahead and self.peer.ahead
        return self.split or both_ahead

    @property
    def moving(self) -> bool:
        """The guest is migrating, and may run on neither node for a moment."""
        return any((self.me.outgoing, self.me.incoming, self.peer.outgoing, self.peer.incoming))

    @property
    def is_intact(self) -> bool:
        """No command has left its disks half written. One on the peer may have begun since its last report."""
        return not self.unfinished or (self.untouched and not self.begun_there)

    @property
    def down(self) -> bool:
        """The guest must not start here: it was stopped, failed, powered off, or its disks are partly overwritten."""
        return self.stopped or bool(self.unfinished) or self.me.failed or self.me.off

    @property
    def frozen(self) -> bool:
        return self.me.drbd is not None and self.me.drbd.frozen

    @property
    def deaf(self) -> bool:
        """A frozen, disconnected primary for which no fence handler is running."""
        return self.primary and self.frozen and not self.connected and not self.handler

    @property
    def may_run_there(self) -> bool:
        """The peer last reported the guest as running, and DRBD does not contradict that."""
        unused = self.me.drbd is not None and self.me.drbd.connected and self.me.drbd.peer_role == "Secondary"
        return self.peer.running and not unused

    @property
    def peer_primary(self) -> bool:
        """Either node reports the peer's copy as primary."""
        mine = self.me.drbd is not None and self.me.drbd.connected and self.me.drbd.peer_role == "Primary"
        return mine or self.peer.primary
