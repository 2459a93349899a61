"""Whether a backup fits its guest, and what a restore overwrites. Sizes are bytes by volume number."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from kisscluster.base.definition_text import size_text
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES, volume_name


def missing(plan: Mapping[int, int], images: Mapping[int, int]) -> list[str]:
    return [volume_name(volume) for volume, least in plan.items() if images.get(volume, 0) < least]


def misfits(images: Mapping[int, int], volumes: Mapping[int, int]) -> list[str]:
    out = []
    for volume, size in sorted(images.items()):
        name = volume_name(volume)
        if volume not in volumes:
            key = EXTRA_VOLUMES[volume].key if volume in EXTRA_VOLUMES else "disks"
            out.append(f"the backup has {name}, but the guest does not: see `{key}` in its definition")
        elif volumes[volume] < size:
            out.append(f"{name} has {size_text(volumes[volume])}, but its image has {size_text(size)}")
    return out


def describe(images: Mapping[int, int], volumes: Mapping[int, int], kept: Collection[int] = ()) -> list[str]:
    """`kept`: the volumes that the backup has, but --disk does not name."""
    out = []
    for volume, size in sorted(volumes.items()):
        name = volume_name(volume) if volume in EXTRA_VOLUMES else f"disk {volume}, {size_text(size)}"
        image = images.get(volume)
        if volume in kept:
            how = f"; to restore that too, add --disk {EXTRA_VOLUMES[volume].key}" if volume in EXTRA_VOLUMES else ""
            out.append(f"{name}: keeps its data{how}")
        elif image is None:
            out.append(f"{name}: unchanged, not in the backup")
        elif volume not in EXTRA_VOLUMES and size_text(image) != size_text(size):
            out.append(f"{name}: will be overwritten; its image has {size_text(image)}, and the rest will be empty")
        else:
            out.append(f"{name}: will be overwritten")
    return out
