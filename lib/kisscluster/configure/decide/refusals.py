"""Why a guest cannot be applied to the nodes as they are. A refused guest stays unchanged."""

import re
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import product

from kisscluster.base.config import CREATION_KEYS, VM, Vm
from kisscluster.base.config_parser import stated
from kisscluster.base.config_text import TOP_MISTAKE
from kisscluster.base.definition_text import is_absent
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Flags, Var
from kisscluster.cluster.decide.drbd_config import ABSENT_VOLUME
from kisscluster.configure.decide import bad_sizes, cards, cloud_init, conf_text, new_space, reserved, resource_text
from kisscluster.configure.decide.definitions import ABSOLUTE, IMAGE_KEYS, NO_IMAGE, OWN_KEYS, Definition, Error
from kisscluster.configure.decide.facts import (
    NEW_TAG,
    OWN_TAG,
    Data,
    Image,
    Node,
    Volume,
    extension_of,
    pool_of,
    removal_key,
)
from kisscluster.configure.decide.guest import Guest, is_alone, managed, parsed
from kisscluster.configure.decide.stages import COPY_MARKS, grow
from kisscluster.configure.decide.suspicions import how_to_delete
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES, identity, volume_name

REMOVE_FIRST = "first apply state: absent and remove_disks: true"
SECTORS = "see `sectors` in /usr/share/doc/kisscluster/trouble.md"
GROUP = "volume group"
UNIQUE = {"identity": "a UUID", "mac": "an address", "vnc": "a display"}


def of_conf(definition: Definition, text: str, nodes: Sequence[Node]) -> Iterator[Error]:
    """The errors that the nodes would find in that guest configuration."""
    try:
        parsed(definition.name, text, nodes[0])
    except Failure as failure:
        for line in str(failure).split("\n"):
            found = re.match(TOP_MISTAKE, line)
            if not found:
                yield definition.error(line.removeprefix(": "))
            elif not found[3]:
                yield definition.at_source(definition.error(found[1], found[2]))
    for node in nodes:
        if node.confs.get(definition.name) == text:
            continue
        for bridge in definition.listed("bridge"):
            if bridge not in node.bridges and not is_absent(bridge) and re.fullmatch(r"[\w.-]+", str(bridge)):
                why = f"expected a bridge of {node.name}, which has {', '.join(node.bridges) or 'none'}"
                yield definition.at_source(definition.wrong("bridge", why, bridge))


def of_definition(definition: Definition, nodes: Sequence[Node]) -> list[Error]:
    """An invalid definition is checked as far as possible, so that one run reports all its errors."""
    errors = definition.errors()
    keys = {error.key for error in errors}
    if not errors or definition.absent or "name" in keys:
        return errors
    rest = conf_text.text({key: value for key, value in definition.values.items() if key in VM.keys() - keys})
    return errors + [error for error in of_conf(definition, rest, nodes) if not error.key or error.key not in keys]


def doubts(definition: Definition, changed: bool, fills: bool = False) -> tuple[list[Error], list[str]]:
    """Probable mistakes, as errors and as warnings. They are errors if they could cause a change."""
    errors, warnings = [], []
    for path, why in definition.doubts.items():
        key, _, nested = path.partition(".")  # only `import` has nested keys
        error = definition.at_source(definition.error(f"key {path}, {why}", key))
        matters = fills if nested else changed or key in OWN_KEYS
        if matters:
            errors.append(error)
        else:
            warnings.append(error.line)
    return errors, warnings


def _stop_first(name: str, node: Node) -> str:
    return f"{name} runs on {node.name}, and must be stopped for this change: kc-vm-stop {name}"


def _inserted_disk(guest: Guest) -> Iterator[Error]:
    """The list is longer, and a disk's size has moved to a later place. A disk that has grown never shrinks."""
    volumes = [volume for volume in guest.volumes if volume in guest.record.disks]
    if not guest.exists or volumes[-1].number not in guest.blank:
        return
    wanted = [guest.volume_size(volume) for volume in volumes]
    for place, volume in enumerate(volumes):
        disk = guest.home.disks.get(volume.path)
        if disk and disk.size < wanted[place] and any(0 <= disk.size - size < disk.extent for size in wanted[place:]):
            why = f"disks are known by their place, so disk {volume.number} would grow: expected a new disk at the end"
            yield guest.definition.wrong("disks", f"{why}. To enlarge one disk and add another, apply each by itself")
            return


def _of_snapshot(guest: Guest) -> Iterator[Error]:
    """A snapshot needs the guest's name, and the number and sizes of its volumes."""
    definition = guest.definition
    for node in guest.nodes:
        for name in node.snapshots & {guest.name, guest.old_name}:
            why = f"this would end the snapshot of {name}: first type on {node.name}: kc-snapshot --delete {name}"
            if definition.absent:
                yield definition.wrong("state", why)
            elif guest.old_name:
                yield definition.wrong("was", why, guest.old_name)
            elif guest.blank:
                yield definition.wrong(_key(guest.blank[0]), why)
            elif guest.changes_places or any(grow(guest, node)):
                yield definition.wrong("disks", why)


def of_removal(guest: Guest) -> Iterator[Error]:
    definition = guest.definition
    yield from _of_snapshot(guest)
    for node in guest.nodes:
        for name in node.running & {guest.name, guest.old_name}:
            yield definition.wrong("state", _stop_first(name, node))
        if not definition.values.get("remove_disks"):
            continue
        for volume in guest.volumes:
            disk, is_used = node.disks.get(volume.path), guest.resource(node) and not guest.was_removed(volume)
            if disk and disk.fixed:
                yield definition.wrong("remove_disks", f"{volume.path} is not a logical volume: remove it by hand")
            elif disk and not (disk.tagged or is_used or disk.data == Data.WRITTEN):
                yield definition.wrong("remove_disks", f"{volume.path} on {node.name} is not this guest's disk")


def of_guest(guest: Guest, orphans: Collection[str]) -> list[Error]:
    """`orphans`: the guests whose definition is gone."""
    if errors := list(of_conf(guest.definition, guest.conf, guest.nodes)):
        return errors
    if (owner := reserved.against_new_guest(guest.name)) and not any(guest.name in node.confs for node in guest.nodes):
        return [guest.definition.error(reserved.refusal(guest.name, owner))]
    if not guest.exists:
        errors += [*_of_images(guest), *_renamed_file(guest, orphans)]
    if guest.old_name:
        errors += [guest.definition.wrong("was", why, guest.old_name) for why in _of_rename(guest, guest.old_name)]
    errors += [*_of_copies(guest), *_of_added(guest), *_misplaced_image(guest)]
    errors += [*cards.errors(guest), *_inserted_disk(guest)]
    for node in guest.nodes:
        errors += [*_of_node(guest, node), *_of_resource(guest, node)]
        errors += [error for volume in guest.volumes for error in _of_disk(guest, node, volume)]
    return [*_of_old_disks(guest)] or [*errors, *_of_sectors(guest), *bad_sizes.errors(guest), *_of_snapshot(guest)]


def _of_old_disks(guest: Guest) -> Iterator[Error]:
    """A removed disk may return only while its removal is unfinished, because the guest has not run without it."""
    resources = list(filter(None, map(guest.resource, guest.nodes)))
    for volume in filter(guest.was_removed, guest.volumes):
        is_in_use = any(found.volume(volume.number) for found in resources)
        if not is_in_use and not all(guest.is_empty(node, volume) for node in guest.nodes):
            why = f"disk {volume.number} was removed, and its volume still has the old data. "
            file = f"/var/lib/kisscluster/{Var.REGISTER / removal_key(volume.path)}"
            why += f"To get it back, type on both nodes before the next run: rm {file}; "
            yield guest.definition.wrong("disks", f"{why}for an empty disk instead, {how_to_delete(guest, volume)}")


def _of_sectors(guest: Guest) -> list[Error]:
    """Only a new copy is refused. kc-status reports the disks that are mirrored already."""
    for volume in guest.volumes:
        path, pool = volume.path, pool_of(volume.path)
        is_mirrored = all(path in node.disks and guest.resource(node) for node in guest.nodes)
        sizes = {node.name: node.sectors.get(path) or node.sectors.get(pool) for node in guest.nodes}
        if not is_mirrored and len(set(filter(None, sizes.values()))) > 1:
            found = " and ".join(f"{size} bytes on {name}" for name, size in sizes.items())
            why = f"expected disks with the same sector size, but {path} would have {found}: {SECTORS}"
            return [guest.definition.wrong(_key(volume.number), why)]
    return []


def _of_images(guest: Guest) -> Iterator[Error]:
    definition, home = guest.definition, guest.home
    for key in IMAGE_KEYS:
        if definition.values.get(key, []) in (None, "", False, {}) and key not in definition.inherited:
            yield definition.error(f"key {key}, no value: {ABSOLUTE}, or remove the key", key)
    if guest.half_filled and (guest.old_name or not guest.fills):
        remedy = REMOVE_FIRST if definition.copies else f"name the image with the key import, or {REMOVE_FIRST}"
        mark = f"If they are whole, remove /var/lib/kisscluster/{Var.IMPORT}{guest.name} on both nodes"
        yield definition.error(f"its disks may hold only part of an image: {remedy}. {mark}")
    elif definition.copies and not guest.fills and not _has_its_images(guest):
        why = f"its disks exist, and are never overwritten: remove the key, or {REMOVE_FIRST}"
        if any(copy.volume in guest.blank for copy in definition.further_copies):
            why += ". To add a disk from an image, first bring the guest back without that disk"
        yield definition.wrong("import", why)
    if 0 in guest.blank and (why := home.images.get(f"{guest.name}/iso", Image()).refusal):
        yield definition.wrong("iso", why)
    for number, entry in enumerate(definition.listed("import")):
        if 0 in guest.blank and number in guest.absent_disks and not is_absent(entry) and entry != NO_IMAGE:
            yield definition.wrong("import", f"disk {number} is absent: expected absent in its place here, too", entry)


def _of_copies(guest: Guest) -> Iterator[Error]:
    definition, unseen = guest.definition, Image(f"{guest.home.name} has not examined it: run kc-configure again")
    for copy in guest.copies:
        image, room = guest.home.images.get(f"{guest.name}/{copy.volume}", unseen), guest.sizes[copy.volume]
        if image.refusal and copy.is_seed:
            yield definition.error(image.refusal)
        elif image.refusal:
            yield definition.wrong(copy.key, image.refusal, copy.file)
        elif image.size > room:
            why = f"{copy.file} has {-(-image.size >> 20)} MiB, but its disk only {room >> 20} MiB"
            yield definition.wrong("disks", why)


def _of_added(guest: Guest) -> Iterator[Error]:
    """Nothing may let the guest start beside a half-filled disk. A refusal also leaves it down."""
    definition = guest.definition
    for number in sorted(guest.filling - {*guest.blank, *guest.absent_disks, *(copy.volume for copy in guest.copies)}):
        why = f"disk {number} may hold only part of an image: name the image with the key import"
        yield definition.error(f"{why}, or remove that disk with absent in `disks`")
    if not guest.added or guest.filling:
        return
    if any(Flags.UNFINISHED / guest.name in node.flags and guest.name not in node.held for node in guest.nodes):
        yield definition.wrong("import", "a disk cannot be filled while a restore or rollback is unfinished")
    elif guest.old_name:
        yield definition.wrong("import", "expected the rename and the new disk each in a run of its own")
    elif len(guest.nodes) > 1 and not all(state and state.even for state in map(guest.state, guest.nodes)):
        yield definition.wrong("import", "a disk can be filled only while both copies are in sync: see kc-status")


def _misplaced_image(guest: Guest) -> Iterator[Error]:
    """The disk would be added empty, and could then no longer be filled."""
    filled = {copy.volume for copy in guest.added}
    empty = [number for number in guest.gained if number not in {*filled, *EXTRA_VOLUMES}]
    if empty and ignored_image(guest) and not any(map(cloud_init.is_entry, _other_images(guest))):
        why = f"an image is in the place of an existing disk. To fill the new disk {empty[0]}, write "
        why += f"[{f'{NO_IMAGE}, ' * empty[0]}IMAGE]. To leave it empty, remove the key"
        yield guest.definition.wrong("import", why)


def _other_images(guest: Guest) -> list[object]:
    """The entries of `import` that name an image for a disk that was not filled from it."""
    kept = dict(enumerate(guest.record.images))
    disks = {volume.number for volume in guest.volumes} or {0}
    named = [(number, entry) for number, entry in enumerate(guest.definition.listed("import")) if number in disks]
    return [entry for number, entry in named if entry not in (NO_IMAGE, kept.get(number))]


def _has_its_images(guest: Guest) -> bool:
    """Its disks were filled before. A newer image in defaults.yml is meant for new disks only."""
    definition = guest.definition
    same = not _other_images(guest)
    kept = "import" in definition.inherited and not any(guest.is_theirs(node, guest.volumes[0]) for node in guest.nodes)
    empty = [copy for copy in definition.copies if copy.volume in guest.blank and copy not in guest.added]
    return (same or kept) and not empty


def ignored_image(guest: Guest) -> list[str]:
    """A warning in every run, while `import` names an image that an existing guest was not filled from."""
    definition = guest.definition
    if not guest.exists or "import" in definition.inherited or not _other_images(guest):
        return []
    if any(map(cloud_init.is_entry, definition.listed("import"))):
        why = f"a change cannot reach {guest.name}, which already has its disks. "
        why += "Make it inside the guest, and delete `import` from this file. "
        why += f"Or create the guest anew, {_anew(guest.name)}"
        return [definition.error(f"key import: {why}").line]
    why = f"ignored, because {guest.name} already has its disks. Remove the key. "
    why += "An image fills only a disk that is added in the same run, and has that disk's place in the list. "
    why += f"To replace all disks and lose their data, {REMOVE_FIRST}"
    return [definition.wrong("import", why).line]


def replaced_images(guest: Guest) -> Iterator[str]:
    """A warning for a new image at the path that a disk was filled from. A cloud image is renewed for new guests."""
    definition, images = guest.definition, guest.definition.listed("import")
    is_own = "import" not in definition.inherited and not any(map(cloud_init.is_entry, images))
    for copy in definition.copies if is_own and not _other_images(guest) else ():
        is_imported = copy not in guest.added and any(volume.number == copy.volume for volume in guest.volumes)
        if is_imported and f"{guest.name}/{copy.volume}" in guest.home.newer_images:
            why = f"this file has changed, but {volume_name(copy.volume)} was imported before, and keeps its data. "
            why += f"Remove the key, or import again, {_anew(guest.name)}"
            yield definition.wrong(copy.key, why, copy.file).line


def _anew(name: str) -> str:
    steps = "add `state: absent` and `remove_disks: true`; kc-configure; delete those two lines; kc-configure"
    return f"which discards its data: kc-vm-stop {name}; {steps}"


def _renamed_file(guest: Guest, orphans: Collection[str]) -> Iterator[Error]:
    """Without `was`, a new guest would get empty disks while the old one keeps running."""

    def settings(text: str) -> dict[str, object]:
        return {key: value for key, value in stated(text).items() if key not in ("identity", *CREATION_KEYS)}

    if "was" not in guest.record.kept and not any(map(guest.resource, guest.nodes)):
        for old in orphans:
            if any(settings(node.confs.get(old, "")) == settings(guest.conf) for node in guest.nodes):
                error = guest.definition.error(
                    f"key was, missing: {old} has the same settings, and its definition is gone: "
                    f"add was: {old} to rename it, or restore vm/{old}.yml to have both guests"
                )
                yield error._replace(old_name=old)
                return


def _of_rename(guest: Guest, old: str) -> Iterator[str]:
    """An interrupted rename may continue, although its copies are not connected."""
    begun = not all(old in node.confs for node in guest.nodes)
    for node in guest.nodes:
        state = guest.state(node)
        is_marked = any(kind + old in node.marks for kind in COPY_MARKS)
        in_sync = state is not None and state.even and not is_marked
        half_imported = Var.IMPORT.of(old) in node.marks and not guest.exists
        if old in node.running:
            yield _stop_first(old, node)
        elif Flags.UNFINISHED / old in node.flags or half_imported:
            yield f"{old} cannot be renamed while its disks are half written: finish that under the old name"
        elif not begun and not in_sync:
            yield f"{old} cannot be renamed until both copies of its disks are in sync: see kc-status"


def _of_node(guest: Guest, node: Node) -> Iterator[Error]:
    definition, found = guest.definition, guest.resource(node)
    # `sizes` has the kernel's volumes; a hand-written file may already list more
    gains = found and len(found.sizes or found.volumes) < len(guest.volumes)
    if guest.name in node.running and (gains or guest.changes_places):
        yield definition.wrong("disks", _stop_first(guest.name, node))
    if guest.dropped and Flags.UNFINISHED / guest.name in node.flags and guest.name not in node.held:
        yield definition.wrong("disks", "a disk cannot be removed while a restore or rollback is unfinished")
    hardware = parsed(guest.name, guest.conf, node).hardware
    if node.confs.get(guest.name) != guest.conf and hardware not in node.hardware:
        known = ", ".join(map(str, node.hardware)) or "none"
        yield definition.wrong("hardware", f"expected one that {node.name} has: {known}", hardware)


def _of_resource(guest: Guest, node: Node) -> Iterator[Error]:
    """A hand-written resource is rewritten only if that loses nothing."""
    definition, found = guest.definition, guest.resource(node)
    is_ours_here = found and node not in guest.by_hand
    if not guest.by_hand or guest.keeps_resource(node) or is_ours_here:
        return
    owner = node if found else guest.by_hand[0]
    name = guest.name_on(owner)
    if not (lost := resource_text.beyond(name, owner.resources[name], node.storage)):
        return
    file = resource_text.FILE.format(name)
    why = f"{file} has settings that kc-configure does not know ({'; '.join(lost)})"
    if not found:
        yield definition.error(f"{file} is missing on {node.name}: copy it from the other node, where {why}")
    elif guest.old_name:
        yield definition.wrong("was", f"{why}: this guest cannot be renamed", name)
    elif new := [volume.number for volume in guest.volumes if not found.volume(volume.number)]:
        yield definition.wrong(_key(new[-1]), f"{why}: add the new volume to that file, on both nodes")
    else:
        lines = ", ".join(f"`{ABSENT_VOLUME.format(number)}`" for number in guest.absent_disks) or "none"
        edit = f"on both nodes, give that file a line in place of each absent disk's volume: {lines}"
        yield definition.wrong("disks", f"{why}: {edit}")


def _key(number: int) -> str:
    return EXTRA_VOLUMES[number].key if number in EXTRA_VOLUMES else "disks"


def _of_disk(guest: Guest, node: Node, volume: Volume) -> Iterator[Error]:
    path, size, why = volume.path, guest.sizes[volume.number], ""
    disk, data, fixed = node.disks.get(path), guest.data(node, volume), guest.is_fixed(node, volume)
    known = guest.resource(node) or "was" in guest.record.kept  # an interrupted rename may leave it without a resource
    if not disk:
        why = f"{path} is missing, and was made by hand" if guest.is_theirs(node, volume) or fixed else ""
    elif not known and not disk.tagged:
        hint = "" if fixed else f". To use it regardless of its content: lvchange --addtag {OWN_TAG} {path}"
        why = f"{path} already exists, and is not a guest's disk{hint}"
    elif fixed and disk.size < size:
        why = f"expected at most the {disk.size >> 20} MiB of {path}: enlarge that device by hand"
    elif not fixed and disk.size >= guest.volume_size(volume) + disk.extent:
        why = "a disk is never made smaller: expected its earlier size; "
        why += f"with DRBD's meta-data it has {disk.size >> 20}M"
        if NEW_TAG in disk.tags and volume.number in guest.blank:
            why += f". It has no data yet, so you may delete it on both nodes with lvremove {path}"
    elif new_space.is_enlarged(guest, node, volume) and not (disk.linear or disk.thin):
        why = f"expected a linear or thin volume, because the new space of {path} has to be zeroed beforehand: "
        why += f"enlarge it to {guest.volume_size(volume) >> 20}M with lvextend on both nodes, run kc-configure again, "
        why += "and zero that space from within the guest"
    elif data not in list(Data):
        why = f"{path}: {data}"
    elif data == Data.NO_METADATA and guest.is_theirs(node, volume):
        why = f"DRBD finds no meta-data on {path}: drbdadm create-md {guest.name_on(node)}/{volume.number}"
    if why:
        yield guest.definition.wrong(_key(volume.number), f"{node.name}: {why}")


def of_room(guest: Guest, room: dict[tuple[str, str], int]) -> list[Error]:
    """Take the room for its disks from `room`, which has the bytes by node and pool, unless there is an error."""
    errors, left = [], dict(room)
    for node, volume in product(guest.nodes, guest.volumes):
        disk, size = node.disks.get(volume.path), guest.volume_size(volume)
        cannot_grow = guest.is_fixed(node, volume) or is_alone(guest.nodes)
        if disk and (disk.size >= size or disk.thin or cannot_grow):
            continue
        pool, key, why = pool_of(volume.path), _key(volume.number), ""
        extent = node.extents.get(pool, 0)
        if pool not in node.room:
            key, why = "pool", f"no {'directory' if pool.startswith('/') else GROUP} {pool}"
        elif not extent:  # files are sparse
            why = f"{pool} has {node.room[pool] >> 20} MiB in total" if size > node.room[pool] else ""
        else:
            taken = [node.disks[path].size for path in (volume.path, extension_of(volume.path)) if path in node.disks]
            more = max(0, -(-size // extent) * extent - sum(taken))
            free = left[node.name, pool]
            left[node.name, pool] -= more
            if more > free >= 0:
                why = f"{GROUP} {pool} has {free >> 20} MiB left, but {more >> 20} MiB are needed"
        if why:
            errors.append(guest.definition.wrong(key, f"{node.name}: {why}"))
    if not errors:
        room.update(left)
    return errors


def lack_of_room(line: str) -> tuple[str, str] | None:
    """The guest and the reason, if this is an error of of_room() about a volume group."""
    found = re.fullmatch(rf"vm/(\S+)\.yml: key (?:disks|pool|firmware|tpm), .*?: (\S+: (?:no )?{GROUP} .*)", line)
    return (found[1], found[2]) if found else None


def of_twins(
    guests: Mapping[str, Guest], leaving: Collection[str], undefined: Sequence[str], node: Node
) -> Iterator[Error]:
    """Refuse a guest that newly gets another's UUID, address or display. A licence may need an existing twin."""
    had = {name: _unique(vm) for name in node.confs.keys() - {*leaving} if (vm := managed(name, node))}
    wanted = dict(had)
    for name, guest in guests.items():
        with suppress(Failure):
            wanted[name] = _unique(parsed(name, guest.conf, node))
    holders = {value: name for name in sorted(had, reverse=True) for value in had[name].keys() & wanted[name].keys()}
    owners = {next(iter(values)): name for name, values in had.items()}  # by UUID
    for name in sorted(guests.keys() & wanted.keys()):
        new = {value: setting for value, setting in wanted[name].items() if value not in had.get(name, ())}
        if twice := next((value for value in new if value in holders), None):
            (key, typed), other = new[twice], holders[twice]
            why, old_name = f"expected {UNIQUE[key]} of its own, not that of {other}", ""
            if other in undefined:
                why += f". {other} has no definition: if you renamed it, add this to its new file: was: {other}"
                old_name = other
            yield guests[name].definition.wrong(key, why, typed)._replace(old_name=old_name)
        elif name in had and (taken := next((value for value in new if value in owners), None)):
            why = f"this is the UUID of {owners[taken]}, but {name} would keep its own disks. "
            why += "To exchange names, rename one guest at a time with the key was"
            yield guests[name].definition.wrong("identity", why, new[taken][1])
        else:
            holders |= dict.fromkeys(new, name)


def _unique(vm: Vm) -> dict[str, tuple[str, str]]:
    """What no two guests may share, each with the key and the value that set it. The UUID comes first."""
    source, display = vm.identity or vm.name, re.fullmatch(r"[^:,]*(:\d+)(,.*)?", vm.vnc)
    displays = {f"display {display[1]}": ("vnc", vm.vnc)} if display else {}
    return {identity(source): ("identity", source), **{mac: ("mac", mac) for mac in vm.macs_in_use}, **displays}
