"""The stages that create and enlarge disks. New space is zeroed on both nodes before DRBD can use it.

An existing disk gains only space that is zeroed already. DRBD takes a larger disk into use at any reconnect, and moves
its meta-data there. Zeroing in place could then overwrite those, or the guest's data.
"""

from collections.abc import Iterator

from kisscluster.base.definition_text import MIB
from kisscluster.configure.decide import steps
from kisscluster.configure.decide.facts import NEW_TAG, Node, Volume, extension_of
from kisscluster.configure.decide.guest import Guest, is_alone
from kisscluster.configure.decide.steps import Step

END = 16 * MIB  # of a new disk is always zeroed: a resync can leave the end out, and a firmware volume must look unused


def is_enlarged(guest: Guest, node: Node, volume: Volume) -> bool:
    disk = node.disks.get(volume.path)
    can_grow = not guest.is_fixed(node, volume) and not is_alone(guest.nodes)
    return disk is not None and disk.size < guest.volume_size(volume) and can_grow


def _unzeroed(guest: Guest, node: Node, volume: Volume) -> int:
    disk = node.disks.get(volume.path)
    return disk.unzeroed if disk else guest.volume_size(volume)


def _overwritten(guest: Guest, node: Node, volume: Volume) -> int:
    """Bytes at the beginning of a new disk that its image fills, or else a resync from the other copy.

    An added disk is zeroed also below its image: `kc-vm-start --unfinished` would show the old data there.
    """
    if guest.fills:
        copies = [copy for copy in guest.definition.copies if copy.volume == volume.number and not copy.is_seed]
        filled = guest.home.images[f"{guest.name}/{volume.number}"].size if copies else 0
    else:
        filled = 0 if all(guest.is_empty(one, volume) for one in guest.nodes) else guest.size_in_use(volume)
    disk = node.disks.get(volume.path)
    size = disk.size if disk else guest.volume_size(volume)
    return max(0, min(filled, size - END)) // MIB * MIB


def _creation(guest: Guest, node: Node, volume: Volume) -> steps.CreateDisk | None:
    """After an interrupted import, the definition may name a smaller image, or none."""
    disk, overwritten = node.disks.get(volume.path), _overwritten(guest, node, volume)
    is_unused = volume.number in guest.blank or guest.half_filled
    if not disk or NEW_TAG in disk.tags or (is_unused and disk.unzeroed > overwritten):
        return steps.CreateDisk(volume.path, guest.volume_size(volume), bool(disk), overwritten)
    return None


def _needs_extension(guest: Guest, node: Node, volume: Volume) -> bool:
    """The new space of a file or a thin volume reads as zeroes by itself."""
    return is_enlarged(guest, node, volume) and volume.path.startswith("/dev/") and not node.disks[volume.path].thin


def provide(guest: Guest, node: Node) -> Iterator[Step]:
    for volume in guest.volumes:
        if step := _creation(guest, node, volume):
            yield step
        if _needs_extension(guest, node, volume):
            yield steps.PrepareSpace(volume.path, guest.volume_size(volume))


def to_zero(guest: Guest, node: Node) -> int:
    """The bytes that `provide` has to zero."""
    total = 0
    for step in provide(guest, node):
        if isinstance(step, steps.CreateDisk) and step.path.startswith("/dev/"):
            total += max(0, (node.disks[step.path].unzeroed if step.begun else step.size) - step.overwritten)
        elif isinstance(step, steps.PrepareSpace):
            begun = node.disks.get(extension_of(step.path))
            gain = step.size - node.disks[step.path].size
            total += begun.unzeroed if begun and begun.size >= gain else gain
    return total


def drop_extensions(guest: Guest, node: Node) -> Iterator[Step]:
    """An interrupted run has left them, and the definition no longer asks for that space."""
    for volume in () if is_alone(guest.nodes) else guest.record.volumes:
        found = node.disks.get(extension_of(volume.path))
        is_wanted = not guest.definition.absent and volume in guest.volumes and _needs_extension(guest, node, volume)
        if found and NEW_TAG in found.tags and not is_wanted:
            yield steps.RemoveDisk(extension_of(volume.path), words=f"{extension_of(volume.path)} deleted")


def forget_unzeroed(guest: Guest, node: Node) -> Iterator[Step]:
    """Before the guest can write there."""
    for volume in guest.volumes:
        left, step = _unzeroed(guest, node, volume), _creation(guest, node, volume)
        if volume.path.startswith("/dev/") and left and (not step or step.overwritten):
            yield steps.ForgetUnzeroed(volume.path)


def note_equal(guest: Guest, _node: Node) -> Iterator[Step]:
    """Only if this run gives that space to all nodes: somebody else may have added it without zeroing."""
    for volume in guest.volumes:
        if volume.number in guest.blank and all(_creation(guest, one, volume) for one in guest.nodes):
            yield steps.NoteEqual(volume.number, 0)
        elif guest.size_in_use(volume) and all(is_enlarged(guest, one, volume) for one in guest.nodes):
            yield steps.NoteEqual(volume.number, guest.size_in_use(volume))
