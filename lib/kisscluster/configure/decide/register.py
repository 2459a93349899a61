"""What the nodes remember of earlier guests. git can take numbers.yml back, but not these state files.

Each file begins with a guest's name:

    uuid.UUID       NAME             no new guest gets this UUID, unless its definition asks for it
    disk.PATH       NAME IDENTITY    the owner of this first disk, for the time without a guest configuration
    deletion.NAME   NAME N open|done the last `remove_disks` under this name; true counts as 1
    removed.PATH    NAME             this disk was removed from its guest, which must not get its old data again
"""

import re
from collections.abc import Collection, Iterator, Sequence
from typing import NamedTuple
from uuid import NAMESPACE_OID, uuid5

from kisscluster.base.config_parser import stated
from kisscluster.base.state_names import Flags, Var
from kisscluster.configure.decide.definitions import Error
from kisscluster.configure.decide.facts import Node, register_key, removal_key
from kisscluster.configure.decide.guest import Guest
from kisscluster.configure.decide.numbers import Ledger
from kisscluster.configure.decide.steps import Mark, Step
from kisscluster.hypervisor.hardware import identity


class Deletion(NamedTuple):
    number: int = 0
    done: bool = True  # it deletes nothing more

    @classmethod
    def parse(cls, text: object) -> "Deletion":
        """A damaged record still shows that there was a deletion."""
        found = re.search(r"(\d{1,9}) (open|done)$", str(text))
        return cls(int(found[1]), found[2] == "done") if found else cls(0 if text is None else 1)

    def __str__(self) -> str:
        return f"{self.number} {'done' if self.done else 'open'}"


def owner_key(path: str) -> str:
    return register_key("disk", path)


def _disk_key(guest: Guest) -> str:
    return owner_key(guest.volumes[0].path) if guest.volumes else ""


def _has_disks(guest: Guest) -> bool:
    return any(volume.path in node.disks for node in guest.nodes for volume in guest.volumes)


class Register:
    """For one attempt at a plan. `undefined`: the guests whose definition is gone."""

    def __init__(self, ledger: Ledger, nodes: Sequence[Node], undefined: Collection[str]) -> None:
        self.ledger, self.nodes = ledger, nodes
        self.files = {key: text for node in nodes for key, text in node.register.items() if text}
        for key in [key for key in self.files if key.startswith("deletion.")]:
            self.files[key] = max((node.register[key] for node in nodes if node.register.get(key)), key=Deletion.parse)
        self.configured: dict[str, list[str]] = {}  # the identities in each guest's configurations
        for node in nodes:
            for name, text in node.confs.items():
                self.configured.setdefault(name, []).append(str(stated(text).get("identity") or name))
        self.deleting: dict[str, int] = {}  # the number of each deletion in this plan
        self.orphaned = {one for name in undefined for one in self.configured[name]}
        self.holders: dict[str, set[str]] = {}  # names by UUID
        recorded = [(name, [record.kept.get("identity", name)]) for name, record in ledger.records.items()]
        for name, sources in [*recorded, *self.configured.items()]:
            for source in sources:
                self.holders.setdefault(identity(source), set()).add(name)

    def _current(self, guest: Guest) -> list[str]:
        return self.configured.get(guest.name, []) + self.configured.get(guest.old_name, [])

    def _owner(self, guest: Guest) -> str:
        return self.files.get(_disk_key(guest), "").partition(" ")[2]

    def _is_used(self, guest: Guest, source: str) -> bool:
        others = self.holders.get(identity(source), set()) - {guest.name, guest.old_name}
        return bool(others) or f"uuid.{identity(source)}" in self.files

    def _deletion(self, guest: Guest) -> Deletion:
        """numbers.yml has a copy, which survives the loss of both nodes."""
        texts = [node.register.get(f"deletion.{guest.name}") for node in self.nodes]
        return max(map(Deletion.parse, [*texts, guest.record.kept.get("deletion")]))

    def _was_deleted(self, guest: Guest) -> bool:
        """Does its entry in numbers.yml stem from a deleted guest? Up to 0.4, that left only the flag of its stop."""
        if "deletion" in guest.record.kept:
            return not Deletion.parse(guest.record.kept["deletion"]).done
        flags = {flag for node in self.nodes for flag in node.flags}
        was_stopped = Flags.STOPPED / guest.name in flags and Flags.UNFINISHED / guest.name not in flags
        return was_stopped and guest.name in self.ledger.entries

    def check_identity(self, guest: Guest) -> Iterator[Error]:
        """With an earlier guest's UUID, this one would own that guest's backups, and delete them night by night."""
        asked = identity(str(guest.definition.values.get("identity", "")))
        own = [one for one in (*self._current(guest), self._owner(guest)) if one]
        is_being_restored = any(Flags.UNFINISHED / guest.name in node.flags for node in self.nodes)
        changes = own and _has_disks(guest) and asked not in map(identity, own) and not is_being_restored
        if changes and (earlier := self.files.get(f"uuid.{asked}")):
            why = f"this is the UUID of an earlier {earlier}, but the disks are another guest's: expected {own[0]}. "
            why += "To take over that UUID with its backups, delete "
            why += "that guest's definition, and " if earlier != guest.name else ""
            file = f"/var/lib/kisscluster/{Var.REGISTER}/uuid.{asked}"
            yield guest.definition.wrong("identity", f"{why}{file} on both nodes")

    def identify(self, guest: Guest) -> None:
        """The identity belongs to the disks. New disks get one that no guest has had. Call this before `guest.conf`."""
        kept, asked = guest.record.kept, guest.definition.values.get("identity")
        source, current, owner = kept.get("identity", guest.name), self._current(guest), self._owner(guest)
        deletions, is_new = self._deletion(guest).number, not current and not _has_disks(guest)
        if is_new:
            # the identity of a guest without a definition is left to the refusal that suggests `was`
            if source not in self.orphaned and (self._is_used(guest, source) or self._was_deleted(guest)):
                self.files.setdefault(f"uuid.{identity(source)}", guest.name)
                source = str(asked or uuid5(NAMESPACE_OID, f"{self.nodes[0].random} {guest.name}"))
                deletions = max(deletions, 1)
                if not guest.definition.was:
                    kept.pop("was", None)
        elif not current:
            source = owner or source
        elif source not in current and not asked:  # the key was removed, or numbers.yml is out of date
            is_lost = not {guest.name, guest.old_name} & self.ledger.entries.keys()
            if owner in current:
                source = owner
            elif is_lost or (source != owner and self._is_used(guest, source)):
                source = current[0]
        if source != kept.get("identity", guest.name):
            kept["identity"] = source
        if guest.old_name or (is_new and (owner or deletions)):
            self.files[_disk_key(guest)] = f"{guest.name} {asked or source}"
        if deletions:
            kept["deletion"] = str(Deletion(deletions))
            self.files[f"deletion.{guest.name}"] = f"{guest.name} {kept['deletion']}"

    def note_removals(self, guest: Guest) -> None:
        for volume in guest.record.disks:
            if volume.number in guest.absent_disks:
                self.files[removal_key(volume.path)] = guest.name

    def forget_removals(self, guest: Guest, _node: Node) -> Iterator[Step]:
        """The stage after both nodes have attached a disk in such a place."""
        for volume in filter(guest.was_removed, guest.volumes):
            yield Mark(Var.REGISTER / removal_key(volume.path), False)

    def retire(self, guest: Guest) -> Iterator[Error]:
        """Note who leaves. A deletion holds until it is done, or another definition is applied under its name."""
        name, kept, values = guest.name, guest.record.kept, guest.definition.values
        if guest.volumes:
            known = [*self._current(guest), self._owner(guest), values.get("identity"), kept.get("identity"), name]
            source = str(next(filter(None, known)))
            self.files.setdefault(f"uuid.{identity(source)}", name)
            self.files[_disk_key(guest)] = f"{name} {source}"
        if not (number := int(values.get("remove_disks", 0))):
            return
        last = self._deletion(guest)
        expected = last.number + 1 if last.done else last.number
        if _has_disks(guest) and number != expected:
            why = f"this may have been written for an earlier {name}, so nothing is deleted. "
            why += f"To keep today's {name}, restore its definition with git. "
            why += f"To delete {', '.join(volume.path for volume in guest.volumes)}, "
            yield guest.definition.wrong("remove_disks", f"{why}write remove_disks: {expected}")
        elif number >= expected:
            self.deleting[name] = number
            kept["deletion"] = str(Deletion(number, done=False))
            self.files[f"deletion.{name}"] = f"{name} {kept['deletion']}"

    def close(self, guest: Guest, _node: Node) -> Iterator[Step]:
        """The stage after both nodes have deleted the disks."""
        if number := self.deleting.get(guest.name):
            yield Mark(Var.REGISTER / f"deletion.{guest.name}", True, f"{guest.name} {Deletion(number)}")

    def steps(self) -> list[Step]:
        """These come before all others. They also fill the register of a replaced node."""
        return [
            Mark(Var.REGISTER / key, True, text, guest=text.split()[0], node=node.name)
            for node in self.nodes
            for key, text in self.files.items()
            if node.register.get(key) != text
        ]
