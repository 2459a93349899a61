"""Type commands, and compare what each leaves on the disks and in the stores with the user's memory."""

from __future__ import annotations

import json
import re
import time
from collections import Counter, defaultdict
from collections.abc import Collection, Mapping
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import NamedTuple

import yaml

from tests.life.commands import Result
from tests.life.machines import Machines
from tests.life.memory import DEFAULT, Backup, Guest, Wish, why_needed
from tests.life.stores import DATED, Store

BEGIN = datetime(2041, 1, 28, 9, tzinfo=UTC)
MANY = 5  # so many deletions of one guest's backups are a surprise, if they are also most of them
NOT_ITS = re.compile("another|earlier|unclear|gone")  # notes in the list of backups


class Finding(NamedTuple):
    promise: str
    text: str
    line: int  # the length of the diary at that time


class Judge:
    def __init__(self, base: Path) -> None:
        self.base, self.pair = base, Machines(base / "a", "office")
        self.now, self.clock_error, self.since = BEGIN, timedelta(), time.monotonic()
        self.stores: dict[str, Store] = {}
        self.store, self.wish = "", DEFAULT
        self.faults: set[str] = set()
        self.guests: list[Guest] = []
        self.seen: dict[tuple[str, str], Backup] = {}  # by store and key
        self.files: set[tuple[str, str]] = set()  # all that the stores ever had, by store and key
        self.own_files: list[str] = []  # the names of ours, in the order in which they were made
        self.second: Machines | None = None
        self.writers: dict[str, set[Machines]] = defaultdict(set)  # by store
        self.diary: list[str] = []
        self.findings: list[Finding] = []

    def wall(self) -> float:
        """The nodes' clock."""
        return (self.now + self.clock_error).timestamp() + time.monotonic() - self.since

    def expect(self, holds: object, promise: str, text: str) -> None:
        if not holds and text not in [one.text for one in self.findings]:
            self.findings.append(Finding(promise, text, len(self.diary)))

    def named(self, state: str = "present", ours: bool | None = True) -> dict[str, Guest]:
        return {one.name: one for one in self.guests if one.state == state and one.is_ours == ours}

    def owner(self, data: str) -> Guest | None:
        return next((one for one in self.guests if data.startswith(f"guest {one.number},")), None)

    def new_guest(self, pair: Machines, name: str) -> None:
        guest = Guest(len(self.guests) + 1, [name], is_ours=pair is self.pair)
        self.guests.append(guest)
        pair.write(name, guest.write())
        self.diary.append(f"    that is {guest}")

    def type(self, *argv: str, node: str = "node1", pair: Machines | None = None) -> Result:
        pair = pair or self.pair
        self.now, self.since = self.now + timedelta(minutes=5), time.monotonic()
        pair.has_true_time = not self.clock_error
        done = pair.commands.run(node, argv)
        printed = done.journal + done.text if "kc-night" in argv else done.text
        self.diary.append(f"    {node}# {' '.join(argv)}" + (f"  (exit {done.status})" if done.status else ""))
        self.diary += [f"        {line}" for line in printed.splitlines() if "no agent runs" not in line]
        self.expect("Traceback" not in done.text, "no command crashes", done.text[-300:])
        for store in self.stores:
            self.check_store(store, argv, printed, pair)
        for line in re.findall("kc-backup: (deleted .*)", done.journal) if "kc-night" in argv else ():
            self.expect(line in done.text, "each deletion is printed", f"only the journal has: {line}")
        return done

    def check_store(self, store: str, argv: Collection[str] = (), printed: str = "",
                    by: Machines | None = None) -> None:
        """Remember the new backups, and judge each deletion. Those of a spare pair are no guest's."""
        ours = {self.second: False, self.pair: True}.get(by or self.pair)
        there = self.stores[store].backups()
        for key, name in there.items():
            is_new = (store, key) not in self.files
            if is_new:
                self.writers[store].add(by or self.pair)
                self.own_files += [name] if ours else []
            self.files.add((store, key))
            if known := self.seen.get((store, key)):
                known.name = name
            elif is_new and (dated := DATED.match(name)) and (guest := self.named(ours=ours).get(dated[1])):
                made = Backup(guest, store, name, guest.data, self.now, "kc-night" in argv, not self.clock_error)
                made.hardware = (by or self.pair).boots_with(dated[1])
                guest.backups.append(made)
                self.seen[store, key] = made
        gone = [self.seen.pop(key) for key in list(self.seen) if key[0] == store and key[1] not in there]
        for one in gone:
            why = why_needed(one, (one.guest.wish or self.wish) if ours else Wish(1))
            if one.guest.is_ours != ours:
                why = "it belongs to the other pair"
            elif ours and "typo" in self.faults:
                why = "the configuration has a mistake"
            self.expect(not why, "nothing is gone that the user counts on",
                        f"{one.name} of {one.guest} was deleted, though {why}")
            self.expect(one.name in printed, "each deletion is printed", f"{one.name} was deleted without a word")
        # Those of a wrong clock pile up behind the brake, which releases itself afterwards
        for guest, count in Counter(one.guest for one in gone if one.has_true_date).items():
            is_usual = count < MANY or 2 * count <= len(guest.backups_in(store))
            self.expect(is_usual or "--prune" in argv, "many deletions wait for the user",
                        f"{count} backups of {guest} were deleted at once")
        for one in gone:
            one.guest.backups.remove(one)
        stray = self.stores[store].on_system_disk()
        self.expect(not stray, "a backup is in the store", f"the store is not mounted, and the system disk has {stray}")

    def check_disks(self, meant: Mapping[str, Guest | None], doomed: Guest | None = None) -> None:
        """Find out which guest has which name now.

        `meant`: the names that the user has just tried to give; None is a new guest. `doomed`: it may lose its disks.
        """
        before, found = self.named(), list[Guest]()
        for name in self.pair.names():
            data = self.pair.read(name)
            guest, allowed = self.owner(data), {one[name] for one in (meant, before) if name in one}
            self.expect(guest in allowed and guest not in found, "a guest holds only its own data",
                        f"{name} holds {data or 'nothing'}; expected {' or '.join(map(str, allowed)) or 'no guest'}")
            if not data and (guest := self._continued_by(name)):
                self.pair.write(name, data := guest.write())
            if guest is None or guest in found or not guest.is_ours:
                self.new_guest(self.pair, name)
                guest = self.guests[-1]
            else:
                self.expect(data == guest.data, "a guest has the expected version",
                            f"{name} holds {data}; expected {guest.data}")
                third = self.pair.read(name, 2) if 2 in self.pair.node1.up[name] else data
                self.expect(third == data, "each disk keeps its place", f"the third disk of {name} lacks {data}")
                guest.state, guest.data = "present", data
                guest.names.append(name)
            guest.identity = self.pair.vm(name).identity or name
            found.append(guest)
        kept = self.pair.marks_on_volumes()
        for guest in self.guests:
            if guest.is_ours and guest not in found and guest.state != "gone":
                guest.state = "retired" if guest.data in kept else "gone"
                self.expect(guest.data in kept or guest is doomed, "no disk is gone that the user counts on",
                            f"no disk has the data of {guest}")

    def _continued_by(self, name: str) -> Guest | None:
        """A definition that states a deleted guest's identity means that guest, with empty disks."""
        file = self.pair.folder / f"vm/{name}.yml"
        stated = yaml.safe_load(file.read_text()).get("identity") if file.exists() else None
        return next((one for one in reversed(self.guests) if one.state == "gone" and one.identity == stated), None)

    def listing(self, node: str = "node1") -> list[dict[str, str]] | None:
        done = self.pair.commands.run(node, ["kc-restore", "--json"])
        self.expect(not done.status or self.faults, "the list is true", f"kc-restore fails: {done.text}")
        return None if done.status else list(json.loads(done.stdout)["backups"])

    def check_listing(self, node: str) -> None:
        if (rows := self.listing(node)) is None:
            return
        for name, guest in self.named().items():
            listed = {row["backup"] for row in rows if row["vm"] == name and not NOT_ITS.search(row.get("note", ""))}
            own = {one.name for one in guest.backups_in(self.store)}
            self.expect(listed <= own, "the list is true", f"it gives {guest} another's {sorted(listed - own)}")
            self.expect(own <= listed, "the list is complete", f"{guest} lacks its {sorted(own - listed)}")

    def note_wishes(self) -> None:
        for guest in self.guests:
            wish = guest.wish or self.wish
            guest.may_be_held |= any(now < before for now, before in zip(wish, guest.last_wish or wish, strict=True))
            guest.last_wish = wish

    def check_warnings(self) -> None:
        """After a night without a mishap."""
        for node in ("node1", "node2"):
            for problem in json.loads(self.pair.commands.run(node, ["kc-status", "--json"]).stdout)["problems"]:
                guest = self.named().get(problem["about"])
                is_brake = guest and guest.may_be_held and "--prune" in problem["command"]
                self.expect(problem["topic"] != "backup" or is_brake, "a healthy life has no warning",
                            f"kc-status warns of {guest or problem['about']}: {problem['text']}")

    def check_status(self, node: str) -> None:
        done = self.pair.commands.run(node, ["kc-status", "--json"])
        shown = json.loads(done.stdout or "{}")
        self.expect("vms" in shown, "the status is shown", f"kc-status on {node} fails: {done.text}")
        for row in shown.get("vms", ()):
            guest = self.named()[row["name"]]
            self.expect(guest.backups_in(self.store) or not row["backup"], "what the status counts can be restored",
                        f"kc-status on {node} counts a backup of {guest}, and the store has none")
