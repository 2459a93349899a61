"""The definition of an imported guest. Settings without an equivalent become comments.

A value that only the administrator can decide keeps its old name, which kc-configure refuses.
"""

import re
from typing import NamedTuple

from configobj.validate import ValidateError

from kisscluster.base.config_parser import VALIDATOR
from kisscluster.base.definition_text import COPY_RATE, MIB, amount, size_text, yaml_value
from kisscluster.base.state import is_uuid
from kisscluster.importing.text import some

PAGE = "/usr/share/doc/kisscluster/import.md"
KNOWN_FORMATS = "libvirt XML from `virsh dumpxml`, a Proxmox qemu-server/ID.conf, VMware's .vmx, an .ovf or an .ova"
MAX_FILE_SIZE = 1 << 20  # bytes; Proxmox keeps no larger file
# Many devices can refer to one value, so these two limits bound the output
MAX_DEVICES, MAX_VALUE = 500, 4096
# VMware's controllers that do not exist here. They become SATA, for which most guests have a driver.
REPLACED = dict.fromkeys(("buslogic", "lsilogic", "lsisas1068", "nvme"), "ide")
BUSES = {"virtio": "virtio", "scsi": "scsi", "sata": "ide", "ide": "ide", "pvscsi": "pvscsi", **REPLACED}
# The value of `nic` by the start of a card's model. Systems of the age of VMware's oldest cards can drive an rtl8139.
NICS = {"virtio": "virtio", "e1000": "e1000e", "vmxnet3": "vmxnet3"}
NICS |= dict.fromkeys(("rtl8139", "vlance", "pcnet32", "vmxnet"), "rtl8139")
MEMORY, CPUS = (16, 1 << 24), (1, 1024)  # the limits of kisscluster-vm(5); memory in MiB
LAST_RANK = 1 << 30  # the rank of a disk that is not in the boot order
MAX_IDE_DISKS = 6
KEY_ORDER = "node memory cpus bridge mac nic slot disk disks import nvram tpm_state".split()
CLOUD_INIT_CD = re.compile(r"cloud-?init|cidata|config-?drive|seed", re.I)
BITLOCKER = "with BitLocker, have the recovery key at hand, or suspend BitLocker on the old host"


class Foreign(ValueError):
    """The file does not describe a guest that can run here."""


class Disk(NamedTuple):
    source: str  # a path on the old host, or another description such as a volume name
    size: int | None = None  # bytes
    bus: str = ""
    rank: int = LAST_RANK  # the guest boots from the disk with the lowest rank
    format: str = ""  # the image format, if the file names it
    empty: bool = False  # it has no image, and `source` is only its name


class Card(NamedTuple):
    bridge: str  # unless it is a plain bridge, this contains = or a space, so that kc-configure refuses it
    mac: str
    model: str
    slot: int | None = None  # VMware's pciSlotNumber


class Exported(NamedTuple):
    """A disk's file, as an OVF descriptor lists it."""

    name: str  # relative to the descriptor
    size: int | None  # bytes of the file
    split: bool  # into NAME.000000000 and so on


class Draft:
    """Collects settings while a file is read. text() is called last, when the disk sizes are known."""

    def __init__(self, origin: str, bridges: list[str], page: str = PAGE) -> None:
        self.name, self.origin, self.page = "", origin, page
        self.values: dict[str, object] = {}
        self.notes: dict[str, list[str]] = {}
        self.disks: list[Disk] = []
        self.cards: list[Card] = []
        self.controllers: list[str] = []  # SCSI controller models
        self.unsupported: list[str] = []  # settings without an equivalent
        self.files: dict[str, str] = {}  # the sources of `nvram` and `tpm_state`
        self.exported: list[Exported] = []
        self.warnings: list[str] = []  # notes that are also printed on stderr
        self.bridges = bridges  # of this machine

    def note(self, key: str, text: str) -> None:
        self.notes.setdefault(key, []).append(text)

    def warn(self, key: str, text: str) -> None:
        self.note(key, text)
        self.warnings.append(text)

    def skips(self, positions: list[int]) -> None:
        """Only the numbers of the lines are shown, because a line may hold a password."""
        if positions:
            self.warn("", f"skipped what cannot be read in the file: line {some(list(map(str, positions)))}")

    def assign(self, config: dict[str, str], key: str, value: str) -> None:
        """Add a line of the file to its settings."""
        if config.get(key, value) != value:
            self.note("", f"{key} has several values in the file: the last one counts")
        config[key] = value

    def memory(self, mib: int) -> None:
        self.values["memory"] = _within(mib, MEMORY, "MiB of memory")

    def processors(self, maximum: int, current: int) -> None:
        self.values["cpus"] = _within(current, CPUS, "processors")
        if current != maximum:
            self.note("cpus", f"hotplug of up to {maximum} processors is not supported")

    def identity(self, text: str) -> None:
        digits = text.replace("-", "").lower()
        uuid = "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:]))
        if is_uuid(uuid):
            self.values["identity"] = uuid
        else:
            self.unsupported.append(f"the invalid UUID {text}")

    def uefi(self, secure: bool, variables: str) -> None:
        """`variables`: their location on the old host, or "" if unknown."""
        self.values["firmware"] = "secureboot" if secure else "uefi"
        self.files["nvram"] = variables

    def tpm(self, state: str) -> None:
        """`state`: its location on the old host, or "" unless it is a single file."""
        self.values["tpm"] = "yes"
        self.files["tpm_state"] = state
        if not state:
            self.note("tpm", f"the guest gets a new TPM: {BITLOCKER}")

    def lacks_tpm(self, text: str) -> None:
        self.unsupported.append(f"{text}: {BITLOCKER}")

    def lacks_kvm(self) -> None:
        self.unsupported.append("an emulated processor without KVM: add `accel: tcg` if the guest needs that")

    def lacks_machine(self, kind: str) -> None:
        if "q35" not in kind:
            self.unsupported.append(
                f"the machine {kind}: the guest gets a Q35, so Windows may need to be activated again"
            )

    def lacks_video(self, model: str) -> None:
        if model not in ("", "vga", "std", "cirrus", "bochs", "none"):
            self.unsupported.append(f"the graphics card {model}: the guest gets a standard VGA")

    def lacks_pci_card(self, text: str) -> None:
        """A passed-through PCI card may have been the guest's only screen, so the guest gets a display."""
        self.unsupported.append(text)
        if "vnc" not in self.values:
            self.values["vnc"] = "socket"
            self.note("vnc", "added because the guest's screen may have been on a card of the old host")

    def lacks_cd(self, source: str) -> None:
        if CLOUD_INIT_CD.search(source):
            self.unsupported.append(f"the cloud-init CD {source}")
            self.note("", "without its CD, cloud-init may change the guest's address at the first boot;")
            self.note("", "before the last shutdown, run in the guest: touch /etc/cloud/cloud-init.disabled")
        else:
            self.unsupported.append(f"the CD {source}: insert it with kc-monitor VM insert FILE")

    def lacks_arguments(self, text: str) -> None:
        if text:  # libvirt's <commandline> may hold only environment variables
            self.unsupported.append(f"QEMU arguments, which you can put into `extra`: {text}")

    def loses_serial_numbers(self) -> None:
        self.note("disks", "the disks lose their serial numbers, and so their names in /dev/disk/by-id;")
        self.note("disks", f'if the guest uses those, prepare it: see "Disk serial numbers" in {PAGE}')

    def boots_from_network(self) -> None:
        self.unsupported.append("network boot: the guest will boot only from its disks")

    def text(self) -> str:
        """The YAML for vm/NAME.yml."""
        values = {**self.values, **self._network(), **self._storage()}
        lines = [f"# {_line(self.name) or 'a guest without a name'}, from {self.origin}", *self._pop_comments("")]
        for key in sorted(values, key=lambda key: KEY_ORDER.index(key) if key in KEY_ORDER else len(KEY_ORDER)):
            lines += [*self._pop_comments(key), f"{key}: {yaml_value(values[key])}"]
        lines += [line for key in list(self.notes) for line in self._pop_comments(key)]
        if self.unsupported:
            lines += ["# Not imported:", *(f"#   {_line(line)}" for line in dict.fromkeys(self.unsupported))]
        return "".join(f"{line}\n" for line in lines)

    def _pop_comments(self, key: str) -> list[str]:
        return [f"# {_line(note)}" for note in dict.fromkeys(self.notes.pop(key, []))]

    def _network(self) -> dict[str, object]:
        if not self.cards:
            self.note("bridge", "the guest had no virtual network card, but needs one: enter a bridge")
            return {"bridge": "none"}
        bridges = [card.bridge for card in self.cards]
        out: dict[str, object] = {"bridge": bridges if len(bridges) > 1 else bridges[0]}
        slots = [card.slot for card in self.cards]
        if not all(slots) or len(set(slots)) < len(slots):
            text = f"Linux names network cards by slot, such as enp1s0; to keep the names, see {self.page}"
            self.note("bridge", text)
        elif self.values.get("clock") != "localtime":  # Windows needs no slot, and offers to eject a card in one
            out["slot"] = slots
        for bridge in bridges:
            if bridge not in self.bridges:
                known = f" (this machine has {', '.join(self.bridges)})" if self.bridges else ""
                self.note("bridge", f"replace `{bridge}` with a bridge of both nodes{known}")
            if "trunks=" in bridge:
                self.note("bridge", "a trunk loses each VLAN that has its own bridge: give the guest a card there")
        macs = [card.mac for card in self.cards]
        try:
            out["mac"] = VALIDATOR.check("macs", macs)
        except ValidateError:
            old = ", ".join(mac or "none" for mac in macs)
            replaced = f"new addresses replace {old}: each card needs its own unicast MAC address"
            self.note("mac", replaced if any(macs) else "the file has no MAC address, so each card gets a new one")
        if kind := self._nic():
            out["nic"] = kind
        return out

    def _nic(self) -> str:
        """The model of the first card, or "" for the default."""
        first = _nic_family(self.cards[0].model) or "virtio"
        for card in self.cards:
            kind, was = _nic_family(card.model), f"{card.mac or 'a card'} was {card.model or 'passed through'}"
            if kind != first:
                self.note("nic", f"{was}: {'all cards of a guest use one model' if kind else 'not supported'}")
            elif kind not in ("virtio", card.model):
                self.note("nic", f"{was}: an old guest may lack the driver for {kind}")
        return first if first != "virtio" else ""

    def _storage(self) -> dict[str, object]:
        disks = sorted(self.disks, key=lambda disk: (disk.empty, disk.rank))  # `import` fills the first disks
        if not disks:
            self.note("disks", "the guest had no disk, but needs one: enter its size")
            return {"disks": [size_text(None)]}
        if disks[0] != self.disks[0] and not self.disks[0].empty:
            self.note("disks", f"{disks[0].source} comes first because it is the boot disk")
        out: dict[str, object] = {"disks": [size_text(disk.size) for disk in disks]}
        if kind := self._bus(disks):
            out["disk"] = kind
        for disk in disks:
            if disk.size is None:
                self.note("disks", f"enter the size of {disk.source}: the virtual size in `qemu-img info`")
            if disk.empty:
                self.note("disks", f"{disk.source} has no image: it starts empty, after the disks with images")
        if filled := [disk for disk in disks if not disk.empty]:
            out["import"] = [_image(disk) for disk in filled]
            self.note("import", f"copy these to the home node while the guest is shut down: see {self.page}")
            self.note("import", _amount(filled))
        out |= {key: _file(place) for key, place in self.files.items() if place}
        if not self.files.get("nvram", "-"):
            self.note("firmware", "without the old UEFI variables, the firmware finds only a boot loader in EFI/BOOT")
        return out

    def _bus(self, disks: list[Disk]) -> str:
        """The bus of the boot disk, because the guest is sure to have a driver for it."""
        first = next((disk.bus for disk in disks if disk.bus in BUSES), "")
        kind = BUSES.get(first, "")
        for disk in disks:
            if BUSES.get(disk.bus) != kind or not kind:
                why = "all disks of a guest use one bus" if disk.bus in BUSES else "not supported"
                self.note("disk", f"{disk.source} was on {disk.bus or 'another bus'}: {why}")
        if kind == "pvscsi" and "firmware" in self.values:
            kind = "ide"
            self.note("disk", "pvscsi becomes SATA, because Debian's UEFI firmware cannot boot from pvscsi;")
            self.note("disk", f"if the guest lacks the driver for SATA, see {self.page}")
        if first in REPLACED:
            self.note("disk", f"the controller {first} becomes SATA: if the guest does not boot, see {self.page}")
        if first == "ide":
            self.note("disk", "IDE becomes SATA: Windows 7 and older need the AHCI driver first")
        if kind == "ide" and len(disks) > MAX_IDE_DISKS:
            self.note("disk", f"`ide` has room for {MAX_IDE_DISKS} disks: the guest will not start with {len(disks)};")
            self.note("disk", f'give it virtio drivers and set `disk: scsi`: see "More than six disks" in {PAGE}')
        for model in self.controllers:
            if kind == "scsi" and not model.startswith("virtio"):
                text = "without a virtio-scsi driver the guest boots only with `disk: ide`"
                self.unsupported.append(f"the disk controller {model}: {text}")
        return kind


def _amount(disks: list[Disk]) -> str:
    """The guest is down while its disks are copied, so the administrator needs the amount beforehand."""
    size = sum(disk.size or 0 for disk in disks)
    if not size:
        return "the amount to copy is unknown: run kc-import again when the images are on this machine"
    more = ", plus the disks of unknown size" if any(disk.size is None for disk in disks) else ""
    minutes = -(-size // (60 * COPY_RATE))
    return f"kc-configure copies up to {amount(size)}{more}: {minutes} min at {COPY_RATE // MIB} MiB/s"


def _file(source: str) -> str:
    """Mark a device of the old host: here the same path is another device, perhaps this node's system disk."""
    return f"there:{source}" if source.startswith("/dev/") else source


def _image(disk: Disk) -> object:
    """An entry of `import`, with the format unless the file name ends in it."""
    source = _file(disk.source)
    needs_format = disk.format and source.startswith("/") and not source.endswith(f".{disk.format}")
    return {"file": source, "format": disk.format} if needs_format else source


def number(text: str) -> int | None:
    return int(text) if re.fullmatch(r"[0-9]{1,18}", text) else None


def limit_devices(devices: int) -> None:
    if devices > MAX_DEVICES:
        raise Foreign(f"the guest has {devices} devices: expected at most {MAX_DEVICES}")


def _within(value: int, limits: tuple[int, int], what: str) -> int:
    if not limits[0] <= value <= limits[1]:
        raise Foreign(f"the guest has {value} {what}: expected {limits[0]} to {limits[1]}")
    return value


def _nic_family(model: str) -> str:
    """The value of `nic` for a card; libvirt and Proxmox have several models in some families."""
    return next((kind for family, kind in NICS.items() if model.startswith(family)), "")


def _line(text: str) -> str:
    """The text as one line of a comment; YAML allows only printable characters. Blanks in a file's name remain."""
    pieces = "".join(char if char.isprintable() else "\n" for char in text).split("\n")
    return " ".join(filter(None, map(str.strip, pieces)))
