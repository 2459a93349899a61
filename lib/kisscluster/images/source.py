"""The facts about an image that is to fill a disk."""

from enum import Enum, auto
from typing import NamedTuple

from kisscluster.images.layout import Layout, Reference


class Request(NamedTuple):
    """An image as a definition names it."""

    file: str
    format: str = ""  # empty: detect it
    named: bool = False  # the definition names the format
    may_be_blank: bool = False  # it needs no partition table or file system


class Kind(Enum):
    REGULAR = auto()
    DEVICE = auto()
    SPECIAL = auto()  # a folder, a pipe, or a device where none is allowed
    MISSING = auto()
    UNREADABLE = auto()
    OUTSIDE = auto()  # of the image's folder
    LOOP = auto()  # its chain has it already


class File(NamedTuple):
    path: str  # without links
    wanted: Reference
    kind: Kind
    length: int = 0
    changed: int = 0  # nanoseconds since 1970
    head: bytes = b""
    layout: Layout = Layout("")
    error: str = ""


class Layer(NamedTuple):
    """An image or one of its parents, with the files that hold its data."""

    file: File
    parts: tuple[File, ...] = ()


class Source(NamedTuple):
    request: Request
    chain: tuple[Layer, ...]  # the image, then its parents
    neighbours: tuple[File, ...] = ()
    inside: bytes = b""  # the first bytes of a compressed file's content
    is_a_disk: bool = True
    size: int = 0  # bytes of the disk, as qemu-img reports them
    error: str = ""  # of qemu-img
    status: int = 0  # of qemu-img

    @property
    def top(self) -> File:
        return self.chain[0].file

    @property
    def files(self) -> list[File]:
        return [file for layer in self.chain for file in (layer.file, *layer.parts)]
