"""Read an OVF descriptor (DMTF DSP0243) of VMware or VirtualBox. Namespaces vary, and are ignored."""

import math
import os
import re
import shlex
from collections.abc import Collection
from typing import NamedTuple
from urllib.parse import unquote
from xml.etree.ElementTree import Element

from kisscluster.importing import virtualbox, vmware
from kisscluster.importing.draft import (
    LAST_RANK,
    MAX_VALUE,
    Card,
    Disk,
    Draft,
    Exported,
    Foreign,
    limit_devices,
    number,
)
from kisscluster.importing.text import local_name

Fields = dict[str, str]
ITEMS = ("Item", "StorageItem", "EthernetPortItem")
# Values of ResourceType
PROCESSOR, MEMORY, IDE, SCSI, CARD, OTHER_STORAGE = "3", "4", "5", "6", "10", "20"
DISKS, REMOVABLE = ("17", "31"), ("14", "15", "16")
IGNORED_TYPES = (IDE, SCSI, OTHER_STORAGE, "23", "24")  # controllers, USB, video
CONTROLLERS = {
    "virtualscsi": "pvscsi",
    "lsilogicsas": "lsisas1068",
    "vmware.nvme.controller": "nvme",
    "virtioscsi": "scsi",
}
UNITS = {"byte": 1, "kilobyte": 1 << 10, "megabyte": 1 << 20, "gigabyte": 1 << 30}
# Settings and sections that get no comment: they are internal to VMware, or every guest has them here
IGNORED = re.compile(
    r"(bootoptions|cpuallocation|memoryallocation|nvram|poweropinfo|simultaneous|svga|tools).*|.*slotnumber"
)
IGNORED_SECTIONS = frozenset(
    "AnnotationSection BootOrderSection Info Machine Name OperatingSystemSection ProductSection StorageSection "
    "VirtualHardwareSection".split()
)


class Package(NamedTuple):
    """The files that belong to a descriptor."""

    folder: str  # where they are, or will be after unpacking; "" if unknown
    names: Collection[str] = ()
    complete: bool = False  # `names` lists an archive, so no file can be added later


def read_ovf(envelope: Element, package: Package, bridges: list[str]) -> Draft:
    """Raises Foreign unless the descriptor has one guest that can run here."""
    guest, out = _guest(envelope), vmware.new_draft(bridges)
    sections = guest.findall("{*}VirtualHardwareSection")
    if not sections:
        raise Foreign("no <VirtualHardwareSection>: expected the complete .ovf file")
    if len(sections) > 1:
        out.note("", "the file describes several kinds of hardware: this is the first")
    out.name = _fields(guest).get("Name") or _fields(guest).get("id", "")
    for line in guest.findtext("{*}AnnotationSection/{*}Annotation", "").strip().splitlines():
        out.note("", line)
    items = _items(sections[0], _configuration(envelope, out))
    config = _config(sections[0])
    _size(items, out)
    boot = [_fields(section) for section in guest.findall("{*}BootOrderSection")]
    if boot and boot[0].get("type") == "net":
        out.boots_from_network()
    _disks(envelope, items, [one.get("instanceId", "") for one in boot if one.get("type") == "disk"], package, out)
    for item in items:
        _device(item, out)
    _system(guest, sections[0], config, out)
    rest = {key: value for key, value in config.items() if not IGNORED.fullmatch(key)}
    out.unsupported += [vmware.setting(*pair) for pair in rest.items() if pair[1].lower() not in ("", "false")]
    if guest.find("{*}ProductSection/{*}Property") is not None:
        out.unsupported.append("the properties of the appliance: if they set its address, set that in the guest")
    tags = [local_name(child.tag) for child in guest]
    out.unsupported += [f"the section {tag}" for tag in tags if tag not in IGNORED_SECTIONS]
    return out


def _fields(element: Element | None) -> Fields:
    """The attributes and the texts of the children."""
    if element is None:
        return {}
    pairs = [*element.attrib.items(), *((child.tag, child.text or "") for child in element)]
    return {local_name(name): text.strip()[:MAX_VALUE] for name, text in pairs}


def _config(element: Element) -> Fields:
    """VMware's own settings, with their keys in lower case."""
    found = [_fields(child) for child in element if local_name(child.tag) in ("Config", "ExtraConfig")]
    return {one.get("key", "").lower(): one.get("value", "") for one in found}


def _guest(envelope: Element) -> Element:
    guests = [element for element in envelope.iter() if local_name(element.tag) == "VirtualSystem"]
    if len(guests) != 1:
        raise Foreign(f"the file has {len(guests)} guests (<VirtualSystem>): expected one; export each guest by itself")
    return guests[0]


def _configuration(envelope: Element, out: Draft) -> str:
    """An appliance may offer several sizes. Return the default one."""
    offered = [_fields(one) for one in envelope.findall("{*}DeploymentOptionSection/{*}Configuration")]
    names = [one.get("id", "") for one in sorted(offered, key=lambda one: one.get("default") not in ("true", "1"))]
    if len(names) > 1:
        out.note("", f"this is the configuration {names[0]}; the file also offers {', '.join(names[1:])}")
    return names[0] if names else ""


def _items(hardware: Element, configuration: str) -> list[Fields]:
    """The devices. Items with the same InstanceID and type are one device, and the later values count."""
    found: dict[tuple[str, str], Fields] = {}
    for position, element in enumerate(child for child in hardware if local_name(child.tag) in ITEMS):
        item = _config(element) | _fields(element)
        chosen = not item.get("configuration") or configuration in item["configuration"].split()
        if chosen and item.get("bound", "normal") == "normal":
            found.setdefault((item.get("InstanceID", f"#{position}"), item.get("ResourceType", "")), {}).update(item)
    limit_devices(len(found))
    return list(found.values())


def _bytes(quantity: str, unit: str) -> int | None:
    """`unit` is like "byte * 2^20" or "MegaBytes"."""
    name, *rest = unit.lower().replace(" ", "").split("*")
    factors = [re.fullmatch(r"([0-9]{1,10})(?:\^([0-9]{1,2}))?", factor) for factor in rest]
    size, base = number(quantity), UNITS.get(name.removesuffix("s"))
    if not size or not base or len(factors) > 4 or not all(factors):
        return None
    total: int = size * base * math.prod(int(one[1]) ** int(one[2] or 1) for one in factors if one)
    return total if 0 < total < 1 << 63 else None


def _size(items: list[Fields], out: Draft) -> None:
    by_type = {item.get("ResourceType"): item for item in items}
    if MEMORY not in by_type:
        raise Foreign(f"no memory (an <Item> with ResourceType {MEMORY}): expected the complete .ovf file")
    quantity, unit = by_type[MEMORY].get("VirtualQuantity", ""), by_type[MEMORY].get("AllocationUnits", "byte * 2^20")
    size = _bytes(quantity, unit)
    if size is None:
        raise Foreign(
            f"the memory is {quantity or 'empty'}, unit {unit}: expected a number and a unit like byte * 2^20"
        )
    out.memory(size >> 20)
    processor = by_type.get(PROCESSOR, {})
    cpus = vmware.count("the processors' VirtualQuantity", processor.get("VirtualQuantity", "1"))
    out.processors(cpus, cpus)
    if processor.get("CoresPerSocket", "1") != "1":
        out.unsupported.append(f"CoresPerSocket={processor['CoresPerSocket']}")


def _system(guest: Element, hardware: Element, config: Fields, out: Draft) -> None:
    if (machine := guest.find("{*}Machine")) is not None:
        virtualbox.read_machine(machine, config.pop("firmware", "").lower() == "efi", out)
        return
    system = _fields(guest.find("{*}OperatingSystemSection"))
    version = re.search(r"vmx-([0-9]{1,3})", _fields(hardware.find("{*}System")).get("VirtualSystemType", ""))
    kind = system.get("osType") or system.get("Description", "")
    vmware.system(kind, config.pop("uuid", ""), int(version[1]) if version else None, config, out)
    secure = [config.pop(key, "").lower() for key in ("bootoptions.efisecurebootenabled", "uefi.secureboot.enabled")]
    vmware.firmware(config.pop("firmware", "bios"), "true" in secure, out)


def _bus(controller: Fields) -> str:
    kind, model = controller.get("ResourceType"), controller.get("ResourceSubType", "").lower()
    if kind == IDE:
        return "ide"
    if "ahci" in model:
        return "sata"
    return CONTROLLERS.get(model, model or "lsilogic")


def _disks(envelope: Element, items: list[Fields], order: list[str], package: Package, out: Draft) -> None:
    """Disks are listed by controller, in the order in which the file first uses each, and then by address."""
    files = {one.get("id"): one for one in map(_fields, envelope.findall("{*}References/{*}File"))}
    disks = {one.get("diskId"): one for one in map(_fields, envelope.findall("{*}DiskSection/{*}Disk"))}
    controllers = {item.get("InstanceID"): item for item in items if item.get("ResourceType") in IGNORED_TYPES}
    drives = [item for item in items if item.get("ResourceType") in DISKS]
    parents = [item.get("Parent") for item in drives]
    drives.sort(key=lambda item: (parents.index(item.get("Parent")), number(item.get("AddressOnParent", "")) or 0))
    for item in drives:
        name, resource = item.get("ElementName", "a disk"), item.get("HostResource", "")
        disk = {"capacity": item.get("VirtualQuantity", ""), "capacityAllocationUnits": item.get("AllocationUnits", "")}
        if "/file/" in resource:
            disk = {"fileRef": resource.rpartition("/")[2]}
        elif resource:
            disk = _referred(disks, resource.rpartition("/")[2], f"{name}: DiskSection")
        if "fileRef" in disk:
            name = _file(_referred(files, disk["fileRef"], f"{name}: References"), package, out)
        if "parentRef" in disk:
            raise Foreign(f"{name} holds only the changes to another disk: expected an export with complete disks")
        size = _bytes(disk.get("capacity", ""), disk.get("capacityAllocationUnits") or "byte")
        rank = order.index(item["InstanceID"]) if item.get("InstanceID") in order else LAST_RANK
        form = "vmdk" if "vmdk" in disk.get("format", "") else ""
        bus = _bus(controllers.get(item.get("Parent"), {}))
        out.disks.append(Disk(name, size, bus, rank, form, empty="fileRef" not in disk))
    vmware.check_boot_disk(bool(order), out)
    for item in items:
        file = files.get(item.get("HostResource", "").rpartition("/")[2])
        if file and item.get("ResourceType") in REMOVABLE:
            out.lacks_cd(file.get("href", ""))


def _referred(entries: dict[str | None, Fields], name: str, where: str) -> Fields:
    if name not in entries:
        raise Foreign(f"{where} has no entry {name}: expected the complete .ovf file")
    return entries[name]


def _file(file: Fields, package: Package, out: Draft) -> str:
    """The path of a disk's image. If the file is split or compressed, a comment has the command that makes it."""
    name, split = file.get("href", ""), "chunkSize" in file
    first = ".000000000" if split else ""
    if vmware.is_below(name):
        name = os.path.normpath(name if name + first in package.names else unquote(name))
    if package.complete and name + first not in package.names:
        raise Foreign(f"the archive lacks the disk {name + first}: copy or export it again")
    path, packed = vmware.image(name, package.folder, out), file.get("compression") == "gzip"
    if not vmware.is_below(name):
        return path
    out.exported.append(Exported(name, number(file.get("size", "")), split))
    whole = path
    if packed:
        whole = path.removesuffix(".gz") if path.endswith(".gz") else f"{path}.vmdk"
    is_there = package.complete or os.path.isfile(path + first) or os.path.isfile(whole)
    if package.folder and not is_there:
        out.note("import", f"{path}{first} is missing: copy it from the export")
    if split:
        read = f"cat {shlex.quote(path)}.?????????{' | zcat' if packed else ''}"
        out.note("import", f"make the image: {read} > {shlex.quote(whole)}")
    elif packed:
        out.note("import", f"make the image: zcat {shlex.quote(path)} > {shlex.quote(whole)}")
    return whole


def _device(item: Fields, out: Draft) -> None:
    kind, model = item.get("ResourceType", ""), item.get("ResourceSubType", "").lower()
    if kind == CARD:
        bridge = vmware.bridge(item.get("Connection", ""), item.get("AutomaticAllocation") not in ("false", "0"))
        slot = number(item.get("slotinfo.pcislotnumber", ""))
        out.cards.append(Card(bridge, vmware.mac(item.get("Address", "")), model or "e1000", slot))
    elif model == "vmware.vtpm":
        out.tpm("")
    elif kind not in (PROCESSOR, MEMORY, *DISKS, *REMOVABLE, *IGNORED_TYPES) and model != "vmware.vmci":
        out.unsupported.append(f"the device {item.get('ElementName', '')} {model or f'of type {kind}'}")
