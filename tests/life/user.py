"""What people do with a site, and what they expect of it. Each public method of User is a step of a story.

A step that makes no sense at that moment does nothing, so any step can be left out of a story.
"""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import uuid
from collections.abc import Mapping, Sequence
from contextlib import closing
from datetime import timedelta
from pathlib import Path
from typing import Any, NamedTuple

import yaml

from tests.life.commands import Result
from tests.life.judge import Judge
from tests.life.machines import Machines
from tests.life.memory import DEFAULT, Backup, Guest, Wish
from tests.life.stores import Repository, Store

PLAIN = {"memory": 64, "cpus": 1, "bridge": "br0", "disks": ["1M"], "accel": "tcg"}
HARDWARE = {"disk": "ide", "nic": "e1000e", "slot": [192], "clock": "localtime", "hardware": 6}
NODES = ("node1", "node2")


class Seen(NamedTuple):
    """What a user notices of a guest."""

    name: str
    macs: tuple[str, ...]
    runs: bool
    wish: Wish


class User(Judge):
    def __init__(self, base: Path) -> None:
        super().__init__(base)
        self.spare: Machines | None = None
        self.commits: dict[str, dict[str, Guest]] = {}  # which guest each file meant
        # By store: the site at its last good night, and whenever it may have been saved since
        self.saved: dict[str, list[dict[Guest, Seen]]] = {}
        self.burnt, self.installed = 0, self.now
        self.was_ahead = False  # a clock; kc-restore(8) then takes the lost pair for one that still saves

    # Guests

    def create(self, name: str, node: str = "node1", kind: str = "plain") -> None:
        """The name of a retired guest brings that one back, as kisscluster-vm(5) promises."""
        if name in self.named():
            return
        if retired := self.named("retired").get(name):
            self._edit(name, state=None, remove_disks=None)
        else:
            self._define(self.pair, name, node, kind)
        self._configure({name: retired})

    def write(self, name: str) -> None:
        if name in self.pair.qemus:
            self.pair.write(name, self.named()[name].write())

    def stop(self, name: str) -> None:
        if name in self.pair.qemus:
            self.write(name)
            self.type("kc-vm-stop", name)

    def start(self, name: str) -> None:
        if name in self.named() and name not in self.pair.qemus:
            self.type("kc-vm-start", name)
            self.expect(name in self.pair.qemus, "a guest can be started", f"{name} stays down")

    def rename(self, name: str, new: str) -> None:
        if guest := self._move_file(name, new):
            self._configure({new: guest})
            self.start(new)

    def put_aside(self, name: str, new: str) -> None:
        """One edit renames and retires a guest, and defines a new one under its name."""
        if guest := self._move_file(name, new):
            self._edit(new, state="absent")
            self._define(self.pair, name, "node1", "imported")
            done = self._configure({name: None})
            self.expect(done.status or self.named().get(name) is not guest, "a guest holds only its own data",
                        f"the new {name} has the disks of {guest}")
            if guest.state == "retired":
                guest.names.append(new)

    def retire(self, name: str, disks: str = "keep") -> None:
        if guest := self.named().get(name):
            self.stop(name)
            self._edit(name, state="absent", remove_disks=True if disks == "remove" else None)
            self._configure({}, guest if disks == "remove" else None)

    def remove_disk(self, name: str, volume: str = "keep") -> None:
        """Its second one. With `volume` = delete, the user then types the command that kc-configure prints."""
        if name not in self.named() or 1 not in self.pair.node1.up[name]:
            return
        self.stop(name)
        first, _, *later = self._keys(name)["disks"]
        self._edit(name, disks=[first, "absent", *later], backup_skip=None)
        done = self._configure({})
        self.expect(done.status or 1 not in self.pair.node1.up[name], "a disk can be removed", f"{name} still has it")
        if volume == "delete":
            self._delete_volumes(done.text)
        self.start(name)

    def add_disk_again(self, name: str) -> None:
        if name not in self.named() or self._keys(name)["disks"][1:2] != ["absent"]:
            return
        self.stop(name)
        first, _, *later = self._keys(name)["disks"]
        self._edit(name, disks=[first, "1M", *later])
        if not self._configure({}).status:
            self.expect(not self.pair.read(name, 1), "a new disk is empty", f"{name} has old data")
        self.start(name)

    def change_hardware(self, name: str, key: str, restart: str = "now") -> None:
        """Set that key, or remove it again. With `restart` = later, the guest keeps running on its old hardware."""
        if name in self.named():
            self._edit(name, **{key: None if self._keys(name).get(key) == HARDWARE[key] else HARDWARE[key]})
            self._configure({})
            if restart == "now" and name in self.pair.qemus:
                self.stop(name)
                self.start(name)

    def revert(self, commits: str) -> None:
        """Return to earlier definitions, as the example of kc-configure(8) does."""
        if len(self.commits) <= int(commits):
            return
        commit, then = list(self.commits.items())[-1 - int(commits)]
        self.pair.git("restore", f"--source={commit}", "vm")
        kept = self.named("retired")
        self._configure({name: kept.get(name) or (None if one.state == "gone" else one) for name, one in then.items()})
        self._read_wishes()

    # Settings

    def use_store(self, kind: str) -> None:
        self.repair()
        if kind not in self.stores:
            self.stores[kind] = (Repository if kind.startswith("restic") else Store)(self.base, kind)
        elif kind != self.store:  # it has filled under other settings
            for guest in self.guests:
                guest.may_be_held = True
        self.store = kind
        self.pair.set(backup=self.stores[kind].line)

    def keep(self, nights: str, months: str, name: str = "") -> None:
        wish = Wish(int(nights), int(months))
        if not name:
            self.wish = wish
            self.faults.discard("typo")
            self.pair.set(**wish.keys())
        elif name in self.named():
            self._edit(name, backups=wish.nights, backup_keep=[f"{months} months"])
            self._configure({})
        self._read_wishes()

    def rename_pair(self, cluster: str) -> None:
        self.timer()
        self.pair.set(cluster=cluster)

    def replace_machine(self) -> None:
        """As in replace.md: the new node2 remembers no backup, and the pair gets a new secret."""
        self.timer()
        new, word = self.pair.node2, uuid.UUID(int=len(self.diary)).hex
        shutil.rmtree(new.state / "past", ignore_errors=True)
        for file in (new.state / "words/pair", new.state / "pair.saved", new.run / "local/pair"):
            file.unlink(missing_ok=True)
        (new.peer.run / "peer/boot").write_text(word)
        for node in self.pair.nodes:
            (node.etc / "secret").write_text(word)
        self.pair.set()
        self.timer()

    # Backups

    def wait(self, days: str) -> None:
        """The pair is switched off meanwhile."""
        self.now += timedelta(days=int(days))

    def timer(self) -> None:
        """kc-night also runs by day."""
        for node in NODES:
            self.type("kc-night", node=node)
        self.saved.get(self.store, []).append(self._look())

    def nights(self, count: str = "1") -> None:
        for _ in range(int(count)):
            for name in self.named():
                self.write(name)
            self.now = (self.now + timedelta(days=1)).replace(hour=2, minute=0)
            self.timer()
            self.now = self.now.replace(hour=9)
            if self.faults <= {"clock", "typo"}:
                self.saved[self.store] = [self._look()]
            if self.faults <= {"typo"}:  # a wrong clock may show a night that has its backups already
                for guest in self.named().values():
                    self._expect_backup(guest, "the night")
            if not self.faults:
                self.check_warnings()

    def miss_nights(self, count: str) -> None:
        """The pair is off at night, and the user makes up for it by hand."""
        for _ in range(int(count)):
            self.wait("1")
            for name in self.named():
                self.back_up(name)

    def back_up(self, name: str) -> None:
        if guest := self.named().get(name):
            self.write(name)
            if not self.type("kc-backup", name, node=self.pair.home(name).name).status or not self.faults:
                self._expect_backup(guest, "kc-backup")

    def back_up_all(self, node: str) -> None:
        if self._has_all():
            for name in self.named():
                self.write(name)
            if not self.type("kc-backup", "--all", node=node).status or not self.faults:
                for guest in self.named().values():
                    self._expect_backup(guest, "kc-backup --all")
                self.saved[self.store] = []
            self.saved.get(self.store, []).append(self._look())

    def prune(self, name: str) -> None:
        if guest := self.named().get(name):
            done = self.type("kc-backup", "--prune", name)
            guest.may_be_held &= bool(done.status)
            # Those of the lost pair may stay: the store cannot show at once that it is gone
            since = [one for one in guest.backups_in(self.store) if one.made > self.installed]
            left = [one for one in since if one.is_nightly and not one.is_protected]
            is_plain = not (done.status or self.faults) and all(one.has_true_date for one in left)
            self.expect(not is_plain or len(left) <= sum(self._stated_wish(name)), "--prune makes room",
                        f"{guest} still has {len(left)} nightly backups")

    def protect(self, name: str) -> None:
        own = self.named()[name].backups_in(self.store) if name in self.named() else []
        if own and not own[-1].is_protected and "full" not in self.faults:
            self.stores[self.store].protect(own[-1].name)
            own[-1].is_protected = True
            self.check_store(self.store)

    def restore(self, name: str, node: str = "node1") -> None:
        """The guest is damaged or was retired, and the user wants its newest backup."""
        holders = [one for one in self.guests if name in one.names]
        gone = self.named("gone") if len(holders) == 1 else {}  # otherwise the name is ambiguous
        guest = (gone | self.named("retired") | self.named()).get(name)
        if guest:
            own = guest.backups_in(self.store)
            self._restore(guest, own[-1] if own else None, name, node if guest.state == "present" else "node1")

    def restore_oldest(self, name: str, node: str = "node1") -> None:
        if (guest := self.named().get(name)) and (own := guest.backups_in(self.store)):
            self._restore(guest, own[0], own[0].name, node)

    def clone(self, name: str, new: str) -> None:
        own = self.named()[name].backups_in(self.store) if name in self.named() else []
        if own and self._is_free(new) and not self.faults:
            if not self.type("kc-restore", "--yes", own[-1].name, "--as", new).status:
                data = self.pair.read(new)
                self.expect(data == own[-1].data, "a guest has the expected version", f"the clone holds {data}")
                self.new_guest(self.pair, new)
            self._discard_edits()

    def rehearse(self) -> None:
        """As in disaster.md. The spare pair keeps its guests until the next time."""
        if not self._has_good_night():
            return
        spare = self.spare = self.spare or Machines(self.base / "spare", "office")
        done = self._restore_all(spare, self.stores[self.store].line)
        overwrites = set(re.findall(r"to overwrite it: (kc-restore .*)", done.text))
        for command in sorted(overwrites):
            if "is of other hardware" in (done := self.type(*shlex.split(command), "--yes", pair=spare)).text:
                self._type_printed_lines(done, spare)
        if overwrites:
            done = self._restore_all(spare, self.stores[self.store].line)
        data = [spare.read(name) for name in spare.names()]
        for guest in self.named().values() if not done.status else ():
            self.expect(guest.data in data, "exit 0 of --all means the newest data", f"the spare lacks {guest.data}")

    def rehearse_carelessly(self, nights: str) -> None:
        """The spare pair has the old inventory with its store, keeps one backup, and runs while the real one is off."""
        if not self._has_good_night():
            return
        with closing(Machines(self.base / f"s{len(self.diary)}", "office")) as spare:
            spare.set(backup=self.stores[self.store].line, backups=1)
            self._restore_all(spare)
            for file in spare.node1.etc.parents[2].glob("node?/etc/kisscluster/vm/*.conf"):
                file.write_text(re.sub(r"(?m)^backup(s|_keep) .*\n", "", file.read_text()))
            self.type("kc-backup", "--prune", "--all", pair=spare)
            for _ in range(int(nights)):
                for name in spare.qemus:
                    spare.write(name, "guest 0, a rehearsal")
                self.now = (self.now + timedelta(days=1)).replace(hour=2, minute=0)
                for node in NODES:
                    self.type("kc-night", node=node, pair=spare)
        self.now = self.now.replace(hour=9)

    # Mishaps

    def mistype(self) -> None:
        """The user wants to keep more, and forgets the comma."""
        self.faults.add("typo")
        self.pair.set(backup_keep="30 days 12 months")

    def wrong_clock(self, days: str) -> None:
        self.faults.add("clock")
        self.clock_error = timedelta(days=int(days))
        self.was_ahead |= int(days) > 0

    def fill_store(self) -> None:
        if "full" not in self.faults:
            self.faults.add("full")
            self.stores[self.store].fill()

    def unmount(self) -> None:
        """The nodes have had some minutes to see that the store is a mount."""
        if "unmounted" not in self.faults:
            self.timer()
            self.faults.add("unmounted")
            self.stores[self.store].unmount()

    def repair(self) -> None:
        if "typo" in self.faults:
            self.pair.set(**self.wish.keys())
        for store in self.stores.values():
            store.repair()
        self.clock_error = timedelta()
        self.faults.clear()

    def second_pair(self, name: str, cluster: str = "branch") -> None:
        """Another pair uses the same store, and keeps one backup of a guest with this name."""
        if self.faults:
            return
        pair = self.second = self.second or Machines(self.base / "b", cluster)
        pair.set(backup=self.stores[self.store].line, backups=1)
        if name not in pair.names():
            self._define(pair, name, "node1", "plain")
            self.type("kc-configure", pair=pair)
            self.new_guest(pair, name)
        self.type("kc-backup", "--all" if self._has_all() else name, pair=pair)

    def lose_both_nodes(self, *turns: str) -> None:
        """New machines are installed. The user remembers only where the store is.

        `turns`: any of old-secret, urgent (one guest is restored first) and interrupted.
        """
        self.repair()
        saved, before = self.saved.get(self.store), self._look()
        if not saved:
            return
        self.burnt, self.installed = self.burnt + 1, self.now
        secret, lost_files = (self.pair.node1.etc / "secret").read_text(), list(self.own_files)
        self.pair.close()
        self.pair = Machines(self.base / f"a{self.burnt}", "office")
        for node in self.pair.nodes if "old-secret" in turns else ():
            (node.etc / "secret").write_text(secret)
        self.pair.set(backup=self.stores[self.store].line)
        for guest in self.guests:
            if guest.is_ours:
                own = guest.backups_in(self.store)
                guest.state, guest.data = "gone", own[-1].data if own else ""
                wishes = [look[guest].wish for look in saved if guest in look] or [DEFAULT]
                guest.wish = Wish(*map(min, zip(*wishes, strict=True)))
        self.wish = DEFAULT
        refusal = ""
        if self._has_all():
            settled = [seen for one, seen in before.items() if all(look.get(one) == seen for look in saved)]
            done = self._bring_back(turns, [seen.name for seen in settled if seen.runs], lost_files)
            refusal = done.text if done.status else ""
        else:
            for name in dict.fromkeys(row["vm"] for row in self.listing() or ()):
                self.type("kc-restore", "--yes", name)
        # What has changed since the last night may come back either way
        holders = {name: self.owner(self.pair.read(name)) for name in self.pair.names()}
        self.check_disks({name: one for name, one in holders.items() if one and one.is_ours and name in one.names})
        after = self._look()
        for guest in self.guests:
            last = guest.backups[-1] if guest.backups else None
            if last and last.store != self.store and f"/{last.name.partition('_')[0]}_" in refusal:
                continue  # the user is sent to the store that has its last backup
            if all(look.get(guest) == before.get(guest) for look in saved):
                self.expect(after.get(guest) == before.get(guest), "the site comes back as it was",
                            f"{guest} was {before.get(guest)}, and is {after.get(guest)}")
        for name, guest in self.named().items() if turns and not refusal else ():
            stated, wish = self._stated_wish(name), guest.wish or DEFAULT
            self.expect(stated.nights >= wish.nights and stated.months >= wish.months, "the site comes back as it was",
                        f"{guest} kept {wish}, and keeps {stated}")
        for guest in self.guests:  # the store knows a guest that stays away only by the name on its backups
            if guest.state == "gone" and (own := guest.backups_in(self.store)):
                guest.names.append(own[-1].name.partition("_")[0])
        self.commits = {self.pair.git("rev-parse", "HEAD"): self.named()}
        self.saved = {self.store: [*saved, after]}
        for name, guest in self.named().items():  # the new pair's default may be higher, and be lowered later
            guest.may_be_held |= self._stated_wish(name) != guest.wish

    # Parts of steps

    def _has_all(self) -> bool:
        """Releases up to 0.4 lack the option."""
        return "--all" in self.pair.commands.run("node1", ["kc-restore", "--help"]).text

    def _has_good_night(self) -> bool:
        if self.faults or not self._has_all() or not self.named():
            return False
        self.nights()
        return True

    def _bring_back(self, turns: Sequence[str], running: Sequence[str], lost_files: Sequence[str]) -> Result:
        """The timers run between the commands, and save a pair that has only some of the guests."""
        if "urgent" in turns and running:
            self.type("kc-restore", "--yes", running[-1])
            self._timer_amid_restore()
        earlier = ""  # with no guest left to write, the first run is not interrupted
        if "interrupted" in turns:
            self.pair.kills_writer = True
            earlier = self._restore_all(self.pair, files=lost_files).text
            self.pair.kills_writer = False
            self._timer_amid_restore()
        done = self._restore_all(self.pair, files=lost_files)
        for name, advice in re.findall(r"(\S+) keeps fewer backups than it used to: (.*)", earlier + done.text):
            self._edit(name, **yaml.safe_load("\n".join(re.findall("`(.*?)`", advice))))
            self.type("kc-configure")
        return done

    def _timer_amid_restore(self) -> None:
        """It may back up the guests that are here already."""
        for name in self.pair.qemus:
            if guest := self.owner(self.pair.read(name)):
                guest.state = "present"
                guest.names.append(name)
        for node in NODES:
            self.type("kc-night", node=node)

    def _restore_all(self, pair: Machines, *store: str, files: Sequence[str] = ()) -> Result:
        """Where several pairs have used the store, the user knows the right one. `files`: those of the lost pair."""
        is_alone = len(self.writers[self.store] - {pair}) == 1 and not self.was_ahead
        done = self.type("kc-restore", "--all", "--yes", *store, pair=pair)
        offered = re.findall(r"(?m)^(?:kc-restore:)? +(kc-restore --all .*?)  # ", done.text)
        self.expect(not (offered and is_alone), "a pair stays one pair", "the store seems to have several pairs")
        if own := [command for name in files or self.own_files for command in offered if name in command]:
            done = self.type(*shlex.split(own[-1]), "--yes", pair=pair)
        return done

    def _look(self) -> dict[Guest, Seen]:
        return {one: Seen(name, self.pair.vm(name).mac, name in self.pair.qemus, one.wish or self.wish)
                for name, one in self.named().items()}

    def _is_free(self, name: str) -> bool:
        return name not in self.named() | self.named("retired")

    def _keys(self, name: str) -> dict[str, Any]:
        """A deleted file is taken from the history."""
        file = self.pair.folder / f"vm/{name}.yml"
        if not file.exists():
            self.pair.git("restore", "--", str(file))
        if not file.exists():
            self.pair.git("restore", f"--source={self.pair.git('rev-list', '-1', 'HEAD', '--', str(file))}^", str(file))
        return dict(yaml.safe_load(file.read_text()))

    def _read_wishes(self) -> None:
        """After an edit, the user expects what the files state."""
        for guest in self.guests:
            guest.wish = self._stated_wish(guest.name) if guest.is_ours and guest.state != "gone" else None

    def _stated_wish(self, name: str) -> Wish:
        keys = self._keys(name)
        months = int(keys["backup_keep"][0].split()[0]) if "backup_keep" in keys else self.wish.months
        return Wish(keys.get("backups", self.wish.nights), months)

    def _edit(self, name: str, **changes: object) -> None:
        self.pair.define(name, **{key: value for key, value in (self._keys(name) | changes).items() if value})

    def _define(self, pair: Machines, name: str, node: str, kind: str) -> None:
        keys: dict[str, object] = {**PLAIN, "node": node}
        if kind == "imported":
            keys["import"] = pair.image(f"image{len(self.guests)}", 1 << 16)
        if kind == "scratch-disk":
            keys |= {"disks": ["1M", "1M"], "backup_skip": [1]}
        if kind == "three-disks":
            keys["disks"] = ["1M"] * 3
        (pair.folder / "vm").mkdir(parents=True, exist_ok=True)
        pair.define(name, **keys)

    def _move_file(self, name: str, new: str) -> Guest | None:
        if name not in self.named() or not self._is_free(new):
            return None
        self.stop(name)
        self.pair.define(new, **self._keys(name) | {"was": name})
        self.pair.undefine(name)
        return self.named()[name]

    def _configure(self, meant: Mapping[str, Guest | None], doomed: Guest | None = None) -> Result:
        """Apply the edits. After a refusal the user follows simple advice, or gives up."""
        done = self.type("kc-configure")
        for _ in range(2):
            if done.status and self._follow_advice(done.text, meant, doomed):
                done = self.type("kc-configure")
        self.check_disks(meant, doomed)
        self.commits.setdefault(self.pair.git("rev-parse", "HEAD"), self.named())
        self._discard_edits()
        return done

    def _follow_advice(self, text: str, meant: Mapping[str, Guest | None], doomed: Guest | None) -> bool:
        if doomed and (number := re.search(r"write remove_disks: (\d+)", text)):
            self._edit(doomed.name, remove_disks=int(number[1]))
            return True
        for name, old in re.findall(r"/([\w.-]+)\.yml.*was: ([\w.-]*\w)", text):
            if old in self.named() and meant.get(name) is self.named()[old]:
                self.stop(old)
                self._edit(name, was=old)
                return True
        if "still has the old data" in text:
            return self._delete_volumes(text)
        running = re.findall(r"kc-vm-stop ([\w.-]*\w)", text)
        for name in running:
            self.type("kc-vm-stop", name)
        twins = [name for name, guest in meant.items() if not guest and re.search(rf"/{name}\.yml.*identity", text)]
        for name in twins:
            self._edit(name, identity=str(uuid.UUID(int=len(self.guests), version=4)))
        return bool(running or twins)

    def _delete_volumes(self, text: str) -> bool:
        commands = set(re.findall(r"type on ([\w ]+): lvremove (\S*\w)", text))
        for names, path in commands:
            for node in [node for node in self.pair.nodes if node.name in names]:
                node.lvm("lvremove", [path.removeprefix("/dev/")])
        return bool(commands)

    def _discard_edits(self) -> None:
        self.pair.git("restore", "vm")
        self.pair.git("clean", "--force", "vm")
        for name in self.named():
            self._keys(name)

    def _expect_backup(self, guest: Guest, after: str) -> None:
        own = guest.backups_in(self.store)
        state = "running" if guest.name in self.pair.qemus else "stopped"
        self.expect(own and own[-1].data == guest.data, f"a {state} guest is backed up",
                    f"after {after}, the last backup of {guest} does not have its data")

    def _type_printed_lines(self, refusal: Result, pair: Machines) -> Result:
        """The user edits the definitions on node1."""
        edit, commands = re.findall(r"(?m)^kc-restore:   (.*)", refusal.text)[-2:]
        subprocess.run(edit.replace(str(pair.node2.etc), str(pair.node1.etc)), shell=True, check=True)
        return [self.type(*shlex.split(command), pair=pair) for command in commands.split(" && ")][-1]

    def _restore(self, guest: Guest, wanted: Backup | None, typed: str, node: str) -> None:
        self.write(guest.name)
        done = self.type("kc-restore", "--yes", typed, node=node)
        if done.status and wanted and wanted.name != typed and wanted.name in done.text:
            done = self.type("kc-restore", "--yes", wanted.name, node=node)
        if done.status and wanted and f"{wanted.name} --as {guest.name}" in done.text.replace("'", ""):
            done = self.type("kc-restore", "--yes", wanted.name, "--as", guest.name, node=node)
        if done.status and "still has the old data" in done.text and self._delete_volumes(done.text):
            done = self.type("kc-restore", "--yes", typed, node=node)
        if done.status and "is of other hardware" in done.text:
            done = self._type_printed_lines(done, self.pair)
        if wanted and not done.status:
            guest.data, now = wanted.data, self.pair.boots_with(guest.name)
            self.expect(now == wanted.hardware, "a restored system has its hardware",
                        f"{guest} had {wanted.hardware}, and has {now}")
        is_excused = self.faults - {"clock"}
        self.expect(not (wanted and done.status) or is_excused, "a backup can be restored",
                    f"{wanted and wanted.name} of {guest} is not restored")
        self.check_disks({guest.name: guest})
        if "format it" in done.text and guest.state == "present":
            self.expect(not self.pair.read(guest.name, 1), "no advice destroys data",
                        f"the disk to format has data of {guest}")
        self._discard_edits()
