"""Recognizes what is no disk image, and divides the copy of an image into pieces."""

from __future__ import annotations

import glob
import json
import os
import re
import shutil
from collections.abc import Mapping
from shlex import quote
from subprocess import DEVNULL, PIPE, Popen
from typing import Any

HEAD = 512  # bytes by which a file is recognized
# qemu-img takes all these for raw disks. The key is the program that unpacks the file.
PACKED = {"gzip": rb"\x1f\x8b\x08", "xz": rb"\xfd7zXZ\x00", "zstd": rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18",
          "bzip2": rb"BZh[1-9]1AY&SY", "lzop": rb"\x89LZO\x00"}
ARCHIVES = {"tar": rb"(?s).{257}ustar(  )?\x00", "zip": rb"PK\x03\x04", "7z": rb"7z\xbc\xaf\x27\x1c"}
UNPACK = {"tar": "tar -xf {file} -C {folder}", "zip": "unzip {file} -d {folder}", "7z": "7z x {file} -o{folder}"}
ENDINGS = {".gz": "", ".xz": "", ".zst": "", ".bz2": "", ".lzo": "", ".tgz": ".tar"}
VMA = b"VMA\x00"
DELTAS = (b"COWD", b"\xbe\xba\xfe\xca\x00\x00\x00\x00")  # the data files of ESXi's snapshots
BLKID = "/sbin/blkid"
MIB, GIB = 1 << 20, 1 << 30
MAX_PIECES = 100  # of one image; each costs a call of Ansible
GIGABIT = 110 * MIB  # bytes a second


def packer(head: bytes) -> str:
    """The program that has compressed a file with these first bytes; empty if none has."""
    return next((program for program, magic in PACKED.items() if re.match(magic, head)), "")


def no_image(file: str, head: bytes, inside: bytes) -> str:
    """Why a file is no image, and what makes one of it. head: its first bytes; inside: the same after unpacking."""
    program, (stem, ending) = packer(head), os.path.splitext(file)
    if VMA in (head[:4], inside[:4]) or (program and not inside and stem.endswith(".vma")):
        read = f"{program} -dc" if program else "cat"
        command = f"{read} < {quote(os.path.basename(file))} | vma extract - images"
        return f"it is a backup of Proxmox: expected an image. This makes one of each disk, on Proxmox: {command}"
    if program:
        out = stem + ENDINGS[ending] if ending in ENDINGS else f"{file}.unpacked"
        command = f"{program} -dc < {quote(file)} > {quote(out)}"
        return f"it is compressed: expected an image. Unpack it, and name the result: {command}"
    for kind, magic in ARCHIVES.items():
        if re.match(magic, head):
            command = UNPACK[kind].format(file=quote(file), folder=quote(os.path.dirname(file)))
            return f"it is a {kind} archive: expected an image. Unpack it, and name the disks in it: {command}"
    if head.startswith(DELTAS):
        return "it holds only the changes since a snapshot: expected the small .vmdk file that the .vmx file names"
    return ""


def flat_extents(image: Mapping[str, Any]) -> dict[str, int]:
    """The data files of a .vmdk that are not sparse, with their sizes. image: the output of qemu-img info."""
    extents = image.get("format-specific", {}).get("data", {}).get("extents", [])
    return {one["filename"]: one["virtual-size"] for one in extents if one.get("format") in ("FLAT", "VMFS")}


def info(module: Any, copy: dict[str, Any], *more: str) -> tuple[Any, str]:
    """What qemu-img reports on a file, or None and its error."""
    form = ["-f", copy["format"]] if copy["format"] else []
    status, output, why = module.run_command(["qemu-img", "info", *form, *more, "--output=json", copy["file"]])
    return (None, " ".join(why.split())) if status else (json.loads(output), "")


def head_of(file: str, size: int = HEAD) -> bytes:
    """A file's first bytes. qemu-img reports why it cannot be read."""
    try:
        with open(os.open(file, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as stream:
            return stream.read(size) or b""
    except OSError:
        return b""


def packed(copy: dict[str, Any]) -> str:
    """Why a file must be unpacked first. A .raw file or a device with `format: raw` is its guest's own."""
    file, inside = copy["file"], b""
    if copy.get("named") and copy["format"] == "raw" and (file.endswith(".raw") or not os.path.isfile(file)):
        return ""
    if (program := packer(head := head_of(file))) and shutil.which(program):
        with open(file, "rb") as source, Popen([program, "-dc"], stdin=source, stdout=PIPE, stderr=DEVNULL) as child:
            inside = child.stdout.read(len(VMA)) if child.stdout else b""
            child.kill()
    return no_image(file, head, inside)


def incomplete(module: Any, copy: dict[str, Any], image: dict[str, Any]) -> str:
    """Why an image does not hold all the data of its guest."""
    chain, why = info(module, copy, "--backing-chain") if "full-backing-filename" in image else ([image], "")
    if why:
        return f"expected all its backing files or snapshots beside it: {why}"
    for file, size in (extent for one in chain for extent in flat_extents(one).items()):
        if os.path.isfile(file) and (found := os.path.getsize(file)) < size:  # qemu-img would add zeroes
            return f"{file} has {found} bytes: expected {size}: copy it again"
    disk = re.sub(r"(-\d{6})?(-flat)?\.vmdk$", "", copy["file"])
    own = os.fsencode(os.path.basename(copy["file"]).replace("-flat.vmdk", ".vmdk"))
    for file in sorted(glob.glob(f"{glob.escape(disk)}-{'[0-9]' * 6}.vmdk")):
        if re.search(rb'parentFileNameHint="(.*[/\\])?%s"' % re.escape(own), head_of(file, 16 << 10)):
            wanted = "the .vmdk file that the .vmx file names. If it names this one, move the snapshot away"
            return f"its snapshot {file} has newer data: expected {wanted}"
    return ""


def is_a_disk(module: Any, file: str) -> bool:
    """Does a raw image have a boot sector, a partition table or a file system? blkid exits with 8 if it has two."""
    return head_of(file)[510:] == b"\x55\xaa" or module.run_command([BLKID, "--probe", file])[0] in (0, 8)


def pieces(file: str, form: str, size: int, device: str, least: int = GIB) -> list[dict[str, Any]]:
    """The commands that copy an image of `size` bytes, each with the bytes that it copies."""
    # -t none bypasses the page cache; otherwise a write that fails later would go unnoticed
    convert = ["qemu-img", "convert", "-n", "-t", "none"]
    step = max(least, -(-size // (MAX_PIECES * MIB)) * MIB)
    if size <= step:
        return [{"argv": [*convert, "-f", form, "-O", "raw", file, device], "bytes": size}]
    out = []
    for offset in range(0, size, step):
        part = {"driver": "raw", "offset": offset, "size": min(step, size - offset)}
        ends = ({"driver": form, "file": {"filename": file}}, {"driver": "raw", "file": {"filename": device}})
        names = [f"json:{json.dumps({**part, 'file': end})}" for end in ends]
        out.append({"argv": [*convert, "-O", "raw", *names], "bytes": part["size"]})
    return out


def amount(size: int) -> str:
    return f"{size / GIB:.1f} GiB" if size >= GIB else f"{-(-size // MIB)} MiB"


def duration(seconds: float) -> str:
    if seconds > 5400:
        return f"{seconds / 3600:.1f} h"
    return f"{seconds / 60:.0f} min" if seconds > 90 else f"{max(seconds, 1):.0f} s"


def announcement(name: str, size: int) -> str:
    return f"{name}: {amount(size)} to copy: about {duration(size / GIGABIT)} at {GIGABIT // MIB} MiB/s (1 Gbit/s)"
