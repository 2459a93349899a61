"""From the definitions and the facts of the nodes to a plan."""

from collections.abc import Collection, Iterable, Sequence
from copy import deepcopy
from dataclasses import replace
from functools import cached_property
from itertools import chain, product

from kisscluster.base.config import CREATION_KEYS
from kisscluster.base.config_parser import stated
from kisscluster.base.definition_text import GIB, is_absent
from kisscluster.configure.decide import new_space, numbers, refusals, seed_refusals, stages, suspicions
from kisscluster.configure.decide.definitions import NO_IMAGE, Definition, Error, Folder
from kisscluster.configure.decide.facts import Node, Request, pool_of
from kisscluster.configure.decide.guest import Guest, at_creation, is_alone
from kisscluster.configure.decide.numbers import Ledger, Record
from kisscluster.configure.decide.progress import announcement, zeroing_announcement
from kisscluster.configure.decide.register import Register
from kisscluster.configure.decide.steps import CopyPiece, Plan, Step

WAITS = "{}: only {} is reachable, so new guests, new or larger disks, renames and removals wait for its peer"
UNDEFINED = "{0} has no definition, and is left as it is. To remove it, write state: absent into vm/{0}.yml"
MUCH_TO_ZERO = GIB  # bytes


def plan(request: Request, nodes: Sequence[Node]) -> Plan:
    """`nodes`: those that were reached."""
    folder = Folder(request)
    errors = folder.errors + [error for item in folder.numbers.items() for error in numbers.entry_errors(*item)]
    if any(not error.file.startswith("vm/") for error in errors):
        return replace(_refusal(errors), done=False)
    errors += [error for one in folder.chosen for error in refusals.of_definition(one, nodes)]
    while True:  # a refused guest keeps its addresses and its room, which another guest may have asked for
        refused = {error.file for error in errors}
        attempt = Attempt(folder, {one.name: one for one in folder.chosen if one.file not in refused}, nodes)
        if not (more := attempt.errors()):
            return attempt.plan(_refusal(errors))
        errors += more


def _refusal(errors: list[Error]) -> Plan:
    """A plan with only these errors."""
    return Plan(
        errors=list(dict.fromkeys(error.line for error in errors)),
        refused=sorted({error.file for error in errors}),
        old_names=sorted({error.old_name for error in errors if error.old_name}),
    )


class Attempt:
    """A plan for the definitions that are not refused so far."""

    def __init__(self, folder: Folder, chosen: dict[str, Definition], nodes: Sequence[Node]) -> None:
        self.folder, self.nodes = folder, nodes
        self.ledger = Ledger(folder.numbers, chosen, folder.all, nodes)
        self.present: list[Guest] = []
        self.absent: list[Guest] = []
        self.notes = list(folder.notes)
        named = {*folder.all, *(one.was for one in folder.all.values())}
        self.undefined = sorted({name for node in nodes for name in node.confs} - named)

    @cached_property
    def register(self) -> Register:
        """Only for use after the ledger's checks."""
        return Register(self.ledger, self.nodes, self.undefined)

    def errors(self) -> list[Error]:
        """Each check builds on what the ones before it have accepted."""
        ledger, alone = self.ledger, is_alone(self.nodes)
        checks: list[Iterable[Error]] = [ledger.catch_up(), ledger.name_errors()]
        checks += [() if alone else ledger.rename(), ledger.adopt()]
        # A node that is alone allocates nothing, because its peer could allocate the same.
        checks += [ledger.duplicates(), ledger.dropped_disks(), () if alone else ledger.allocate(self.folder.request)]
        for check in checks:
            if errors := list(check):
                return errors
        for name, definition in ledger.chosen.items():
            record = ledger.records.get(name, Record(0, []))
            guest = Guest(definition, record, self.nodes, ledger.old_names.get(name, ""))
            if alone and guest.needs_peer:
                self.notes.append(WAITS.format(name, self.nodes[0].name))
            if definition.absent and not alone:
                self.absent.append(guest)
                errors += self.register.retire(guest)
            elif not definition.absent and not guest.waits:
                self.present.append(guest)
                self._remember(guest)
                errors += self.register.check_identity(guest)
                self.register.identify(guest)
                self.register.note_removals(guest)
        return errors or self._refusals() or self._room_errors()

    def _remember(self, guest: Guest) -> None:
        """An existing guest keeps its hardware even if numbers.yml is lost."""
        kept, images = guest.record.kept, guest.definition.listed("import")
        if guest.exists:
            confs = [node.confs.get(name, "") for node in self.nodes for name in (guest.name, guest.old_name)]
            for settings, key in product(map(stated, confs), CREATION_KEYS):
                if (value := settings.get(key)) and isinstance(value, str):
                    kept.setdefault(key, int(value) if value.isdecimal() else value)
        elif not {guest.name, guest.old_name} & self.folder.numbers.keys() and not any(map(guest.resource, self.nodes)):
            kept |= at_creation(self.nodes)
        if guest.fills:
            kept["import"] = deepcopy(images)  # YAML would write a shared list as an alias
        elif 0 in guest.blank and not guest.exists:
            kept.pop("import", None)
        self._remember_further_images(guest)

    def _remember_further_images(self, guest: Guest) -> None:
        """A removed disk's image is forgotten once it has left the definition, so that it can be named anew."""
        record, images = guest.record, dict(enumerate(guest.definition.listed("import")))
        for copy in guest.added:
            entries = record.images + [NO_IMAGE] * (copy.volume + 1 - len(record.images))
            entries[copy.volume] = deepcopy(images[copy.volume])
            record.kept["import"] = entries
        for number, entry in enumerate(record.images):
            if number in guest.absent_disks and not is_absent(entry) and entry != images.get(number):
                record.kept["import"] = [*record.images[:number], NO_IMAGE, *record.images[number + 1 :]]
        removed = {volume.number for volume in guest.volumes if guest.was_removed(volume)}
        refilled = record.refilled.difference(guest.absent_disks) | (removed & {copy.volume for copy in guest.added})
        if refilled:
            record.kept["refilled"] = sorted(refilled)
        else:
            record.kept.pop("refilled", None)

    def _refusals(self) -> list[Error]:
        orphans = [name for name in self.undefined if name in self.folder.numbers]
        errors = [error for guest in self.absent for error in refusals.of_removal(guest)]
        errors += [error for guest in self.absent for error in refusals.doubts(guest.definition, False)[0]]
        for guest in self.present:
            changed = any(node.confs.get(guest.name) != guest.conf for node in self.nodes)
            doubts, warnings = refusals.doubts(guest.definition, changed, bool(guest.copies))
            errors += refusals.of_guest(guest, orphans) + doubts
            errors += seed_refusals.of_guest(guest, self.folder.all.values())
            self.notes += warnings + refusals.ignored_image(guest) + list(suspicions.of_guest(guest))
            self.notes += refusals.replaced_images(guest)
        guests = {guest.name: guest for guest in self.present}
        leaving = {*(guest.name for guest in self.absent), *(guest.old_name for guest in self.present)}
        twins = (refusals.of_twins(guests, leaving, self.undefined, node) for node in self.nodes)
        return errors or list(chain(*twins))

    def _room_errors(self) -> list[Error]:
        """Disks are removed before new ones are created, so their room counts as free."""
        room = {(node.name, pool): size for node in self.nodes for pool, size in node.room.items()}
        freed = [one for guest in self.absent if guest.definition.values.get("remove_disks") for one in guest.volumes]
        for node, volume in product(self.nodes, freed):
            disk, pool = node.disks.get(volume.path), pool_of(volume.path)
            if disk and not disk.thin and pool in node.extents:
                room[node.name, pool] += disk.size
        return [error for guest in self.present for error in refusals.of_room(guest, room)]

    def _rounds(self, pieces: dict[str, list[CopyPiece]], slow: Collection[str]) -> list[list[Step]]:
        """Guests share their rounds. Those with much to zero (`slow`) or with images follow, and hold up no other."""

        def rounds(guests: list[Guest], *kinds: stages.Stage) -> list[list[Step]]:
            return [[step for guest in guests for step in stages.take(stage, guest)] for stage in kinds]

        last = (stages.finish, stages.define, stages.start)
        out = rounds(self.absent + self.present, stages.mark, stages.release)
        out[0] = self.register.steps() + out[0]
        out += rounds(self.absent, stages.remove_disks, stages.forget_disks, self.register.close)
        out += rounds(self.absent + self.present, new_space.drop_extensions)
        for is_slow in (False, True):
            guests = [guest for guest in self.present if (guest.name in slow) == is_slow]
            out += rounds(guests, new_space.provide)
            ready = [guest for guest in guests if not guest.copies]
            out += rounds(guests, stages.attach, stages.mirror, self.register.forget_removals)
            out += rounds(ready, stages.let_start)
            out += rounds(guests, stages.enlarge, stages.grow)
            out += rounds(ready, *last)
        for guest in [guest for guest in self.present if guest.copies]:
            out += [[piece] for piece in pieces[guest.name]]
            out += rounds([guest], *last, stages.let_start)
        return list(filter(None, out))

    def plan(self, refusal: Plan) -> Plan:
        entries = {name: record.entry() for name, record in self.ledger.records.items()}
        defined = self.folder.all
        pieces = {guest.name: stages.pieces(guest) for guest in self.present if guest.copies}
        # a guest whose file was renamed without `was` must not be offered for removal
        undefined = [UNDEFINED.format(name) for name in self.undefined if name not in refusal.old_names]
        seeds = [guest.seed.announcement for guest in self.present if guest.seed]
        to_zero = {guest.name: max(new_space.to_zero(guest, node) for node in self.nodes) for guest in self.present}
        slow = {name: zeroing_announcement(name, size) for name, size in to_zero.items() if size > MUCH_TO_ZERO}
        copies = [announcement(name, its[-1].total) for name, its in pieces.items()]
        return replace(
            refusal,
            rounds=self._rounds(pieces, slow),
            numbers="" if entries == self.folder.numbers else numbers.text(entries),
            announcements=[*undefined, *seeds, *slow.values(), *copies],
            notes=list(dict.fromkeys(self.notes)),
            renamed={one.file: f"vm/{one.was}.yml" for one in defined.values() if one.was and one.was not in defined},
        )
