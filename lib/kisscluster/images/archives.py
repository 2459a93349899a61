"""Recognize a file that is no image by its first bytes, and name the way to get one. Pure functions."""

import re
from posixpath import basename, dirname, splitext
from shlex import quote

from kisscluster.images.vmdk import COWD, SESPARSE

# The key is the program that unpacks the file.
PACKED = {
    "gzip": rb"\x1f\x8b\x08",
    "xz": rb"\xfd7zXZ\x00",
    "zstd": rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18",
    "bzip2": rb"BZh[1-9]1AY&SY",
    "lzop": rb"\x89LZO\x00",
}
ARCHIVES = {"tar": rb"(?s).{257}ustar(  )?\x00", "zip": rb"PK\x03\x04", "7z": rb"7z\xbc\xaf\x27\x1c"}
UNPACK = {"tar": "tar -xf {file} -C {folder}", "zip": "unzip {file} -d {folder}", "7z": "7z x {file} -o{folder}"}
ENDINGS = {".gz": "", ".xz": "", ".zst": "", ".bz2": "", ".lzo": "", ".tgz": ".tar"}
VMA = b"VMA\x00"
WEB_PAGE = rb"(?i)(\xef\xbb\xbf)?\s*<(!doctype|html|head|body|\?xml|!--)"


def packer(head: bytes) -> str:
    """The program that has compressed a file with these first bytes; empty if none has."""
    return next((program for program, magic in PACKED.items() if re.match(magic, head)), "")


def no_image(file: str, head: bytes, inside: bytes) -> str:
    """Why a file is no image, and what makes one of it. head: its first bytes; inside: the same after unpacking."""
    program, (stem, ending) = packer(head), splitext(file)
    if VMA in (head[:4], inside[:4]) or (program and not inside and stem.endswith(".vma")):
        read = f"{program} -dc" if program else "cat"
        command = f"{read} < {quote(basename(file))} | vma extract - images"
        return f"it is a backup of Proxmox: expected an image. This makes one of each disk, on Proxmox: {command}"
    if program:
        out = stem + ENDINGS[ending] if ending in ENDINGS else f"{file}.unpacked"
        command = f"{program} -dc < {quote(file)} > {quote(out)}"
        return f"it is compressed: expected an image. Unpack it, and name the result: {command}"
    for kind, magic in ARCHIVES.items():
        if re.match(magic, head):
            command = UNPACK[kind].format(file=quote(file), folder=quote(dirname(file)))
            return f"it is a {kind} archive: expected an image. Unpack it, and name the disks in it: {command}"
    if head.startswith((COWD, SESPARSE)):
        return "it holds only the changes since a snapshot: expected the small .vmdk file that the .vmx file names"
    if re.match(WEB_PAGE, head):
        return "it is a web page or an XML file: expected an image. If a download has failed, download it again"
    return ""
