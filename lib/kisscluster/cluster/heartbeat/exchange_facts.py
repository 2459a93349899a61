"""kc-heartbeat's state files: it reads this node's facts, and writes the markers and the peer's facts."""

from collections.abc import Callable
from contextlib import suppress

from kisscluster.base.state import State, is_vm_name
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import Copy
from kisscluster.cluster.decide.sync_marks import next_even, next_yields
from kisscluster.cluster.heartbeat.liveness import Liveness
from kisscluster.cluster.heartbeat.peer_identity import NETWORKS
from kisscluster.cluster.heartbeat.peer_nic import Card
from kisscluster.cluster.heartbeat.protocol import Facts, about, is_fact

# Folders below local/ whose files are sent to the peer.
FOLDERS = """
running stopped unfinished outgoing incoming failed off missed kept unready unmovable queues wrong halted definition
shown told conffile resfile handmade generation freezing sectors mtu mac zone store oldkeys usb progress offer paused
wired offline
""".split()
SUBFOLDERS = frozenset(f"local/{folder}" for folder in FOLDERS)
# kc-heartbeat may not write to local/, so these files lack that prefix
HUNG, NO_RESET, SLOW_DISKS = "local/hung/", "local/noreset", "local/slow"
UNIMPORTANT = ("peer/decision", "peer/local/age", "peer/local/progress/")  # no decision depends on these
MAX_VMS = 4000  # bounds the work that a peer can cause; this is not the supported number of guests


def copy_of(facts: dict[str, str], vm: str) -> Copy:
    return Copy(
        drbd=Drbd.parse(facts.get(f"drbd/{vm}")),
        even=f"even/{vm}" in facts,
        yields=f"yields/{vm}" in facts,
        claim=f"claim/{vm}" in facts,
        ahead=f"ahead/{vm}" in facts,
    )


class FactExchange:
    """The state files of one kc-heartbeat. Raises OSError only if nothing can be read."""

    def __init__(self, run: State, state: State, first: bool, kernel: Callable[[], dict[str, Drbd]]) -> None:
        self.run = run
        self.state = state
        self.first = first  # this node is listed first in kisscluster.conf
        self.kernel = kernel
        self.marks = {f"{kind}/{vm}": "" for kind in ("even", "yields") for vm in run.names(kind) if is_vm_name(vm)}
        self.decided: tuple[Facts, Facts, Facts] = {}, {}, {}  # cache: our facts, the peer's, resulting markers
        self.facts: Facts = {}  # this node's facts as last read
        self.migrations: Facts = {}  # those of them that the peer waits for during a migration
        self.written: dict[str, str] = {}
        self.failed = 0
        self.published = True  # could `alive` be written?
        for name in ["links", "noreset", "slow", *run.below("drbd"), *run.below("hung"), *run.below("peer")]:
            run.remove(name)  # stale from the previous run; even/ and yields/ remain valid

    def cards(self) -> dict[str, Card]:
        """Load the peer's NICs as kc-quorum saved them. Unreadable entries are learned again."""
        out = {network: Card() for network in NETWORKS}
        with suppress(OSError):
            out |= {network: Card.parse(self.state.read(f"card/{network}")) for network in NETWORKS}
        return out

    def local(self, liveness: Liveness) -> dict[str, str]:
        """Read the facts that this node sends to the peer."""
        facts = {f"drbd/{name}": str(state) for name, state in self.kernel().items() if is_vm_name(name)}
        facts |= self._folder("claim")
        facts |= self._folder("local")
        folders = {folder: self._folder(f"local/{folder}") for folder in FOLDERS}
        for found in folders.values():
            facts |= found
        self.migrations = folders["outgoing"] | folders["incoming"]
        # without the size, which keeps changing
        facts |= {f"local/snapshot/{vm}": "" for vm in self.run.names("snapshot")}
        if decision := self.run.read("decision"):
            facts["decision"] = decision[:200]
        facts |= self.marks
        facts |= {f"ahead/{vm}": "" for vm in self._vms(facts, liveness) if self.state.has(f"ahead/{vm}")}
        old = self.facts
        self.facts = {name: value for name, value in facts.items() if old.get(name) == value or is_fact(name, value)}
        return self.facts

    def migrations_changed(self) -> bool:
        return self.migrations != self._folder("local/outgoing") | self._folder("local/incoming")

    def _folder(self, folder: str) -> dict[str, str]:
        out = {}
        for name in self.run.names(folder):
            path = f"{folder}/{name}"
            if path in self.facts or (path not in SUBFOLDERS and is_fact(path, "")):
                with suppress(IsADirectoryError):
                    out[path] = self.run.read(path) or ""
        return out

    @staticmethod
    def _vms(facts: dict[str, str], liveness: Liveness) -> list[str]:
        known = [
            name for name in [*facts, *liveness.reported] if name.startswith(("drbd/", "claim/", "even/", "yields/"))
        ]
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
        missing = [name for name in sorted(new) if marks.isdisjoint((name, name.replace("yields/", "even/")))]
        added = [name for name in missing if self._write(name, "")]
        self.marks |= dict.fromkeys(added, "")
        for name in added:
            vm = name.partition("/")[2]
            if name.startswith("yields/") and self.state.has(f"ahead/{vm}"):
                self._remove(name)
        if self.marks != before:
            local = self.local(liveness)
            liveness.notice(local)
        return local

    def _next(self, liveness: Liveness, local: dict[str, str]) -> dict[str, str]:
        """Compute the markers that should exist. The result is cached, because the facts rarely change."""
        if liveness.knows_all and self.decided[:2] == (local, liveness.reported):
            return self.decided[2]
        peer_facts, out = liveness.peer_facts(), {}
        for vm in self._vms(local, liveness):
            me, peer = copy_of(local, vm), copy_of(peer_facts, vm)
            gives_way = self._gives_way(local.get(f"claim/{vm}"), peer_facts.get(f"claim/{vm}"))
            known = liveness.knows(vm) and liveness.peer_boot != ""
            leaving = "local/leaving" in local and me.drbd is not None and not me.drbd.primary
            mine = Copy(drbd=me.drbd, ahead=me.ahead)
            if next_yields(me.yields, me, peer, known, gives_way):
                out[f"yields/{vm}"] = ""
            elif not leaving and next_even(me.even, mine, peer, copy_of(liveness.reported, vm)):
                out[f"even/{vm}"] = ""
        self.decided = (local, liveness.reported, out) if liveness.knows_all else ({}, {}, {})
        return out

    def _gives_way(self, mine: str | None, peers: str | None) -> bool:
        """If both nodes claim a disk, the home node wins. If both or neither claim to be home, the first node wins."""
        if (mine == "home") != (peers == "home"):
            return peers == "home"
        return not self.first

    def publish(self, now: float, liveness: Liveness, local: Facts, hang: Facts) -> set[str]:
        """Write the files that changed and return their names. `hang`: the facts about disks that hang."""
        failed = self.failed
        changed = {"links"} if self._write("links", str(liveness.links(now))) else set()
        wanted = {name: value for name, value in local.items() if name.startswith("drbd/")}
        wanted |= {name.removeprefix("local/"): value for name, value in hang.items()}
        wanted |= {f"peer/{name}": value for name, value in liveness.peer_facts().items()}
        wanted |= {f"peer/card/{network}": str(card) for network, card in liveness.cards.items() if card.address}
        if others := liveness.identity.duplicates(now):
            wanted["peer/duplicates"] = others
        if liveness.peer_boot:
            wanted["peer/boot"] = liveness.peer_boot
        # Order matters: a concurrent reader must never see the peer's disk state without the markers that came with it.
        gone = [name for name in self.written if name not in wanted and name not in ("links", "alive")]
        for name in sorted(gone, key=lambda name: not name.startswith("peer/drbd/")):
            if self._remove(name):
                changed.add(name)
        new = [fact for fact in wanted.items() if self.written.get(fact[0]) != fact[1]]
        for name, value in sorted(new, key=lambda fact: fact[0].startswith("peer/drbd/")):
            if self._write(name, value):
                changed.add(name)
        # Partial facts are worse than none. Without a fresh `alive`, readers trust none of them.
        self.published = self.failed == failed and self._write("alive", f"{now:.3f}")
        return {name for name in changed if not name.startswith(UNIMPORTANT)}

    def _write(self, name: str, value: str) -> bool:
        """Return True if the file was written. If /run is full, the next loop tries again."""
        if self.written.get(name) == value and not name.startswith("alive"):
            return False
        try:
            self.run.write(name, value)
        except OSError:
            self.failed += 1
            return False
        if not name.startswith(("even/", "yields/")):
            self.written[name] = value
        return True

    def _remove(self, name: str) -> bool:
        try:
            self.run.remove(name)
        except OSError:
            self.failed += 1
            return False
        self.written.pop(name, None)
        self.marks.pop(name, None)
        return True
