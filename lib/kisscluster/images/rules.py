"""Decide whether an image is whole, current and self-contained.

These are pure functions. Each returns the cause and the remedy of a refusal, or an empty text.
"""

import json
import re
from collections.abc import Iterator
from ntpath import basename, splitext  # a header may hold a path of Windows
from shlex import quote

from kisscluster.images.archives import no_image
from kisscluster.images.layout import RAW, SECTOR, VMDK, Flaw, Layout
from kisscluster.images.source import File, Kind, Source

DAMAGED = "is damaged or truncated"
DAMAGED_BACKUP = f"it {DAMAGED}: copy it again, or use another backup"
MAX_METADATA = 8 << 20  # bytes of metadata that even a small image may need
CHECKPOINT = r"(?i)_[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\.avhdx?"  # Hyper-V appends this to the disk's name
MERGE = "delete the guest's checkpoints or snapshots on its old host, which merges them, and copy the disk again"
NOT_FOUND = 127  # the status of a program that is not installed
TEXT = rb"[\t\n\r -~\x80-\xf4]+"


def refusal(source: Source) -> str:
    """Why an image must not fill a disk."""
    if why := file_refusal(source):
        return why
    if source.status == NOT_FOUND:
        return "qemu-img is missing on its home node: apt install qemu-utils"
    if source.status:
        why = source.error or f"exit status {source.status}"
        return f"qemu-img cannot open it. If it {DAMAGED}, copy it again: {why}"
    layout = source.top.layout
    if layout.format == VMDK and layout.parts and source.size != layout.size:
        return f"it {DAMAGED}: its extents have {source.size} bytes: expected {layout.size}: copy it again"
    return "" if source.size else "its disk has no bytes: expected an image: copy it again"


def file_refusal(source: Source) -> str:
    """The part of `refusal` that needs no qemu-img."""
    return next(filter(None, _refusals(source)), "")


def max_file_size(size: int) -> int:
    return 2 * size + MAX_METADATA


def backup_refusal(layout: Layout, length: int) -> str:
    """Why a backup's qcow2 image of `length` bytes must not be restored. The store is untrusted, so it stands alone."""
    if layout.flaw == Flaw.OTHER_FORMAT:
        return f"expected an image in the format {layout.format}"
    if layout.parent or layout.parts or layout.flaw == Flaw.ENCRYPTED:
        return "it needs another file or a key: expected a self-contained image"
    if layout.flaw or length < layout.needed:
        return DAMAGED_BACKUP
    if layout.costly or length > max_file_size(layout.size):
        return "expected clusters of 64 KiB or more, and at most twice the size of its disk"
    return ""


def raw_device(file: File) -> str:
    """The end of a sentence about a .vmdk with the flaw RAW_DEVICE."""
    name = _shown(basename(file.path))
    clone = f"vmkfstools -i {quote(name)} -d thin {quote(f'copy-of-{name}')}"
    remedy = f"on ESXi, run `{clone}`; copy the two new files, and enter the copy's path and size"
    return f"maps a device of the old host (RDM), and holds no data: {remedy}"


def _refusals(source: Source) -> Iterator[str]:
    """The most basic cause comes first."""
    top = source.top
    yield _unusable(top, "it")
    yield _no_image(source)
    yield _incomplete(top, "it")
    for layer, below in zip(source.chain, [*source.chain[1:], None], strict=True):
        user = "it" if layer.file is top else _shown(layer.file.path)
        for file in (*layer.parts, *([below.file] if below else [])):
            name = _shown(file.path)
            yield _unusable(file, f"{user} needs {name}, which") or _incomplete(file, name)
        if below:
            yield _cut_parent(layer.file, below.file) or _changed_parent(layer.file, below.file)
    yield from (_part_of(source, other) or _outdated(source, other) for other in source.neighbours)
    yield _no_disk(source)


def _shown(name: str) -> str:
    """A name from a header or a folder may hold control characters."""
    return name if name.isprintable() else ascii(name)


def _unusable(file: File, subject: str) -> str:
    own_folder = "expected a regular file in the image's own folder"
    merge = "If you trust the image, make one file of it with `qemu-img convert -O qcow2` where all its files are"
    reasons = {
        Kind.MISSING: "is missing: copy that file from the old host",
        Kind.OUTSIDE: f"is in another folder: {own_folder}. {merge}",
        Kind.SPECIAL: "is no regular file: expected an image",
        Kind.UNREADABLE: f"cannot be read: {file.error}",
        Kind.LOOP: "is its own parent: copy the disk again",
    }
    return f"{subject} {reasons[file.kind]}" if file.kind in reasons else ""


def _no_image(source: Source) -> str:
    request, top = source.request, source.top
    if not top.length:
        return "it is empty: expected an image: copy or download it again"
    if top.kind == Kind.DEVICE and not request.format and top.layout.format != RAW:  # its guest may have written that
        return f"it looks like {top.layout.format}: expected {{file: {request.file}, format: raw}}, or that format"
    is_named_raw = request.named and request.format == RAW
    if is_named_raw and (request.file.endswith(".raw") or top.kind == Kind.DEVICE):
        return ""  # whatever is on it, it is its guest's own
    if why := no_image(request.file, top.head, source.inside):
        return why
    is_unknown = top.layout.format == RAW or top.layout.flaw == Flaw.OTHER_FORMAT
    if is_unknown and top.length % SECTOR and re.fullmatch(TEXT, top.head):
        return "it is a text file: expected an image. If a download has failed, download it again"
    if is_unknown and not request.format and request.file.lower().endswith(".vhd"):
        return f"it {DAMAGED}: it lacks the footer of a .vhd file: copy it again"
    return ""


def _incomplete(file: File, subject: str) -> str:
    layout = file.layout
    if layout.flaw:
        return f"{subject} {_flaw(layout.flaw, file)}"
    if file.wanted.needed or not layout.flat:
        needed = file.wanted.needed or layout.needed
        short = f"{subject} {DAMAGED}: it has {file.length} bytes: expected at least {needed}: copy it again"
        return short if file.length < needed else ""
    if file.kind == Kind.REGULAR and file.length < layout.needed:
        why = f"it has {file.length} bytes, but its partitions or its file system need {layout.needed}: copy it again"
        extend = f"truncate -s {layout.needed} {quote(_shown(file.path))}"
        return f"{subject} {DAMAGED}: {why}. If the original is as short, run: {extend}"
    return ""


def _flaw(flaw: Flaw, file: File) -> str:
    layout, kind = file.layout, _shown(file.layout.format)
    parent = _shown(layout.parent.name) if layout.parent and layout.parent.name else "another disk"
    return {
        Flaw.OTHER_FORMAT: f"is not in the format {layout.format}: correct the format, or copy it again",
        Flaw.DAMAGED: f"{DAMAGED}: copy it again",
        Flaw.ENCRYPTED: "is encrypted: decrypt it with `qemu-img convert`. If the guest decrypts it, write format: raw",
        Flaw.DIFFERENCING: f"holds only the changes to {parent}: {MERGE}",
        Flaw.RAW_DEVICE: raw_device(file),
        Flaw.UNSUPPORTED: f"is a kind of {kind} image that cannot be checked: convert it to raw or qcow2",
    }[flaw]


def _cut_parent(child: File, parent: File) -> str:
    """A raw parent is shorter than an overlay that was enlarged. But a disk has whole sectors, and at least one."""
    is_short = parent.layout.format == RAW and parent.length < child.layout.size - SECTOR
    if is_short and (parent.length % SECTOR or not parent.length):
        return f"{_shown(parent.path)} {DAMAGED}: it has {parent.length} bytes: expected whole sectors: copy it again"
    return ""


def _changed_parent(child: File, parent: File) -> str:
    recorded, found = child.layout.parent_identity, parent.layout.identity
    if not recorded or recorded == found:
        return ""
    why = f"{_shown(parent.path)} is not the disk of which {_shown(child.path)} is a snapshot"
    return f"{why}: its CID is {found or 'missing'}: expected {recorded}: shut the guest down, and copy its files again"


def _names(source: Source) -> set[str]:
    return {basename(source.top.path), basename(source.request.file)}


def _part_of(source: Source, other: File) -> str:
    """A data file may stand for its .vmdk only if it is the whole disk."""
    layout, top = other.layout, source.top
    part = next((part for part in layout.parts if part.name in _names(source)), None)
    if not part or layout.format != VMDK:
        return ""
    if len(layout.parts) > 1 or part.format != RAW or part.needed != layout.size:
        return f"it is only a part of a disk: expected {_shown(other.path)}"
    return _incomplete(top._replace(wanted=part), "it")


def _outdated(source: Source, other: File) -> str:
    """Refuse an image if a neighbour holds later changes to it."""
    layout, own = other.layout, source.top.layout
    names = _names(source)
    names |= {name.replace("-flat.vmdk", ".vmdk") for name in names}
    stems = [splitext(name)[0] for name in names if name.lower().endswith((".vhd", ".vhdx"))]
    is_checkpoint = any(re.fullmatch(CHECKPOINT, other.wanted.name.removeprefix(stem)) for stem in stems)
    by_name = layout.parent and basename(layout.parent.name) in names
    by_identity = own.format == layout.format == "vdi" and layout.parent_identity == own.identity
    is_child = is_checkpoint or by_name or by_identity
    is_in_chain = any(other.path == file.path for file in source.files)
    if not is_child or is_in_chain:
        return ""
    newer = f"its snapshot {_shown(other.path)} has newer data"
    if is_checkpoint or layout.flaw == Flaw.DIFFERENCING:
        return f"{newer}: {MERGE}. If you want the older data, move the snapshot away"
    if layout.format == VMDK:
        wanted = "the .vmdk file that the .vmx file names. If it names this one, move the snapshot away"
        return f"{newer}: expected {wanted}"
    return f"{newer}: name that file. If you want the older data, move the snapshot away"


def _no_disk(source: Source) -> str:
    request = source.request
    if source.is_a_disk or request.named or request.may_be_blank:
        return ""
    why = "it has no partition table, boot sector or file system: expected a disk image"
    return f"{why}. If it is one, write {{file: {json.dumps(request.file, ensure_ascii=False)}, format: raw}}"
