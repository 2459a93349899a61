"""One guest: what its definition asks for, beside what the nodes have."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import cached_property
from typing import Any

from kisscluster.base.config import CREATION_KEYS, HARDWARE, Vm, parse_vm
from kisscluster.base.cpu_levels import LEVELS
from kisscluster.base.cpu_model import Processor, common
from kisscluster.base.definition_text import MIB
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Var
from kisscluster.cluster.decide.drbd_config import absent_volumes, is_bad_size
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.configure.decide import conf_text, hold, resource_text
from kisscluster.configure.decide.cloud_init import Seed
from kisscluster.configure.decide.definitions import EXTRA_SIZE, Copy, Definition
from kisscluster.configure.decide.facts import NEW_TAG, Data, Node, Resource, Volume, pool_of, removal_key
from kisscluster.configure.decide.numbers import Record
from kisscluster.hypervisor.hardware import EXTRA_VOLUMES
from kisscluster.hypervisor.machine_types import MACHINES, PORTABLE

# DRBD's meta-data in bytes: its fixed part, a block of its bitmap, and the data that such a block covers
FIXED_METADATA, BITMAP_BLOCK, BITMAP_SPAN = 36 << 10, 4096, 128 << 20


def is_alone(nodes: Sequence[Node]) -> bool:
    """The peer is away, so what needs both nodes has to wait. A peer that is not installed yet is not waited for."""
    return len(nodes) == 1 and not nodes[0].missing


def at_creation(nodes: Sequence[Node]) -> dict[str, Any]:
    """The newest hardware that all nodes have, and their best common CPU level if the processors differ."""
    shared = set(nodes[0].hardware) & set(nodes[-1].hardware)
    if len(nodes) == 1:  # the missing peer may come with an older Debian
        shared = {number for number in shared if MACHINES[number] == PORTABLE} or shared
    hardware = max(shared, default=HARDWARE)  # without any, a refusal names the node
    level = common(Processor.parse(nodes[0].processor), Processor.parse(nodes[-1].processor))
    return {"hardware": hardware, "cpu": level} if level in LEVELS else {"hardware": hardware}


def parsed(name: str, text: str, node: Node) -> Vm:
    """A guest configuration as that node reads it. Raises Failure."""
    return parse_vm("", name, text.encode(), list(node.storage), node.default_hardware)


def managed(name: str, node: Node) -> Vm | None:
    with suppress(Failure, KeyError):
        return parsed(name, node.confs[name], node)
    return None


def with_metadata(size: int) -> int:
    """Bytes that a disk needs so that `size` remains after DRBD's meta-data (docs/dev/drbd.md, "Meta-data")."""
    blocks = size // BITMAP_SPAN + size // (4 << 40) + 2
    return -(-(size + blocks * BITMAP_BLOCK + FIXED_METADATA) // MIB) * MIB


def without_metadata(size: int) -> int:
    """Bytes of the DRBD device on a disk of `size`."""
    blocks = -(-size // BITMAP_SPAN)
    return size - blocks * BITMAP_BLOCK - FIXED_METADATA


@dataclass
class Guest:
    definition: Definition
    record: Record
    nodes: Sequence[Node]
    old_name: str = ""  # while it is being renamed

    @property
    def name(self) -> str:
        return self.definition.name

    @property
    def home(self) -> Node:
        """The node that copies its images. While the home node is not installed yet, the other one does."""
        return next((node for node in self.nodes if node.name == self.definition.values["node"]), self.nodes[0])

    @cached_property
    def volumes(self) -> list[Volume]:
        """A volume that was created on one node alone would never become usable, so it waits for the peer."""
        found = self.resource(self.nodes[0])
        if found and is_alone(self.nodes):
            return found.volumes
        return [volume for volume in self.record.volumes if volume.number not in self.absent_disks]

    @cached_property
    def absent_disks(self) -> list[int]:
        return [] if self.definition.absent else self.definition.absent_disks

    @cached_property
    def dropped(self) -> list[int]:
        """The absent disks that a node's resource still has."""
        resources = list(filter(None, map(self.resource, self.nodes)))
        return [number for number in self.absent_disks if any(found.has(number) for found in resources)]

    @property
    def changes_places(self) -> bool:
        """Even an absent disk that never had a volume can have a controller in QEMU."""
        resources = filter(None, map(self.resource, self.nodes))
        return bool(self.dropped) or any(absent_volumes(found.text) != self.absent_disks for found in resources)

    def was_removed(self, volume: Volume) -> bool:
        return any(removal_key(volume.path) in node.register for node in self.nodes)

    @cached_property
    def sizes(self) -> dict[int, int]:
        """The wanted bytes by volume number. An extra volume stays when its key is removed."""
        return dict.fromkeys(EXTRA_VOLUMES, EXTRA_SIZE) | self.definition.sizes

    def volume_size(self, volume: Volume) -> int:
        """Bytes with the meta-data. A size that DRBD mishandles is passed over.

        Disks that have such a size keep it until they are in sync, so that a lost copy can always be replaced.
        """
        size = with_metadata(self.sizes[volume.number])
        extents = [node.extents.get(pool_of(volume.path), MIB) for node in self.nodes]
        rounded = min(-(-size // extent) * extent for extent in extents)
        safe = -(-rounded // BITMAP_SPAN) * BITMAP_SPAN + MIB if is_bad_size(without_metadata(rounded)) else size
        disks = [node.disks[volume.path] for node in self.nodes if volume.path in node.disks]
        return size if disks and all(size <= disk.size < safe for disk in disks) and not self.in_sync else safe

    def size_in_use(self, volume: Volume) -> int:
        """Bytes of its DRBD device; 0 if that is down."""
        resources = filter(None, map(self.resource, self.nodes))
        return max((found.sizes.get(str(volume.number), 0) for found in resources), default=0)

    def has_bad_size(self, volume: Volume) -> bool:
        return any(volume.number in found.bad_sizes for found in filter(None, map(self.resource, self.nodes)))

    def leaves_bad_size(self, volume: Volume) -> bool:
        """Its disks are enlarged in this run, or were in an interrupted one."""
        is_fixed = any(self.is_fixed(node, volume) for node in self.nodes)
        is_larger = without_metadata(self.volume_size(volume)) > self.size_in_use(volume)
        return self.has_bad_size(volume) and is_larger and not is_fixed

    @property
    def in_sync(self) -> bool:
        """Both nodes have good copies and the same configuration, so a refusal cannot cost the guest its failover."""
        is_even = all(state and state.even for state in map(self.state, self.nodes))
        is_same = len({node.confs.get(self.name) for node in self.nodes}) == 1
        return len(self.nodes) > 1 and is_even and is_same and not self.old_name

    @cached_property
    def conf(self) -> str:
        values, kept = dict(self.definition.values), self.record.kept
        wanted = self.definition.sizes.keys() & EXTRA_VOLUMES.keys()
        for number in wanted - {one.number for one in self.volumes}:
            del values[EXTRA_VOLUMES[number].key]
        # the nodes' CPU level does not apply to emulation
        keys = ("identity", "hardware") if values.get("accel") == "tcg" else ("identity", *CREATION_KEYS)
        return conf_text.text({key: kept[key] for key in keys if key in kept} | values)

    @property
    def exists(self) -> bool:
        """A node has its configuration, so it may have run. Only a disk that it gains is filled."""
        return any(self.name in node.confs or self.old_name in node.confs for node in self.nodes)

    def name_on(self, node: Node) -> str:
        return self.old_name if self.old_name in node.resources else self.name

    def resource(self, node: Node) -> Resource | None:
        return node.resources.get(self.name_on(node))

    def state(self, node: Node) -> Drbd | None:
        found = self.resource(node)
        return Drbd.parse(found.state) if found else None

    def data(self, node: Node, volume: Volume) -> str:
        disk = node.disks.get(volume.path)
        return disk.data if disk and NEW_TAG not in disk.tags else Data.NO_METADATA

    def is_empty(self, node: Node, volume: Volume) -> bool:
        return self.data(node, volume) in (Data.NO_METADATA, Data.NEVER_WRITTEN)

    @cached_property
    def blank(self) -> list[int]:
        """The volumes that hold no data on any node. A node that is alone cannot know that."""
        if is_alone(self.nodes):
            return []
        return [
            volume.number
            for volume in self.volumes
            if all(self.is_empty(node, volume) and not self.is_theirs(node, volume) for node in self.nodes)
        ]

    @property
    def half_filled(self) -> bool:
        """The mark is set on both nodes before a disk is created, and removed only when all images are copied."""
        is_marked = any(Var.IMPORT.of(self.name) in node.marks for node in self.nodes)
        return is_marked and not self.exists and 0 not in self.blank

    @property
    def runs(self) -> bool:
        return any(self.name in node.running for node in self.nodes)

    @property
    def waits(self) -> bool:
        """A node that is alone creates nothing, and cannot know whether a new guest has all its data."""
        if not is_alone(self.nodes):
            return False
        if not self.resource(self.nodes[0]) or self.changes_places or self.name in self.nodes[0].held:
            return True
        empty = any(self.is_empty(self.nodes[0], volume) for volume in self.volumes)
        may_lack_data = bool(self.definition.copies) or self.half_filled or empty
        return may_lack_data and not self.exists

    @property
    def needs_peer(self) -> bool:
        """For a node that is alone: does the definition ask for a change that has to wait?"""
        found = self.resource(self.nodes[0])
        if self.definition.absent:
            return bool(found)
        return self.waits or any(
            found and found.sizes.get(str(one), 0) < size for one, size in self.definition.sizes.items()
        )

    @property
    def fills(self) -> bool:
        """Its images are copied now. Nothing is overwritten but blank volumes, and what an interrupted copy left.

        The mark of an import lets a later run overwrite any volume, so all must be blank, also those without an image.
        """
        copies = self.definition.copies
        blank = {*(copy.volume for copy in copies), *(volume.number for volume in self.volumes)} <= set(self.blank)
        ours = not any(self.is_theirs(node, volume) for node in self.nodes for volume in self.volumes)
        may_overwrite = blank or (self.half_filled and ours)
        return bool(copies) and not self.exists and may_overwrite

    @cached_property
    def filling(self) -> set[int]:
        """The disks that an interrupted run has begun to add from an image. The guest has not run since."""
        return hold.filling(max(Flag.parse(node.holds.get(self.name)) for node in self.nodes))

    @property
    def gained(self) -> list[int]:
        """The blank volumes that its existing resource has on no node yet."""
        resources = list(filter(None, map(self.resource, self.nodes)))
        return [number for number in self.blank if resources and not any(found.has(number) for found in resources)]

    @cached_property
    def added(self) -> list[Copy]:
        """The images that are copied now to further disks. No other disk of an existing guest is overwritten."""
        unused = self.filling.union(set(self.gained) - self._with_old_entry if self.exists else ())
        return [] if self.fills else [copy for copy in self.definition.further_copies if copy.volume in unused]

    @property
    def _with_old_entry(self) -> set[int]:
        """The places in which `import` still names the image of a removed disk. A new disk there stays empty."""
        pairs = enumerate(zip(self.definition.listed("import"), self.record.images, strict=False))
        same = {number for number, (entry, kept) in pairs if entry == kept}
        removed = {volume.number for volume in self.volumes if self.was_removed(volume)}
        return (same & removed) - self.record.refilled

    @property
    def copies(self) -> list[Copy]:
        """All images that are copied now."""
        return self.definition.copies if self.fills else self.added

    @cached_property
    def seed(self) -> Seed | None:
        """Its disk for cloud-init, if that is written now."""
        if self.fills and any(copy.is_seed for copy in self.definition.copies):
            return Seed(self.name, self.definition.seed_settings, self.home, self.nodes)
        return None

    @cached_property
    def by_hand(self) -> list[Node]:
        """The nodes on which the administrator has written its resource."""
        return [
            node
            for node in self.nodes
            if (found := self.resource(node)) and not resource_text.is_ours(self.name_on(node), found)
        ]

    def keeps_resource(self, node: Node) -> bool:
        """A hand-written resource stays as it is, unless it needs other volumes or has the old name."""
        decisive = [node] if node in self.by_hand else [node, *self.by_hand]
        whole = all((found := self.resource(one)) and self._has_its_volumes(found) for one in decisive)
        return bool(self.by_hand) and whole and not self.old_name

    def _has_its_volumes(self, found: Resource) -> bool:
        lacks_absent = absent_volumes(found.text) == self.absent_disks and not any(map(found.volume, self.absent_disks))
        return len(found.volumes) >= len(self.volumes) and lacks_absent

    def is_theirs(self, node: Node, volume: Volume) -> bool:
        """The administrator has set up this disk, so it may hold data whatever DRBD reports."""
        disk = node.disks.get(volume.path)
        return self.keeps_resource(node) or bool(disk and not disk.tagged)

    def is_fixed(self, node: Node, volume: Volume) -> bool:
        """This disk cannot be enlarged here."""
        external = any(volume.number in found.external for one in self.by_hand if (found := self.resource(one)))
        return external or (volume.path in node.disks and node.disks[volume.path].fixed)

    def resource_text(self, node: Node) -> str:
        """A node that is not reached keeps the thin volumes that the present file gives it."""
        found, name = self.resource(node), self.name_on(node)
        thin = {
            one.name: [volume.number for volume in self.volumes if (disk := one.disks.get(volume.path)) and disk.thin]
            for one in self.nodes
        }
        for away in node.storage.keys() - thin.keys():
            thin[away] = resource_text.thin_volumes(name, found, away) if found else []
        return resource_text.text(self.name, self.record.port, self.volumes, node.storage, thin, self.absent_disks)
