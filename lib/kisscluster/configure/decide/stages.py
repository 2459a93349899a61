"""The steps that take one guest from what the nodes have to what its definition asks for.

They come in stages, and a stage begins when both nodes have ended the one before. Each step follows from the facts
alone, so an unchanged guest has none, and an interrupted run needs no special case.
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from itertools import accumulate

from kisscluster.backup.api import COMPARISON_RECORDS, DISK_RECORDS, LAST_BACKUP_RECORDS
from kisscluster.base.definition_text import MIB, size_text
from kisscluster.base.state_names import Flags, Var
from kisscluster.cluster.decide.drbd_state import FAILED_DISK
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.configure.decide import conf_text, hold, new_space, steps
from kisscluster.configure.decide.facts import Data, Node, Volume
from kisscluster.configure.decide.guest import Guest, is_alone, managed, parsed, without_metadata
from kisscluster.configure.decide.steps import Step
from kisscluster.hypervisor.hardware import volume_name

Stage = Callable[[Guest, Node], Iterable[Step]]
# Prefixes of state files. The first ones record which copy is newer.
COPY_MARKS = (Var.AHEAD.prefix, Var.SPLIT_BRAIN.prefix)
REMOVED_WITH_DISKS = (*COPY_MARKS, Var.RAID.prefix, Var.IMPORT, *DISK_RECORDS)
# Without them a comparison would count as the first one, and a domain controller would think that it was restored.
MOVED_BY_RENAME = (*COMPARISON_RECORDS, *LAST_BACKUP_RECORDS, Var.WORDS.folder(Flags.GENERATION).prefix,
                   Var.RAID.prefix)


def take(stage: Stage, guest: Guest) -> list[Step]:
    return [replace(step, guest=guest.name, node=node.name) for node in guest.nodes for step in stage(guest, node)]


def _unmark(node: Node, prefixes: Iterable[str], name: str) -> list[Step]:
    return [steps.Mark(prefix + name, False) for prefix in prefixes if prefix + name in node.marks]


def mark(guest: Guest, node: Node) -> Iterator[Step]:
    """An outdated mark could make a later run overwrite what the guest has written."""
    marked, state = Var.IMPORT.of(guest.name) in node.marks, guest.state(node)
    left_primary = state is not None and state.primary and guest.name not in node.running
    if marked and left_primary:
        yield steps.Demote()
    wanted = (marked and not guest.exists) if guest.definition.absent else guest.fills
    if marked != wanted:
        yield steps.Mark(Var.IMPORT.of(guest.name), wanted)
    if guest.old_name:
        yield from _unmark(node, [Var.IMPORT], guest.old_name)
    if _is_being_renamed(guest) and guest.name not in node.renamed:
        yield steps.KeepStopped()
    fills = guest.filling | {copy.volume for copy in guest.added}
    is_held = guest.name in node.held and fills == hold.filling(Flag.parse(node.holds.get(guest.name)))
    if _must_stay_down(guest) and not is_held:
        yield steps.HoldDown(sorted(fills))


def _is_being_renamed(guest: Guest) -> bool:
    """Once a node has defined the new name, the guest may have been started."""
    return bool(guest.old_name) and guest.exists and not any(guest.name in node.confs for node in guest.nodes)


def _must_stay_down(guest: Guest) -> bool:
    """The nodes are about to have different volumes, or a half-filled one. A rename takes the guest away first."""
    return bool(guest.added) or (bool(guest.dropped) and guest.exists and not guest.old_name)


def release(guest: Guest, node: Node) -> Iterator[Step]:
    """Take away a removed guest, or the old name of a renamed one."""
    if old := guest.old_name:
        if guest.name not in node.resources:
            yield from _unmark(node, COPY_MARKS, guest.name)
        for kind in MOVED_BY_RENAME:
            if kind + old in node.marks:
                yield steps.MoveMark(kind + old, kind + guest.name)
        yield steps.MoveSettings(old)
        yield steps.Release(old)
    if guest.definition.absent and (guest.name in node.confs or guest.name in node.resources):
        kept = "" if guest.definition.values.get("remove_disks") else ", its disks are kept"
        # a hand-written file may be the only record of where the meta-data are
        yield steps.Release(guest.name, save=node in guest.by_hand, words=f"removed{kept}")


def remove_disks(guest: Guest, node: Node) -> Iterator[Step]:
    if guest.definition.values.get("remove_disks"):
        for volume in guest.volumes:
            if volume.path in node.disks:
                yield steps.RemoveDisk(volume.path, words=f"{volume.path} deleted")


def forget_disks(guest: Guest, node: Node) -> Iterator[Step]:
    """Without its numbers, no disk of the guest was removed."""
    if guest.definition.values.get("remove_disks") and guest.volumes:
        yield from _unmark(node, REMOVED_WITH_DISKS, guest.name)
        if Flags.UNFINISHED / guest.name in node.flags:
            yield steps.ClearFlag(Flags.UNFINISHED / guest.name)


def attach(guest: Guest, node: Node) -> Iterator[Step]:
    found = guest.resource(node) if guest.name in node.resources else None
    state = guest.state(node)
    text = "" if guest.keeps_resource(node) else guest.resource_text(node)
    if found and found.text == text:
        text = ""
    new = [one for one in guest.volumes if guest.data(node, one) == Data.NO_METADATA]
    down = [one for one in guest.volumes if not found or str(one.number) not in found.sizes]
    replaced = bool(state and state.disk in FAILED_DISK) and any(guest.is_empty(node, one) for one in guest.volumes)
    lacks_volumes = bool(new or down or replaced)
    was_interrupted = steps.note(guest.name) in node.unfinished
    drops = found is not None and any(map(found.has, guest.dropped))
    if text or lacks_volumes or drops or was_interrupted:
        is_secondary = found is not None and state is not None and not state.primary
        reconnect = drops or (is_secondary and lacks_volumes)
        yield steps.Attach(text, new, guest.blank, reconnect, words=_attach_words(guest, node, bool(text)))
    if _joins(guest, node):
        yield steps.Define(guest.conf, words=f"added to {node.name}")


def _joins(guest: Guest, node: Node) -> bool:
    """Only the peer has its configuration. It follows the disk at once: a home node with a good copy must start it."""
    return guest.name not in node.confs and any(guest.name in one.confs for one in guest.nodes)


def _size_to_use(guest: Guest, volume: Volume) -> int:
    """The least bytes that its DRBD device must have."""
    size = guest.sizes[volume.number]
    grows_unasked = guest.leaves_bad_size(volume) and size <= guest.size_in_use(volume)
    return without_metadata(guest.volume_size(volume)) // MIB * MIB if grows_unasked else size


def _grown(guest: Guest, volume: Volume) -> str:
    return f"{volume_name(volume.number)} grown to {size_text(_size_to_use(guest, volume))}"


def _attach_words(guest: Guest, node: Node, rewritten: bool) -> str:
    if not guest.exists or guest.old_name:
        return ""
    if guest.blank or guest.dropped:
        removed = [f"{volume_name(number)} removed" for number in guest.dropped]
        empty = [number for number in guest.blank if all(copy.volume != number for copy in guest.added)]
        return ", ".join([*removed, *(f"new empty {volume_name(number)}" for number in empty)])
    if any(guest.is_empty(node, volume) for volume in guest.volumes):
        return f"new copy on {node.name}, DRBD fills it"
    return f"DRBD resource {'rewritten' if rewritten else 'brought up'} on {node.name}"


def mirror(guest: Guest, node: Node) -> Iterator[Step]:
    state, new = guest.state(node), not guest.exists or bool(guest.old_name)
    stuck = state and (state.connection, state.disk, state.peer_disk) == ("Connected", "UpToDate", "Inconsistent")
    leads = node is guest.home and len(guest.nodes) > 1 and not guest.runs and not guest.keeps_resource(node)
    only_node = bool(node.missing) and len(guest.nodes) == 1
    has_empty_disk = any(guest.is_empty(node, volume) for volume in guest.volumes)
    if only_node and (not guest.exists or has_empty_disk):
        yield steps.FirstCopy()
    elif leads and (guest.blank or new or stuck):
        yield steps.Mirror(guest.blank)


def let_start(guest: Guest, node: Node) -> Iterator[Step]:
    """Both nodes have the same volumes again, and the added ones are filled."""
    if (guest.name in node.held or _must_stay_down(guest)) and not is_alone(guest.nodes):
        yield steps.ClearFlag(Flags.UNFINISHED / guest.name)


def enlarge(guest: Guest, node: Node) -> Iterator[Step]:
    """After the disks are up and connected: DRBD looks for its meta-data at their end, and grows as it connects."""
    for volume in guest.volumes:
        if new_space.is_enlarged(guest, node, volume):
            grows = guest.size_in_use(volume) < _size_to_use(guest, volume)  # then Grow reports it
            words = "" if grows else _grown(guest, volume)
            yield steps.EnlargeDisk(volume.path, guest.volume_size(volume), words=words)


def grow(guest: Guest, node: Node) -> Iterator[Step]:
    if is_alone(guest.nodes):
        return
    for volume in guest.volumes:
        size, now = _size_to_use(guest, volume), guest.size_in_use(volume)
        new = all(guest.data(one, volume) == Data.NO_METADATA for one in guest.nodes)
        fits = new and not any(new_space.is_enlarged(guest, one, volume) for one in guest.nodes)
        begun = any(steps.note(guest.name, volume.number) in one.unfinished for one in guest.nodes)
        is_due = now < size or begun
        if is_due and not fits and not guest.is_fixed(node, volume):
            yield steps.Grow(volume.number, size, node is guest.home, words=_grown(guest, volume) if now else "")


def pieces(guest: Guest) -> list[steps.CopyPiece]:
    """Each piece is a round of its own, so that the progress can be shown."""
    found = []
    for copy in guest.copies:
        texts = []
        if copy.is_seed and guest.seed:
            mac = parsed(guest.name, guest.conf, guest.home).macs_in_use[0]
            texts = [guest.seed.meta_data, guest.seed.network_config(mac)]
        image, added = guest.home.images[f"{guest.name}/{copy.volume}"], 0 if guest.fills else copy.volume
        found += [(argv + texts, size, added) for argv, size in image.pieces]
    sums = list(accumulate(size for _, size, _ in found))
    return [
        steps.CopyPiece(argv, size, done, sums[-1], added, guest=guest.name, node=guest.home.name)
        for (argv, size, added), done in zip(found, sums, strict=True)
    ]


def _starts(guest: Guest) -> bool:
    """It is new. kc-restore keeps a guest down until it has written the disks."""
    new = not any(guest.name in node.confs or Flags.UNFINISHED / guest.name in node.flags for node in guest.nodes)
    return new and not is_alone(guest.nodes) and not _stays_stopped(guest)


def _stays_stopped(guest: Guest) -> bool:
    """A rename starts no guest. One with new disks is another guest, whatever an earlier one has left."""
    has_flag = any(guest.name in node.renamed for node in guest.nodes)
    return _is_being_renamed(guest) or (has_flag and 0 not in guest.blank and not guest.fills)


def finish(guest: Guest, node: Node) -> Iterator[Step]:
    yield from new_space.forget_unzeroed(guest, node)
    yield from new_space.note_equal(guest, node)
    if guest.fills:
        yield steps.Mark(Var.IMPORT.of(guest.name), False)
    if _starts(guest):
        yield steps.Permit()


def define(guest: Guest, node: Node) -> Iterator[Step]:
    """Also after each import: the age of this file shows whether an image has changed since."""
    words = [f"new {volume_name(copy.volume)} from {copy.file}" for copy in guest.added]
    if node.confs.get(guest.name) != guest.conf and not _joins(guest, node):
        words.append(_define_words(guest, node))
    if words:
        yield steps.Define(guest.conf, words=", ".join(words))


def _define_words(guest: Guest, node: Node) -> str:
    if not any(guest.name in one.confs for one in guest.nodes):
        stays = f", stays stopped until: kc-vm-start {guest.name}" if _stays_stopped(guest) else ""
        if guest.old_name:
            return f"renamed from {guest.old_name}{stays}"
        is_reused = "deletion" in guest.record.kept and not guest.definition.values.get("identity")
        own = f" (with another UUID than the earlier {guest.name})" if is_reused else ""
        if guest.fills:
            return f"created from {guest.definition.copies[0].file}{own}"
        return f"created{own}" if 0 in guest.blank else f"created on its existing disks{stays}"
    old, new = managed(guest.name, node), parsed(guest.name, guest.conf, node)
    words = ", ".join(conf_text.changes(old, new) if old else ()) or "configuration rewritten"
    if any(one.confs.get(guest.name) != node.confs[guest.name] for one in guest.nodes):
        return f"{words} on {node.name}"
    waiting = ", ".join(conf_text.needing_restart(old, new)) if old and guest.runs else ""
    return f"{words} (waiting for the next start: {waiting})" if waiting else words


def start(guest: Guest, node: Node) -> Iterator[Step]:
    """The CD boots only beside an empty disk, because an installer may overwrite the disk without asking."""
    if _starts(guest) and node is guest.home:
        iso = str(guest.definition.values.get("iso") or "")
        yield steps.AwaitStart(iso if 0 in guest.blank else "")
