"""Turn journal entries into events for administrators, one per line.

Text from a guest or the peer is untrusted, so the guest of an event is taken from journald's own fields. What a line
means is taken from its verb or its key, never from its sentence.
"""

import re
from collections.abc import Iterable, Mapping
from math import inf
from typing import NamedTuple

from kisscluster.base.decision_reasons import CONFIG_DIFFERS
from kisscluster.base.journal import PEER_SILENT, PROMOTED, STARTING_QEMU, split_key
from kisscluster.base.node_names import Names
from kisscluster.base.state import printable
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import RunFolder
from kisscluster.cluster.decide.facts import DRILL_GUEST
from kisscluster.cluster.decide.migration.protocol import DECLINED, MOVED, STAYS
from kisscluster.cluster.decide.plan import Verb
from kisscluster.cluster.decide.quorum import Share
from kisscluster.monitoring.log.old_lines import with_todays_key

Entry = Mapping[str, str]  # a journal entry's fields

# MESSAGE_IDs of systemd (systemd.journal-fields(7))
STARTED, STOPPED = "39f53479d3a045ac8e11786248231fbf", "9d1aaa27d60140bd96365438aad20286"
ENDED, FAILED = "7ad2d189f7e94e70a38c781354912448", "d9b373ed55a64feb8242e02dbe79a49c"
SHUTDOWN = "multi-user.target"  # stops first when a node shuts down
DRILL_UNIT = "kc-drill.service"
BOOT, DECISION, RUNS = "boot", "decision", "runs"  # keys of events, beside the verbs and those of base/journal.py

REPEAT_WINDOW = 300.0  # seconds within which an identical line counts as a repetition
DRILL_CLEANUP = 15.0  # seconds by which the peer may remove the drill's guest later
MAX_LINE_LENGTH = 300
ABOUT = re.compile(r"([A-Za-z][A-Za-z0-9._-]{0,47}): (.*)")
GUEST = re.compile(r"kc-vm(?:-failed)?@(.+)\.service")
DISK = re.compile(r"(?:block |drbd )+(?:[^ ]* )?(?:drbd(\d+)|([^ :]+)): (.*)")

DECISIONS: dict[str, str] = {
    Share.ALL: "all guests belong here",
    Share.HOME: "each guest belongs on its home node",
    Share.NONE: "no guest belongs here",
    Share.HOLD: "guests stay where they are",
}
# The verbs that are shown. Their reason is the event's cause, is left out, or is the whole text
ACTIONS: dict[str, str] = {
    Verb.START: "start requested",
    Verb.STOP: "shutting down",
    Verb.SEND: "migrating to the peer",
    Verb.LATE: "stays for now",
    Verb.ASK: "waits",
    STAYS: "not migrated",
    DECLINED: "incoming migration aborted",
}
WITHOUT_CAUSE: dict[str, str] = {Verb.TAKE: "migrating from the peer", MOVED: "migrated live to the peer"}
MARKERS = (Verb.AHEAD, Verb.MIRRORED, Verb.RESOLVED)
ACTION = re.compile(r"([a-z]+) ([^ :]+): (.*)")  # how kc-failover and kc-migrate log an action
DEBUG_PRIORITY = "7"
# QEMU prints this at each backup and snapshot, whose receiver accepts writes of any size
HARMLESS = "warning: The target block device doesn't provide information about the block size"
KERNEL = [
    (r"Split-Brain detected but unresolved.*", "split brain: each copy has writes that the other one lacks"),
    (r"Split-Brain detected.*Sync from (\w+) node.*", r"split brain, solved by DRBD: the copy of \1 node stays"),
    (r"Began resync as SyncTarget \(will sync ([1-9]\d*) KB.*", r"the copy here is brought up to date: \1 KiB"),
    (r".*\bdisk\( \w+ -> Failed \).*", "the disk here has failed"),
]
# state files below peer/ that are shown if the peer cannot be reached
PEER_TEXTS = {Run.RUNNING: "runs", Run.FAILED: "failed too often", Run.OFF: "has switched itself off"}


class Event(NamedTuple):
    """`time` is by the clock of its node. `vm` is "" for an event of the node itself."""

    time: float
    node: str
    vm: str
    what: str
    cause: str = ""
    key: str = ""  # empty unless summary.py needs it
    times: int = 1

    @property
    def text(self) -> str:
        return f"{self.what}: {self.cause}" if self.cause else self.what


class Line(NamedTuple):
    """What one journal entry says. Without `what`, it is of no interest."""

    vm: str = ""
    what: str = ""
    cause: str = ""
    key: str = ""


class Boot(NamedTuple):
    """The times of a boot's first and last journal line, in whole seconds. `runs`: it is the current boot."""

    id: str
    first: float
    last: float
    runs: bool


def one_line(text: str) -> str:
    """Reduce untrusted text to one printable line."""
    return printable(" ".join(text[: 2 * MAX_LINE_LENGTH].split())[:MAX_LINE_LENGTH], "")


def _translate(table: Iterable[tuple[str, str]], text: str, otherwise: str) -> str:
    for pattern, template in table:
        if match := re.fullmatch(pattern, text):
            return match.expand(template)
    return otherwise


def _about(text: str) -> Line:
    match = ABOUT.fullmatch(text)
    return Line(match[1], match[2]) if match and match[1] not in ("systemctl", "bug") else Line("", text)


class Node:
    """One node's journal, entry by entry."""

    def __init__(self, names: Names, disks: Mapping[int, str]) -> None:
        self.names = names
        self.disks = disks  # the guest of each DRBD minor
        self.moving: set[str] = set()  # guests whose QEMU is about to start or end here for a migration
        self.fresh = False  # the heartbeat has started since the last decision
        self.time, self.drill_ends = 0.0, -inf  # of the current entry; when both nodes have cleaned up

    def event(self, entry: Entry) -> Line:
        self.time = int(entry["__REALTIME_TIMESTAMP"]) / 1e6
        text, unit = entry.get("MESSAGE", ""), entry.get("_SYSTEMD_UNIT", "")
        if entry.get("_TRANSPORT") == "kernel":
            return self._kernel(text)
        if entry.get("_PID") == "1":
            return self._systemd(entry.get("MESSAGE_ID", ""), entry.get("UNIT", ""), entry.get("UNIT_RESULT", ""))
        if text == PEER_SILENT or text.endswith((PROMOTED, STARTING_QEMU)):
            return Line()
        if guest := GUEST.fullmatch(unit):  # ignore its identifier, which QEMU could forge
            return Line(guest[1], self._guest(text, guest[1]))
        program = entry.get("SYSLOG_IDENTIFIER", "")
        is_trusted = entry.get("_UID") == "0" or unit == "kc-heartbeat.service"
        if not (program.startswith("kc-") and is_trusted):
            return Line()
        if program == "kc-typed" and unit == DRILL_UNIT:  # nobody has typed the drill's kc-migrate
            return Line()
        match = re.match(r"(kc-[a-z-]+): ", text)  # kc-leave.service runs several
        if match and (match[1] != DRILL_GUEST or program == "kc-drill"):  # the drill's guest has its command's name
            program, text = match[1], text[match.end() :]
        if entry.get("PRIORITY") == DEBUG_PRIORITY:
            return Line()
        if program == "kc-typed":
            return self._typed(text)
        line = self._command(program, *split_key(with_todays_key(program, text)))
        return line._replace(what=self.names.put(line.what), cause=self.names.put(line.cause))

    def _typed(self, text: str) -> Line:
        """A user's words get no names, and have no key."""
        line = _about(text)
        self.moving.discard(line.vm)
        return line

    def _command(self, program: str, text: str, key: str) -> Line:
        if match := re.fullmatch(r"decision: (\w+): (.*)", text):
            fresh, self.fresh = self.fresh, False
            is_first_hold = fresh and match[1] == Share.HOLD
            is_due_to_drill = self.time < self.drill_ends and match[2] == CONFIG_DIFFERS  # only one node has its guest
            if is_first_hold or is_due_to_drill:
                return Line()
            return Line("", DECISIONS.get(match[1], match[1]), match[2], DECISION)
        if program == "kc-notify" and text.startswith(" "):  # a notification's further lines
            return Line()
        if program in ("kc-failover", "kc-migrate") and (match := ACTION.fullmatch(text)):
            line = self._action(*match.groups())
        else:
            line = Line("", text) if program == "kc-heartbeat" else _about(text)  # its prefixes name networks
        return line._replace(key=key or line.key)

    def _action(self, verb: str, vm: str, why: str) -> Line:
        if verb in (Verb.TAKE, MOVED, DECLINED):
            self.moving.add(vm)
        elif verb in (Verb.START, STAYS):
            self.moving.discard(vm)
        if verb in ACTIONS:
            return Line(vm, ACTIONS[verb], why, verb)
        return Line(vm, why if verb in MARKERS else WITHOUT_CAUSE.get(verb, ""), key=verb)

    def _systemd(self, what: str, unit: str, result: str) -> Line:
        guest = GUEST.fullmatch(unit)
        self.fresh |= what == STARTED and unit == "kc-heartbeat.service"
        if unit == DRILL_UNIT:
            self.drill_ends = inf if what == STARTED else self.time + DRILL_CLEANUP
        if guest is None:
            ours_failed = what == FAILED and re.match(r"kc-[a-z-]+\.", unit)
            return Line("", f"{unit} failed: {result}" if ours_failed else "")
        text = {STARTED: "runs", ENDED: "has ended", FAILED: f"failed: {result}"}.get(what, "")
        if text and guest[1] in self.moving:  # the migration's own lines are more useful
            self.moving.remove(guest[1])
            text = ""
        return Line(guest[1], f"its QEMU {text}" if text else "", key=RUNS if what == STARTED else "")

    def _guest(self, text: str, vm: str) -> str:
        """Our commands also log in the guest's unit, but only about that guest."""
        if match := re.fullmatch(rf"(?:kc-vm-st(?:art|op): )?{re.escape(vm)}: (?!typed by)(.*)", text):
            return self.names.put(match[1])
        output = text.removeprefix("qemu-system-x86_64: ")
        return f"its QEMU reports: {output}" if output.strip() and HARMLESS not in output else ""

    def _kernel(self, text: str) -> Line:
        match = DISK.fullmatch(text)
        if match is None:
            return Line()
        return Line(match[2] or self.disks.get(int(match[1]), f"drbd{match[1]}"), _translate(KERNEL, match[3], ""))


def of_node(names: Names, entries: Iterable[Entry], disks: Mapping[int, str]) -> list[Event]:
    """The events of one node, in journal order. Consecutive repetitions within a short time are counted."""
    reader, out, last = Node(names, disks), list[Event](), dict[str, tuple[int, float]]()
    for entry in entries:
        line = reader.event(entry)
        if not line.what:
            continue
        event = Event(reader.time, names.me, one_line(line.vm), one_line(line.what), one_line(line.cause), line.key)
        index, before = last.get(event.vm, (-1, 0.0))
        if index >= 0 and out[index].text == event.text and event.time - before < REPEAT_WINDOW:
            out[index] = out[index]._replace(times=out[index].times + 1)
        else:
            index = len(out)
            out.append(event)
        last[event.vm] = index, event.time
    return out


def of_boots(node: str, boots: Iterable[Boot], entries: Iterable[Entry]) -> list[Event]:
    """The boots and shutdowns of a node. A power loss shows only as a journal that ends abruptly."""
    planned = {e.get("_BOOT_ID") for e in entries if e.get("UNIT") == SHUTDOWN and e.get("MESSAGE_ID") == STOPPED}
    out = []
    for boot in boots:
        out.append(Event(boot.first, node, "", "the node boots", key=BOOT))
        if not boot.runs:
            why = (
                "the node has shut down"
                if boot.id in planned
                else "the last line in its journal before a power loss, a panic or a reset"
            )
            out.append(Event(boot.last + 0.999, node, "", why))  # after all other events of that second
    return out


def timeline(events: Iterable[Event], vms: Iterable[str], since: float, until: float) -> list[Event]:
    """Select the events and sort them by time. Events of the nodes themselves are always included."""
    wanted = {"", *vms}
    chosen = [event for event in events if since <= event.time <= until and (len(wanted) == 1 or event.vm in wanted)]
    return sorted(chosen, key=lambda event: event.time)


def peer_state_event(names: Names, name: str, value: str, time: float) -> Event:
    """The event for a state file that an unreachable peer sent last."""
    folder, _, vm = name.rpartition("/")
    kind, _, why = value.partition(" ")
    text = PEER_TEXTS.get(RunFolder(folder)) or f"{DECISIONS.get(kind, kind)}: {why}"
    return Event(time, names.me, one_line(vm if folder else ""), one_line(f"{names.put(text)} (heard here)"))
