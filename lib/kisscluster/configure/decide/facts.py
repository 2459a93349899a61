"""What the planner gets: the files of the definitions, and the facts of each node."""

from dataclasses import dataclass, field
from enum import StrEnum, auto
from urllib.parse import quote

from kisscluster.base.definition_text import MIB, POOL
from kisscluster.hypervisor.hardware import FIRMWARE_VOLUME

OWN_TAG, NEW_TAG = "kisscluster", "kisscluster_new"  # of a logical volume; a new one is not ready for DRBD yet
UNZEROED_TAG = "kisscluster_unzeroed_"  # and a number: so many bytes at the volume's beginning may have old data


def pool_of(path: str) -> str:
    """The volume group of a disk, or the folder of a file."""
    return path.rpartition("/")[0].removeprefix("/dev/").rstrip("/")


def extension_of(path: str) -> str:
    """The logical volume in which the new space of a disk is zeroed. No guest's name has a plus."""
    return f"{path}+new"


def register_key(kind: str, path: str) -> str:
    """The name of a file in Node.register that is about a disk."""
    return f"{kind}.{quote(path, safe='')[-200:]}"


def removal_key(path: str) -> str:
    return register_key("removed", path)


@dataclass
class Request:
    """The variables of the playbook. `files` has each byte as one character (Latin-1), by the path in the folder."""

    files: dict[str, str]
    unreadable: dict[str, str] = field(default_factory=dict)  # the error for each such path
    pool: str = POOL
    first_port: int = 7790
    first_minor: int = 10
    only: list[str] = field(default_factory=list)


@dataclass(frozen=True, order=True)
class Volume:
    number: int
    minor: int
    path: str  # of its disk


@dataclass
class Numbers:
    """The port and the volumes of a DRBD resource."""

    port: int
    volumes: list[Volume]

    @property
    def disks(self) -> list[Volume]:
        return [volume for volume in self.volumes if volume.number < FIRMWARE_VOLUME]

    def volume(self, number: int) -> Volume | None:
        return next((volume for volume in self.volumes if volume.number == number), None)

    def agrees_with(self, other: "Numbers") -> bool:
        """Either may have additional volumes."""
        return self.port == other.port and all(other.volume(one.number) in (one, None) for one in self.volumes)

    def __str__(self) -> str:
        return ", ".join([f"port {self.port}", *(f"minor {one.minor} {one.path}" for one in self.volumes)])


@dataclass
class Resource(Numbers):
    """A resource in a node's DRBD configuration."""

    file: str
    text: str  # of that file
    external: list[int] = field(default_factory=list)  # the volumes with external meta-data
    state: str = ""  # as Drbd.parse reads it; empty if the resource is down
    sizes: dict[str, int] = field(default_factory=dict)  # bytes of each volume that is up, by its number
    bad_sizes: list[int] = field(default_factory=list)  # those of them whose size DRBD mishandles
    ends: dict[str, str] = field(default_factory=dict)  # by the number of such a volume: a digest of its last 256 KiB

    def has(self, number: int) -> bool:
        """In its file, or still in the kernel."""
        return bool(self.volume(number)) or str(number) in self.sizes


class Data(StrEnum):
    """What DRBD's meta-data show about a disk. Any other text in their place is an error."""

    NO_METADATA = auto()
    NEVER_WRITTEN = auto()
    WRITTEN = auto()


@dataclass
class Disk:
    """A logical volume, a file, or another block device."""

    size: int
    extent: int = MIB
    tags: list[str] = field(default_factory=list)
    thin: bool = False
    fixed: bool = False  # a partition or the like, which cannot be enlarged or removed
    data: str = "it exists already, and is not a guest's disk"
    linear: bool = True  # not striped, mirrored or cached by LVM

    @property
    def tagged(self) -> bool:
        return OWN_TAG in self.tags or NEW_TAG in self.tags

    @property
    def unzeroed(self) -> int:
        """Bytes at its beginning that still have to be zeroed or overwritten."""
        numbers = [tag.removeprefix(UNZEROED_TAG) for tag in self.tags if tag.startswith(UNZEROED_TAG)]
        found = max(map(int, filter(str.isdecimal, numbers)), default=self.size if NEW_TAG in self.tags else 0)
        return min(found, self.size)


@dataclass
class Image:
    """A file that is to fill a volume."""

    refusal: str = ""
    size: int = 0
    pieces: list[tuple[list[str], int]] = field(default_factory=list)  # the commands that copy it, each with its bytes
    looks_like: str = ""  # the format of a file that is to be copied as raw, if its content suggests another
    public: bool = False  # every user of the node can read it


@dataclass
class Node:
    name: str
    storage: dict[str, str]  # the address of each node of the pair
    missing: str = ""  # the peer, while it is not installed yet
    default_hardware: int = 1
    hardware: list[int] = field(default_factory=list)  # the versions that its QEMU supports
    processor: str = ""
    bridges: list[str] = field(default_factory=list)
    confs: dict[str, str] = field(default_factory=dict)  # the text of each vm/NAME.conf
    resources: dict[str, Resource] = field(default_factory=dict)
    running: set[str] = field(default_factory=set)
    disks: dict[str, Disk] = field(default_factory=dict)
    extents: dict[str, int] = field(default_factory=dict)  # bytes, by volume group
    room: dict[str, int] = field(default_factory=dict)  # free bytes of each volume group, and all bytes of each folder
    sectors: dict[str, int] = field(default_factory=dict)  # bytes, by volume group or by the path of a device
    marks: set[str] = field(default_factory=set)  # the state files that exist
    flags: set[str] = field(default_factory=set)  # those that are set
    held: set[str] = field(default_factory=set)  # the guests that an earlier run keeps down, to remove or fill a disk
    holds: dict[str, str] = field(default_factory=dict)  # the line of each guest's flag `unfinished`, set or not
    renamed: set[str] = field(default_factory=set)  # the guests that have not started since they got their name
    unfinished: set[str] = field(default_factory=set)  # steps that were interrupted or postponed, by their `note`
    images: dict[str, Image] = field(default_factory=dict)  # by VM/VOLUME; VM/iso is the installation CD
    newer_images: set[str] = field(default_factory=set)  # the VM/VOLUME whose file has changed since its import
    register: dict[str, str] = field(default_factory=dict)  # the text of each file in REGISTER
    random: str = ""  # new in each run, for new UUIDs
    snapshots: set[str] = field(default_factory=set)  # the guests that have a usable one here
    # These are gathered only for a new guest with cloud_init
    authorized_keys: list[str] = field(default_factory=list)  # root's, without the restricted ones
    own_keys: list[str] = field(default_factory=list)  # root's public keys
    name_servers: list[str] = field(default_factory=list)
    lan_addresses: list[str] = field(default_factory=list)  # of both nodes, and the ping address
