"""Warnings about changes that are valid, but probably do not do what was meant."""

from collections.abc import Iterator

from kisscluster.cluster.decide.drbd_config import BAD_SIZE, is_bad_size
from kisscluster.configure.decide.guest import Guest, without_metadata


def of_guest(guest: Guest) -> Iterator[str]:
    yield from _inserted_disk(guest)
    yield from _bad_sizes(guest)
    for copy in guest.definition.copies if guest.fills else ():
        image = guest.home.images.get(f"{guest.name}/{copy.volume}")
        if image and image.looks_like:
            why = f"it looks like {image.looks_like}, but is copied as raw. "
            why += f"If the guest cannot read it, import it again with format: {image.looks_like}"
            yield guest.definition.wrong(copy.key, why, copy.file).line
        if image and image.public:
            why = "every user of the node can read it. If it has private data, keep it in a folder of mode 700"
            yield guest.definition.wrong(copy.key, why, copy.file).line


def _bad_sizes(guest: Guest) -> Iterator[str]:
    for volume in guest.volumes:
        if is_bad_size(without_metadata(size := guest.volume_size(volume))):
            why = f"disk {volume.number}: {BAD_SIZE}. Give it {(size >> 30) + 1}G"
            yield guest.definition.wrong("disks", why).line


def _inserted_disk(guest: Guest) -> Iterator[str]:
    """The list is longer, and a disk's size has moved to a later place."""
    disks = [guest.home.disks.get(volume.path) for volume in guest.record.disks]
    if not guest.exists or len(disks) - 1 not in guest.blank:
        return
    wanted = [guest.volume_size(volume) for volume in guest.record.disks]
    for number, disk in enumerate(disks):
        if disk and disk.size < wanted[number] and any(0 <= disk.size - size < disk.extent for size in wanted[number:]):
            why = f"disks are known by their place: disk {number} keeps its data and grows, "
            why += f"and the new empty disk is number {len(disks) - 1}"
            skips = ". Check backup_skip" if "backup_skip" in guest.definition.values else ""
            yield guest.definition.wrong("disks", why + skips).line
            return
