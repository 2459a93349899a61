"""Warnings about changes that are valid, but probably do not do what was meant."""

from collections.abc import Iterator

from kisscluster.base.definition_text import POOL
from kisscluster.configure.decide.facts import Volume, pool_of
from kisscluster.configure.decide.guest import Guest

MOVE = "/usr/share/doc/kisscluster/replace.md"


def of_guest(guest: Guest) -> Iterator[str]:
    yield from _removed_disks(guest)
    yield from _other_pool(guest)
    for copy in guest.copies:
        image = guest.home.images.get(f"{guest.name}/{copy.volume}")
        if image and image.looks_like:
            why = f"it looks like {image.looks_like}, but is copied as raw. "
            why += f"If the guest cannot read it, import it again with format: {image.looks_like}"
            yield guest.definition.wrong(copy.key, why, copy.file).line
        if image and image.public:
            why = "every user of the node can read it. If it has private data, keep it in a folder of mode 700"
            yield guest.definition.wrong(copy.key, why, copy.file).line


def how_to_delete(guest: Guest, volume: Volume) -> str:
    nodes = " and ".join(node.name for node in guest.nodes if volume.path in node.disks)
    if any(node.disks[volume.path].fixed for node in guest.nodes if volume.path in node.disks):
        return f"erase {volume.path} on {nodes}"
    return f"type on {nodes}: {'lvremove' if volume.path.startswith('/dev/') else 'rm'} {volume.path}"


def _removed_disks(guest: Guest) -> Iterator[str]:
    """In every run, until the volume is gone. A later volume of the administrator's may have its name."""
    for volume in [disk for disk in guest.record.disks if disk.number in guest.absent_disks]:
        disks = [node.disks[volume.path] for node in guest.nodes if volume.path in node.disks]
        if disks and (volume.number in guest.dropped or all(disk.tagged for disk in disks)):
            why = f"the absent disk {volume.number} keeps its data and its space"
            when = " once it is removed" if volume.number in guest.dropped else ""  # this may be only a check
            yield guest.definition.error(f"{why}: to delete it{when}, {how_to_delete(guest, volume)}").line


def _other_pool(guest: Guest) -> Iterator[str]:
    """A guest may have a further disk in another pool on purpose."""
    definition, pools = guest.definition, sorted({pool_of(volume.path) for volume in guest.volumes})
    is_default = definition.values["pool"] == POOL and guest.by_hand
    if guest.exists and pool_of(definition.path(0)) not in pools and not is_default:
        why = f"existing disks stay in {', '.join(pools)}, and only new ones go there. To move them, "
        why += f"keep their pool, and add the new disk to it: see {MOVE}"
        yield definition.at_source(definition.wrong("pool", why)).line
