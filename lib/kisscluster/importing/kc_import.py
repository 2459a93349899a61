"""kc-import: turn a guest of libvirt, Proxmox, VMware or VirtualBox into a definition for kc-configure."""

import argparse
import json
import os
import shlex
from collections.abc import Callable
from contextlib import suppress

from kisscluster.base.cli import Call, Command
from kisscluster.base.exits import Exit, Failure
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import load_config
from kisscluster.importing import chain, export, libvirt, ova, ovf, proxmox, vmx
from kisscluster.importing.draft import KNOWN_FORMATS, MAX_FILE_SIZE, Disk, Draft, Foreign
from kisscluster.importing.safe_xml import parse_xml
from kisscluster.importing.text import decode, local_name

Log = Callable[[str], object]
OTHER_FILES = {  # by their first bytes
    (b"KDMV", b"# Disk DescriptorFile", b"vhdxfile", b"QFI\xfb"): "a disk image, which belongs into the key `import`",
    (b"\x1f\x8b", b"\xfd7zXZ", b"\x28\xb5\x2f\xfd", b"PK\x03\x04"): "a compressed file, which must be unpacked first",
}


def arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("file", metavar="FILE", help=f"{KNOWN_FORMATS}; - for stdin")


def read_head(file: str) -> bytes:
    """One byte more than a guest's file may have."""
    try:
        with open(0 if file == "-" else file, "rb", closefd=file != "-") as stream:
            return stream.read(MAX_FILE_SIZE + 1)
    except OSError as error:
        raise Foreign(f"{error.strerror}: expected {KNOWN_FORMATS}") from None


def read_guest(file: str, bridges: list[str], log: Log) -> Draft:
    """Raises Foreign. `log` announces work that takes long."""
    head = read_head(file)
    folder = os.path.dirname(os.path.abspath(file)) if file != "-" and os.path.isfile(file) else ""
    if ova.is_archive(head):
        if not folder:
            raise Foreign("an .ova cannot be read from a pipe: expected the name of its file")
        return read_archive(os.path.abspath(file), folder, bridges, log)
    for starts, what in OTHER_FILES.items():
        if head.startswith(starts):
            raise Foreign(f"this is {what}: expected {KNOWN_FORMATS}")
    if len(head) > MAX_FILE_SIZE:
        raise Foreign(f"more than {MAX_FILE_SIZE >> 20} MiB: expected {KNOWN_FORMATS}")
    found = parse(decode(head), folder, bridges)
    if folder and found.exported:
        export.compare(export.in_folder(file, found.exported), found, log)
    return found


def read_archive(file: str, folder: str, bridges: list[str], log: Log) -> Draft:
    inner, content, files = ova.read_ova(file)
    package = ovf.Package(os.path.join(folder, inner), files.sizes, complete=True)
    out = ovf.read_ovf(parse_xml(decode(content).lstrip()), package, bridges)
    export.compare(files, out, log)
    for name in dict.fromkeys(one.name for one in out.exported if one.name in files.sizes):
        path = os.path.join(package.folder, name)
        if os.path.isfile(path) and os.path.getsize(path) != files.sizes[name]:
            out.warn("import", f"{path} differs from the file in the archive: unpack it again")
    out.notes.setdefault("import", []).insert(0, f"unpack the disks: {shlex.join(['tar', '-xf', file, '-C', folder])}")
    return out


def parse(text: str, folder: str, bridges: list[str]) -> Draft:
    if not text.strip():  # the command before the pipe has failed
        raise Foreign(f"the file is empty: expected {KNOWN_FORMATS}")
    if text.lstrip().startswith("<"):
        return read_xml(text.lstrip(), folder, bridges)
    if vmx.TYPICAL.search(text.replace("\r", "\n")):
        return vmx.read_vmx(text, folder, bridges)
    return proxmox.read_proxmox(text, bridges)


def read_xml(text: str, folder: str, bridges: list[str]) -> Draft:
    root = parse_xml(text)
    if local_name(root.tag) != "Envelope":
        return libvirt.read_libvirt(root, bridges, converted=libvirt.CONVERTED in text)
    names = os.listdir(folder) if os.access(folder, os.R_OK) else []
    return ovf.read_ovf(root, ovf.Package(folder, names), bridges)


def look_at_images(out: Draft, call: Call) -> None:
    """For the images on this machine: name the files that they lack, and take their sizes."""
    here = {index: disk for index, disk in enumerate(out.disks) if not disk.empty and os.path.isfile(disk.source)}
    images = dict.fromkeys((os.path.realpath(disk.source), disk.format) for disk in here.values())
    for gap in dict.fromkeys(gap for image in images for gap in chain.gaps(*image)):  # disks may share a base
        out.warn("import", gap)
    for index, disk in here.items():
        if disk.size is None:
            out.disks[index] = disk._replace(size=virtual_size(disk, call))


def virtual_size(disk: Disk, call: Call) -> int | None:
    with suppress(ValueError, KeyError):
        known = ["-f", disk.format] if disk.format else []
        info = call.runner.query("qemu-img", "info", "--output=json", "--force-share", *known, disk.source)
        return int(json.loads(info.stdout)["virtual-size"])
    return None


def work(call: Call) -> int:
    call.progress("reading the guest and its images")
    file, home = call.options.file, ""
    with suppress(Failure):  # kc-import also runs on machines that are not nodes
        home = load_config(call.config_file, call.state).me.name
    try:
        found = read_guest(file, kernel.bridges(), call.log)
    except Foreign as error:
        raise Failure(Exit.CONFIG, f"{file}: {error}") from None
    if home:
        found.values["node"] = home
    else:
        found.note("", "add `node:` with the name of the home node")
    look_at_images(found, call)
    for warning in found.warnings:
        call.warn(f"{file}: {warning}")
    name, text = found.name, found.text()
    if call.options.json:
        call.result = {"name": name, "definition": text}
    elif not call.options.quiet:
        print(text.rstrip("\n"))
    return Exit.OK


PURPOSE = "Turn a guest of libvirt, Proxmox, VMware or VirtualBox into a definition."
main = Command("kc-import", PURPOSE, work, arguments)
