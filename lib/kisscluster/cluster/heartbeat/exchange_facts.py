"""kc-heartbeat's state files: it reads this node's facts, and writes the markers and the peer's facts."""

from collections.abc import Callable
from contextlib import suppress

from kisscluster.base.state import RunState, VarState, is_vm_name
from kisscluster.base.state_names import Flags, Run, Var
from kisscluster.base.state_types import RunFile, RunFolder
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import TAKEOVER, Copy
from kisscluster.cluster.decide.identifiers import Standing
from kisscluster.cluster.decide.sync_marks import next_even, next_yields
from kisscluster.cluster.decide.unmet import has_written_alone
from kisscluster.cluster.heartbeat.liveness import Liveness
from kisscluster.cluster.heartbeat.peer_identity import NETWORKS
from kisscluster.cluster.heartbeat.peer_nic import Card
from kisscluster.cluster.heartbeat.protocol import Facts, about, is_fact

# Folders below local/ whose files are sent to the peer.
FOLDERS = (
    Run.RUNNING, Run.LOCAL.folder(Flags.STOPPED), Run.LOCAL.folder(Flags.UNFINISHED), Run.OUTGOING, Run.INCOMING,
    Run.FAILED, Run.OFF, Run.MISSED, Run.MOVED_AWAY, Run.UNREADY, Run.UNMOVABLE, Run.QUEUES, Run.WRONG, Run.HALTED,
    Run.DEFINITION, Run.SHOWN, Run.CONF_FILE, Run.RES_FILE, Run.HANDMADE,
    Run.LOCAL.folder(Flags.GENERATION), Run.FREEZING, Run.SECTORS, Run.MTU, Run.MAC, Run.ZONE, Run.STORE, Run.OLD_KEYS,
    Run.USB, Run.PROGRESS, Run.OFFER, Run.STAYS_PAUSED, Run.WIRED, Run.OFFLINE, Run.AUTH, Run.MISSING_DISK,
    Run.CRASHED, Run.UNMET, Run.UNFLUSHED,
)
SUBFOLDERS = frozenset[str](FOLDERS)
MARKS = (Run.EVEN.prefix, Run.YIELDS.prefix)
OF_DISKS = (Run.DRBD.prefix, Run.CLAIM.prefix, *MARKS)
PEER_DISKS = Run.DRBD.peer.prefix
UNIMPORTANT = (Run.DECISION.peer, Run.AGE.peer, Run.PROGRESS.peer.prefix, Run.GAPS)  # these can wait for the next tick
MAX_VMS = 4000  # bounds the work that a peer can cause; this is not the supported number of guests


def copy_of(facts: dict[str, str], vm: str) -> Copy:
    return Copy(
        drbd=Drbd.parse(facts.get(Run.DRBD / vm)),
        even=Run.EVEN / vm in facts,
        yields=Run.YIELDS / vm in facts,
        claim=Run.CLAIM / vm in facts,
        ahead=Var.AHEAD / vm in facts,
    )


class FactExchange:
    """The state files of one kc-heartbeat. Raises OSError only if nothing can be read."""

    def __init__(self, run: RunState, state: VarState, first: bool, kernel: Callable[[], dict[str, Drbd]]) -> None:
        self.run = run
        self.state = state
        self.first = first  # this node is listed first in kisscluster.conf
        self.kernel = kernel
        marks = [kind / vm for kind in (Run.EVEN, Run.YIELDS) for vm in run.names(kind) if is_vm_name(vm)]
        self.marks: Facts = dict.fromkeys(marks, "")
        self.decided: tuple[Facts, Facts, Facts] = {}, {}, {}  # cache: our facts, the peer's, resulting markers
        self.facts: Facts = {}  # this node's facts as last read
        self.migrations: Facts = {}  # those of them that the peer waits for during a migration
        self.written: dict[str, str] = {}
        self.alone: set[str] = set()  # the guests whose writes have reached only this copy since the two last met
        self.failed = 0
        self.published = True  # could `alive` be written?
        in_folders = [*run.below(Run.DRBD), *run.below(Run.HUNG), *run.below(Run.PEER)]
        for name in [Run.LINKS, Run.NO_RESET, Run.SLOW, Run.GAPS, Run.EARLY, *in_folders]:
            run.remove(name)  # stale from the previous run; even/ and yields/ remain valid

    def cards(self) -> dict[str, Card]:
        """Load the peer's NICs as kc-housekeeping saved them. Unreadable entries are learned again."""
        out = {network: Card() for network in NETWORKS}
        with suppress(OSError):
            out |= {network: Card.parse(self.state.read(Var.PEER_CARD / network)) for network in NETWORKS}
        return out

    def local(self, liveness: Liveness) -> dict[str, str]:
        """Read the facts that this node sends to the peer."""
        disks = self.kernel()
        facts: Facts = {Run.DRBD / name: str(state) for name, state in disks.items() if is_vm_name(name)}
        facts |= {Run.PARTLY_GOOD / name: "" for name, disk in disks.items() if disk.primary and disk.partly_good}
        facts |= self._folder(Run.CLAIM)
        facts |= self._folder(Run.LOCAL)
        present = {Run.LOCAL.prefix + name for name in self.run.names(Run.LOCAL)}  # most folders are never made
        folders = {folder: self._folder(folder) if folder in present else {} for folder in FOLDERS}
        for found in folders.values():
            facts |= found
        self.migrations = folders[Run.OUTGOING] | folders[Run.INCOMING] | folders[Run.UNFLUSHED]
        # without the size, which keeps changing
        facts |= {Run.SENT_SNAPSHOT / vm: "" for vm in self.run.names(Run.SNAPSHOT)}
        if decision := self.run.read(Run.DECISION):
            facts[Run.DECISION] = decision[:200]
        facts |= self.marks
        ahead = [vm for vm in self._vms(facts, liveness) if self.state.has(Var.AHEAD / vm)]
        # The marker `takeover` travels as the value, because 0.10 would drop a heartbeat with a new kind of fact
        facts |= {Var.AHEAD / vm: TAKEOVER if self.state.has(Var.TAKEOVER / vm) else "" for vm in ahead}
        self.alone = {vm for vm, disk in disks.items() if has_written_alone(vm in self.alone, disk)}
        facts |= {Run.UNMET / vm: Standing.WROTE_ALONE for vm in self.alone.difference(ahead)}
        old = self.facts
        self.facts = {name: value for name, value in facts.items() if old.get(name) == value or is_fact(name, value)}
        return self.facts

    def migrations_changed(self) -> bool:
        return self.migrations != self._folder(Run.OUTGOING) | self._folder(Run.INCOMING) | self._folder(Run.UNFLUSHED)

    def _folder(self, folder: RunFolder) -> Facts:
        out: Facts = {}
        for name in self.run.names(folder):
            path = folder / name
            if path in self.facts or (path not in SUBFOLDERS and is_fact(path, "")):
                with suppress(IsADirectoryError):
                    out[path] = self.run.read(path) or ""
        return out

    @staticmethod
    def _vms(facts: dict[str, str], liveness: Liveness) -> list[str]:
        known = [name for name in [*facts, *liveness.reported] if name.startswith(OF_DISKS)]
        return sorted(set(map(about, known)))[:MAX_VMS]

    def mark(self, liveness: Liveness, local: dict[str, str]) -> dict[str, str]:
        """Update even/ and yields/: remove markers first, then add new ones, then check `ahead` again.

        `local` holds this node's facts, freshly read. Returns them as they are after the update.
        """
        liveness.notice(local)
        before = dict(self.marks)
        new = self._next(liveness, local)
        for name in sorted(set(self.marks) - set(new)):
            self._remove(name)
        marks = set(self.marks)
        missing = [name for name in sorted(new) if marks.isdisjoint((name, Run.EVEN / about(name)))]
        added = [name for name in missing if self._write(name, "")]
        self.marks |= dict.fromkeys(added, "")
        for name in added:
            vm = name.partition("/")[2]
            if name.startswith(Run.YIELDS.prefix) and self.state.has(Var.AHEAD / vm):
                self._remove(name)
        if self.marks != before:
            local = self.local(liveness)
            liveness.notice(local)
        return local

    def _next(self, liveness: Liveness, local: dict[str, str]) -> dict[str, str]:
        """Compute the markers that should exist. The result is cached, because the facts rarely change."""
        may_be_off = liveness.silent_since is not None or liveness.fences
        is_steady = liveness.knows_all and not may_be_off
        if is_steady and self.decided[:2] == (local, liveness.reported):
            return self.decided[2]
        peer_facts = liveness.peer_facts()
        out: Facts = {}
        for vm in self._vms(local, liveness):
            me, peer = copy_of(local, vm), copy_of(peer_facts, vm)
            gives_way = self._gives_way(local.get(Run.CLAIM / vm), peer_facts.get(Run.CLAIM / vm))
            known = liveness.knows(vm) and liveness.peer_boot != ""
            leaving = Run.LEAVING in local and me.drbd is not None and not me.drbd.primary
            mine = Copy(drbd=me.drbd, ahead=me.ahead)
            if next_yields(me.yields, me, peer, known, gives_way, may_be_off):
                out[Run.YIELDS / vm] = ""
            elif not leaving and next_even(me.even, mine, peer, copy_of(liveness.reported, vm)):
                out[Run.EVEN / vm] = ""
        self.decided = (local, liveness.reported, out) if is_steady else ({}, {}, {})
        return out

    def fencing_ends(self) -> float:
        """The time until which kc-fence may switch the peer off."""
        try:
            return float(self.run.read(Run.FENCING) or 0)
        except (OSError, ValueError):
            return 0.0

    def _gives_way(self, mine: str | None, peers: str | None) -> bool:
        """If both nodes claim a disk, the home node wins. If both or neither claim to be home, the first node wins."""
        if (mine == "home") != (peers == "home"):
            return peers == "home"
        return not self.first

    def publish(self, now: float, liveness: Liveness, local: Facts, hang: Facts) -> set[str]:
        """Write the files that changed and return their names. `hang`: the facts about disks that hang."""
        failed = self.failed
        changed: set[str] = {Run.LINKS} if self._write(Run.LINKS, str(liveness.links(now))) else set()
        wanted = {name: value for name, value in local.items() if name.startswith(Run.DRBD.prefix)}
        wanted |= {name.removeprefix(Run.LOCAL.prefix): value for name, value in hang.items()}
        wanted |= {Run.PEER / name: value for name, value in liveness.peer_facts().items()}
        wanted |= {Run.PEER_CARD / network: str(card) for network, card in liveness.cards.items() if card.address}
        if others := liveness.identity.duplicates(now):
            wanted[Run.PEER_DUPLICATES] = others
        if gaps := str(liveness.gaps):
            wanted[Run.GAPS] = gaps
        if version := liveness.peer_version:
            wanted[Run.VERSION.peer] = version
        if liveness.peer_boot:
            wanted[Run.PEER_BOOT] = liveness.peer_boot
        # Order matters: a concurrent reader must never see the peer's disk state without the markers that came with it.
        gone = [name for name in self.written if name not in wanted and name not in (Run.LINKS, Run.ALIVE)]
        for name in sorted(gone, key=lambda name: not name.startswith(PEER_DISKS)):
            if self._remove(name):
                changed.add(name)
        new = [fact for fact in wanted.items() if self.written.get(fact[0]) != fact[1]]
        for name, value in sorted(new, key=lambda fact: fact[0].startswith(PEER_DISKS)):
            if self._write(name, value):
                changed.add(name)
        # Partial facts are worse than none. Without a fresh `alive`, readers trust none of them.
        self.published = self.failed == failed and self._write(Run.ALIVE, f"{now:.3f}")
        return {name for name in changed if not name.startswith(UNIMPORTANT)}

    def _write(self, name: str, value: str) -> bool:
        """Return True if the file was written. If /run is full, the next loop tries again."""
        if self.written.get(name) == value and not name.startswith(Run.ALIVE):
            return False
        try:
            self.run.write(RunFile(name), value)
        except OSError:
            self.failed += 1
            return False
        if not name.startswith(MARKS):
            self.written[name] = value
        return True

    def _remove(self, name: str) -> bool:
        try:
            self.run.remove(RunFile(name))
        except OSError:
            self.failed += 1
            return False
        self.written.pop(name, None)
        self.marks.pop(name, None)
        return True
