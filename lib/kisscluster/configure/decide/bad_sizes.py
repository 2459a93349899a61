"""An existing disk of a size that DRBD mishandles is enlarged, or refused (docs/dev/drbd.md, "A size to avoid")."""

from collections.abc import Iterator

from kisscluster.configure.decide.definitions import Error
from kisscluster.configure.decide.facts import Volume
from kisscluster.configure.decide.guest import Guest

BAD_SIZE = "at this size, DRBD can leave the last 256 KiB out of a resync"


def _ends_differ(guest: Guest, volume: Volume) -> bool:
    """Either copy may be the stale one, so a person chooses. After the enlargement no alarm would show the cause."""
    resources = filter(None, map(guest.resource, guest.nodes))
    return len({found.ends.get(str(volume.number)) for found in resources}) > 1


def errors(guest: Guest) -> Iterator[Error]:
    """An existing guest that is not in sync may need this run to get its second copy back, so only growth waits."""
    for volume in filter(guest.has_bad_size, guest.volumes):
        is_fixed = any(guest.is_fixed(node, volume) for node in guest.nodes)
        size = guest.volume_size(volume)
        begins_to_grow = all(node.disks[volume.path].size < size for node in guest.nodes if volume.path in node.disks)
        if (is_fixed and not guest.exists) or (guest.in_sync and not guest.leaves_bad_size(volume)):
            why = "kc-configure cannot enlarge it: see `size` in /usr/share/doc/kisscluster/trouble.md"
        elif len(guest.nodes) > 1 and not guest.in_sync and not is_fixed and (begins_to_grow or not guest.exists):
            why = "it cannot grow while the guest's disks or configurations differ between the nodes: "
            why += "wait for the resync, or first apply its earlier size"
        elif guest.in_sync and _ends_differ(guest, volume):
            why = "its copies differ there: see `size` in /usr/share/doc/kisscluster/trouble.md"
        else:
            continue
        yield guest.definition.wrong("disks", f"{volume.path}: {BAD_SIZE}, and {why}")
