"""numbers.yml: each guest's port, minors and disks. None is ever changed or reused, not even of a removed guest."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain, count
from typing import Any

import yaml

from kisscluster.base.config_parser import stated
from kisscluster.base.definition_text import NUMBERS
from kisscluster.cluster.decide.drbd_config import absent_volumes
from kisscluster.configure.decide.definitions import Definition, Error
from kisscluster.configure.decide.facts import Node, Numbers, Request, Resource, Volume
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES

HEAD = "# Written by kisscluster.pair.plan: the DRBD ports and minors of the VMs. Commit it; change nothing in it.\n"
EXTRA_KEYS = {extra.key: number for number, extra in EXTRA_VOLUMES.items()}
LAST_PORT = 65535


@dataclass
class Record(Numbers):
    """`kept`: what a guest got when it was created or renamed: hardware, cpu, import, identity, was, deletion."""

    kept: dict[str, Any] = field(default_factory=dict)

    @classmethod
    def of(cls, entry: Mapping[str, Any]) -> "Record":
        disks = {number: disk for number, disk in enumerate(entry["disks"]) if disk}
        disks |= {number: entry[key] for key, number in EXTRA_KEYS.items() if key in entry}
        kept = {key: value for key, value in entry.items() if key not in ("port", "disks", *EXTRA_KEYS)}
        return cls(entry["port"], [Volume(number, one["minor"], one["path"]) for number, one in disks.items()], kept)

    @property
    def images(self) -> list[Any]:
        """The entries of `import` that its disks were filled from."""
        found = self.kept.get("import")
        return found if isinstance(found, list) else []

    @property
    def refilled(self) -> set[int]:
        """The places whose image is that of a removed disk's successor. This file is written before any step."""
        found = self.kept.get("refilled")
        return {number for number in found if isinstance(number, int)} if isinstance(found, list) else set()

    def entry(self) -> dict[str, Any]:
        disks = {one.number: {"minor": one.minor, "path": one.path} for one in self.volumes}
        extras = {key: disks.pop(number) for key, number in EXTRA_KEYS.items() if number in disks}
        places = range(max(disks, default=-1) + 1)  # a disk that was always absent has no numbers
        return {**self.kept, "port": self.port, "disks": [disks.get(number) for number in places], **extras}


def entry_errors(name: object, entry: object) -> list[Error]:
    """The file may have been edited or merged by hand."""

    def error(text: str) -> Error:
        return Error(NUMBERS, f"{NUMBERS}: {name}: {text}: restore the file from git, or delete this entry")

    def is_disk(disk: object) -> bool:
        return isinstance(disk, dict) and type(disk.get("minor")) is int and isinstance(disk.get("path"), str)

    if not isinstance(name, str) or not isinstance(entry, dict):
        return [error("expected the name of a guest with its port and its disks")]
    disks = entry.get("disks")
    is_list = isinstance(disks, list) and all(is_disk(one) or (at and one is None) for at, one in enumerate(disks))
    good = {"port": type(entry.get("port")) is int, "disks": is_list}
    good |= {key: is_disk(entry[key]) for key in EXTRA_KEYS if key in entry}
    good |= {key: isinstance(entry[key], str) for key in ("was", "identity") if key in entry}
    wrong = [key for key in good if not good[key]]
    return [error(f"key {key}, value {entry[key]!r}" if key in entry else f"key {key}, missing") for key in wrong]


def text(entries: Mapping[str, Any]) -> str:
    return f"{HEAD}{yaml.safe_dump(entries)}"


class Ledger:
    """The numbers for one attempt at a plan. `chosen`: the definitions to apply; `defined`: all of them."""

    def __init__(
        self,
        entries: Mapping[str, Any],
        chosen: Mapping[str, Definition],
        defined: Mapping[str, Definition],
        nodes: Sequence[Node],
    ) -> None:
        self.entries = entries
        self.records = {name: Record.of(entry) for name, entry in entries.items()}
        self.chosen, self.defined, self.nodes = chosen, defined, nodes
        self.present = [one for one in chosen.values() if not one.absent]
        self.old_names: dict[str, str] = {}  # by new name, until the rename is complete

    def found(self, name: str) -> list[Resource]:
        """The resources of that name on the nodes."""
        return [node.resources[name] for node in self.nodes if name in node.resources]

    def catch_up(self) -> Iterator[Error]:
        """git may have taken the file back to before a rename. An entry belongs to the guest that has its disks."""
        in_use = {(one.port, *one.volumes[:1]): name for node in self.nodes for name, one in node.resources.items()}
        for name, record in list(self.records.items()):
            holder, one = in_use.get((record.port, *record.volumes[:1]), name), self.defined.get(name)
            is_its_own = any(found.agrees_with(record) for found in self.found(name))
            if is_its_own or holder in self.records or holder == record.kept.get("was"):
                continue
            if holder in self.defined or not one or one.was == holder or self.found(name):
                was = self.defined[holder].was if holder in self.defined else ""
                self.records[holder] = self.records.pop(name)
                record.kept = {"identity": name, **record.kept, "was": was or name}
            elif name in self.chosen:
                why = f"this guest was renamed to {holder}: to rename it back, set was: {holder}"
                yield one.error(f"{why}; otherwise restore vm/{holder}.yml")._replace(old_name=holder)
        for name in self.defined.keys() - self.records.keys():
            was, found = self.defined[name].was, self.found(name)
            if was and found and any(stated(node.confs.get(name, "")).get("identity") for node in self.nodes):
                self.records[name] = Record(found[0].port, list(found[0].volumes), {"was": was})

    def name_errors(self) -> Iterator[Error]:
        """Refuse a name that would be mistaken for another guest's."""
        spellings: dict[str, list[Definition]] = {}
        for one in self.defined.values():
            spellings.setdefault(one.name.lower(), []).append(one)
            record = self.records.get(one.name)
            if record and record.kept.get("was") == one.was:
                waits = any(found.agrees_with(record) for found in self.found(one.was))
            else:
                waits = one.name not in self.chosen
            if waits and one.was in self.chosen:
                why = f"this name is in use until the guest is renamed to {one.name} by {one.file}"
                yield self.chosen[one.was].error(why)
        for one in self.present:
            if one.name not in self.records and not self.found(one.name):  # that typo would create an empty guest
                for other in spellings[one.name.lower()]:
                    if other is not one:
                        yield one.error(f"there is {other.file}, too: expected names that differ in more than case")

    def rename(self) -> Iterator[Error]:
        """Apply the key `was`. The record of it lets a later run finish the rename, or undo it for the old file."""
        records, taken = self.records, {record.kept.get("was") for record in self.records.values()}
        for name, record in list(records.items()):
            old = record.kept.get("was", "")
            unfinished = not self.found(name) and any(found.agrees_with(record) for found in self.found(old))
            file_is_back = name not in self.defined and old in self.chosen and old not in records
            if unfinished and file_is_back:
                records[old] = records.pop(name)
                of_rename = (("was", old), ("identity", old))
                record.kept = {key: value for key, value in record.kept.items() if (key, value) not in of_rename}
        for one in self.chosen.values():
            old = one.was
            if not old or (one.name in records and records[one.name].kept.get("was") == old):
                continue
            if one.absent:
                if old in records or self.found(old):
                    why = f"{old} is not renamed yet: first apply this file without state: absent, or remove the key"
                    yield one.wrong("was", why)
            elif old in self.chosen:
                yield one.wrong("was", f"vm/{old}.yml still exists: rename the file with git mv")
            elif one.name in records or self.found(one.name):
                why = f"{old} cannot be renamed to {one.name}, because that name is or was in use"
                yield one.wrong("was", f"{why}: choose a new name, or remove the key to leave {one.name} as it is")
            elif old not in records and (not self.found(old) or old in taken):
                yield one.wrong("was", "no guest of that name is known")
            else:
                record = records.pop(old) if old in records else Record(self.found(old)[0].port, [])
                record.kept = {"identity": old, **record.kept, "was": old}
                records[one.name], self.old_names[one.name] = record, old
                taken.add(old)
        for name in self.chosen.keys() & records.keys():
            old = records[name].kept.get("was", "")
            if any(found.agrees_with(records[name]) for found in self.found(old)):
                self.old_names[name] = old

    def adopt(self) -> Iterator[Error]:
        """Keep the numbers that the nodes use already, provided that all records of them agree."""
        for name, definition in self.chosen.items():
            for node in self.nodes:
                if found := node.resources.get(name) or node.resources.get(self.old_names.get(name, "")):
                    record = self.records.setdefault(name, Record(found.port, []))
                    disks = [one.number for one in found.volumes if one.number not in EXTRA_VOLUMES]
                    places = sorted({*disks, *absent_volumes(found.text), *definition.absent_disks})
                    if 0 not in disks or places[: disks[-1] + 1] != list(range(disks[-1] + 1)):
                        yield definition.error(f"its DRBD resource: expected volumes from 0 on, and `on {node.name}`")
                    elif not record.agrees_with(found):
                        yield definition.error(f"{node.name} has {found}; {NUMBERS} or the other node has {record}")
                    record.volumes = sorted({*record.volumes, *found.volumes})

    def duplicates(self) -> Iterator[Error]:
        """Each node may have allocated the same number while it was alone, and git merges that silently."""
        holders: dict[str, str] = {}
        for name, record in sorted(self.records.items(), key=lambda item: (not self.found(item[0]), item[0])):
            numbers = [f"port {record.port}", *(f"minor {one.minor}" for one in record.volumes)]
            numbers += [f"disk {one.path}" for one in record.volumes]
            twice = [what for what in numbers if holders.setdefault(what, name) != name]
            if twice and name in self.chosen:
                down = f"on the node that has it, run drbdadm down {name} and remove /etc/drbd.d/{name}.res; then "
                remedy = f"{down if self.found(name) else ''}delete the entry of {name}, which then gets new numbers"
                line = f"{NUMBERS}: {holders[twice[0]]} and {name} both have {twice[0]}: {remedy}"
                yield Error(self.chosen[name].file, line)

    def dropped_disks(self) -> Iterator[Error]:
        """Only the administrator knows whether a disk without a resource is gone."""
        for one in self.present:
            places = len(self.records[one.name].entry()["disks"]) if one.name in self.records else 0
            if len(one.values["disks"]) < places:
                why = f"key disks: the guest has {places} disks, which are known by their place: "
                why += "to remove one, write absent in its place, as in [20G, absent, 100G]"
                if not any(found.volume(places - 1) or absent_volumes(found.text) for found in self.found(one.name)):
                    why += f"; if they were never created, or removed with an earlier {one.name}, "
                    why += f"delete the entry of {one.name} in {NUMBERS}"
                yield one.error(why, "disks")

    def allocate(self, request: Request) -> Iterator[Error]:
        """Give each guest the lowest numbers that were never used, by us or by a foreign resource."""
        used = [*self.records.values(), *(found for node in self.nodes for found in node.resources.values())]
        volumes = [volume for numbers in used for volume in numbers.volumes]
        ports = {one.port for one in used}
        minors = {one.minor for one in volumes}
        paths = {one.path for one in volumes}
        free_ports = (port for port in range(request.first_port, LAST_PORT + 1) if port not in ports)
        free_minors = (minor for minor in count(request.first_minor) if minor not in minors)
        for one in self.present:
            if one.name not in self.records:
                self.records[one.name] = Record(next(free_ports, 0), [])
            record = self.records[one.name]
            if not record.port:
                yield one.error(f"no port is free from {request.first_port} on")
            for number in [number for number in one.sizes if not record.volume(number)]:
                # a renamed guest's disk keeps its path, so a new guest with the old name needs a suffix
                names = chain([one.path(number)], (f"{one.path(number)}_{suffix}" for suffix in count(2)))
                path = next(path for path in names if path not in paths)
                paths.add(path)
                record.volumes = sorted([*record.volumes, Volume(number, next(free_minors), path)])
