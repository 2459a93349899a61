"""Look at a pair of nodes: what a condition of a scenario means on the virtual pair."""

from __future__ import annotations

import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from tests.lab.pair import NODES, VMS, Dot, other
from tests.lab.progress import LabError
from tests.lab.setup import MINOR_STEP
from tests.lab.virtual import VirtualPair
from tests.scenario.language import Condition
from tests.scenario.timing import Timing

# A node's agent reads these files without any process
RUN, VAR, BOOT_ID = "/run/kisscluster/", "/var/lib/kisscluster/", "/proc/sys/kernel/random/boot_id"
MARKS = {f"{top}{folder}/{vm}": f"{folder}/{vm}" for vm in VMS
         for top, folders in ((RUN, "even yields claim pending"), (VAR, "ahead split-brain"))
         for folder in folders.split()} | {f"{RUN}local/leaving": "local/leaving"}
FILES = ["/proc/drbd", BOOT_ID, f"{RUN}links", f"{RUN}decision", *MARKS, *(f"{RUN}migration/{vm}" for vm in VMS)]
DEVICE = re.compile(r"\s*(\d+): cs:(\w+) ro:(\w+)/(\w+) ds:(\w+)/(\w+) . ([rs])")
RESYNCING = ("SyncSource", "SyncTarget", "Inconsistent")  # only these states may differ between a guest's volumes
FOLDERS = {"even": "even", "yielded": "yields", "claimed": "claim", "pending": "pending", "ahead": "ahead"}
Volume = tuple[str, ...]  # its connection, roles, disks and flag
LATE_DOTS, LATE = 2, 5.0
SILENT = (subprocess.SubprocessError, OSError, LabError, KeyError)  # a node that is off, boots or stands still


class Unanswered(Exception):
    """A node should have answered, but did not."""


@dataclass
class Look:
    """What one node knew at one moment."""

    boot: str = ""
    links: str = ""
    decision: str = ""
    marks: set[str] = field(default_factory=set)
    disks: dict[str, list[Volume]] = field(default_factory=dict)  # by guest
    moving: set[str] = field(default_factory=set)  # VMs whose memory is on its way
    status: str = ""
    code: int | None = None

    @classmethod
    def of_files(cls, files: dict[str, str]) -> Look:
        look, minors = cls(), {facts.minor: vm for vm, facts in VMS.items()}
        for match in filter(None, map(DEVICE.match, files.get("/proc/drbd", "").splitlines())):
            look.disks.setdefault(minors[int(match[1]) % MINOR_STEP], []).append(match.groups()[1:])
        look.boot, look.links = files.get(BOOT_ID, "").strip(), files.get(f"{RUN}links", "")
        look.decision = files.get(f"{RUN}decision", "").partition(" ")[0]
        look.marks = {mark for path, mark in MARKS.items() if path in files}
        look.moving = {vm for vm in VMS if files.get(f"{RUN}migration/{vm}", "").startswith("moving")}
        return look

    def add_status(self, done: subprocess.CompletedProcess[str]) -> None:
        """kc-status decides anew, so its decision replaces that of the file."""
        self.status, self.code = done.stdout, done.returncode
        if match := re.search(r"^  decision  (\w+):", self.status, re.M):
            self.decision = match[1]

    def topics(self) -> set[str]:
        """Those of the problems that kc-status has printed."""
        return set(re.findall(r"^! .* \[(\w+)\]$", self.status, re.M))

    def sees(self, wanted: str) -> bool:
        """Does the file `links` hold all these facts?"""
        return set(wanted.split(",")) <= set(self.links.split())

    def even(self) -> bool:
        """Are both copies of every disk good and connected, as far as this node sees?"""
        return len(self.disks) == len(VMS) and all(
            disk[0] == "Connected" and disk[3:5] == ("UpToDate", "UpToDate")
            for volumes in self.disks.values() for disk in volumes)


class View:
    """What can be seen of a pair during one scenario, and which nodes the scenario has hung or booted."""

    def __init__(self, pair: VirtualPair) -> None:
        self.pair, self.timing = pair, Timing(pair.slower)
        self.hung: set[str] = set()
        self.woken: list[tuple[float, str]] = []
        self.expected = {node: pair.boots(node) for node in NODES}  # and what the scenario itself causes

    # Nodes

    def look(self, node: str, status: bool = False) -> Look | None:
        """None for a node that does not answer."""
        if node in self.hung or not self.pair.is_on(node):
            return None
        try:
            found = Look.of_files(self.pair.machines[node].files(FILES, self.timing.patience) or {})
            if status and found.boot:
                found.add_status(self.pair.run(node, "kc-status", self.timing.patience, check=False))
        except SILENT:
            return None
        return found if found.boot else None

    def _answer(self, node: str, status: bool = False) -> Look:
        """The look is empty if the node is off or hung."""
        if look := self.look(node, status):
            return look
        if node in self.hung or not self.pair.is_on(node):
            return Look()
        raise Unanswered(node)

    def look_at_both(self, status: bool = False) -> list[Look]:
        """Of those that answer."""
        with ThreadPoolExecutor(len(NODES)) as pool:
            return [look for look in pool.map(lambda node: self.look(node, status), NODES) if look]

    def resets(self, node: str) -> int:
        """How often a node booted that nobody booted."""
        return max(0, self.pair.boots(node) - self.expected[node])

    # Guests

    def dots(self, vm: str, since: float = 0.0) -> list[Dot]:
        """The dots of a guest, without those that lay in a node which stood still and were passed on when it woke.

        That is the dot on its way and the one whose write the other copy had before the node stood still.
        """
        found = self.pair.dots(vm).after(since)
        for moment, node in self.woken:
            late = [dot for dot in found if dot.node == node and moment <= dot.time < moment + LATE][:LATE_DOTS]
            if late and self._ran_elsewhere(vm, node, moment):
                found = [dot for dot in found if dot not in late]
        return found

    def _ran_elsewhere(self, vm: str, node: str, moment: float) -> bool:
        before = [dot for dot in self.pair.dots(vm).all() if dot.time < moment]
        return bool(before) and before[-1].node == other(node)

    def running(self, vm: str) -> set[str]:
        """The nodes on which the guest printed lately, unless the other node began after it had ended."""
        recent = self.dots(vm, time.monotonic() - self.timing.window)
        first = {node: min((dot.time for dot in recent if dot.node == node), default=0.0) for node in NODES}
        return {dot.node for dot in recent if dot.time >= first[other(dot.node)]}

    # Conditions

    def holds(self, condition: Condition, cheap: bool = False) -> bool:
        """Is it true now? cheap: by what lies in files, without starting a command of KISScluster.

        A node that does not answer proves neither a condition nor its opposite.
        """
        try:
            return bool(getattr(self, f"_{condition.kind}")(condition.words, cheap)) != condition.negated
        except Unanswered:
            return False

    def _runs(self, words: tuple[str, ...], _cheap: bool) -> bool:
        vm, where = words
        count = {"both": 2, "one": 1, "none": 0}.get(where)
        return where in self.running(vm) if count is None else len(self.running(vm)) == count

    def _frozen(self, words: tuple[str, ...], _cheap: bool) -> bool:
        return any(volume[-1] == "s" for volume in self._volumes(words))

    def _disk(self, words: tuple[str, ...], _cheap: bool) -> bool:
        vm, word, node = words
        found = [word in (volume[0], volume[1], volume[3]) for volume in self._volumes((vm, node))]
        return any(found) and (word in RESYNCING or all(found))

    def _volumes(self, words: tuple[str, ...]) -> list[Volume]:
        return self._answer(words[1]).disks.get(words[0], [])

    def _moves(self, words: tuple[str, ...], _cheap: bool) -> bool:
        vm, node = words
        return vm in self._answer(node).moving

    def _mark(self, words: tuple[str, ...], _cheap: bool) -> bool:
        vm, mark, node = words
        return f"{FOLDERS[mark]}/{vm}" in self._answer(node).marks

    def _decides(self, words: tuple[str, ...], cheap: bool) -> bool:
        may_be_unwritten = words[1] == "hold" and not cheap  # as with a full /run, or without a heartbeat
        return self._answer(words[0], status=may_be_unwritten).decision == words[1]

    def _sees(self, words: tuple[str, ...], _cheap: bool) -> bool:
        return self._answer(words[0]).sees(words[1])

    def _says(self, words: tuple[str, ...], _cheap: bool) -> bool:
        return words[1] in self._answer(words[0], status=True).status

    def _resets(self, words: tuple[str, ...], _cheap: bool) -> bool:
        return self.resets(words[0]) > 0

    def _off(self, words: tuple[str, ...], _cheap: bool) -> bool:
        return not self.pair.is_on(words[0])

    def _healthy(self, _words: tuple[str, ...], _cheap: bool) -> bool:
        if not self._whole(status=False):  # this look does not keep the nodes from their resync
            return False
        if not all(len(self.running(vm)) == 1 for vm in VMS):  # costs nothing
            stopped = self._stopped()
            if not all(vm in stopped or len(self.running(vm)) == 1 for vm in VMS):
                return False
        return self._whole(status=True)

    def _whole(self, status: bool) -> bool:
        looks = self.look_at_both(status)
        return len(looks) == len(NODES) and all(look.even() and (not status or look.code == 0) for look in looks)

    def _stopped(self) -> set[str]:
        """The guests that a person stopped."""
        if not all(self.pair.is_on(node) and node not in self.hung for node in NODES):
            return set()
        try:
            found = self.pair.run(NODES[0], "cd /run/kisscluster/local/stopped && grep -l yes *", check=False).stdout
        except SILENT:
            return set()
        return set(found.split())

