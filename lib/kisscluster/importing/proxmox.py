"""Read a Proxmox VE guest: /etc/pve/qemu-server/ID.conf, described in qm.conf(5)."""

import re
from collections.abc import Container
from urllib.parse import unquote

from kisscluster.base.config_text import short
from kisscluster.importing.draft import KNOWN_FORMATS, LAST_RANK, Card, Disk, Draft, Foreign, limit_devices, number
from kisscluster.importing.text import numbered_lines

Lines = list[tuple[int, str]]  # with their numbers
BUSES = ("ide", "scsi", "virtio", "sata")  # in the order in which Proxmox searches them
DISK = re.compile(rf"({'|'.join(BUSES)})\d+")
CARD = re.compile(r"net\d+")
PASSTHROUGH = re.compile(r"(hostpci|usb)\d+")  # a host device; a disk may be attached to it
DEVICE = re.compile(f"{DISK.pattern}|{CARD.pattern}|{PASSTHROUGH.pattern}")
LINE = re.compile(r"([a-z][\w.-]*)\s*:(.*)", re.I)
SECTION = re.compile(r"\[\s*+([\w:.-]++)\s*+\]?\s*+(?:#.*)?")
# A line that cannot be read refuses the file only if it seems to set one of these keys.
NEEDED = "arch|bios|boot|bootdisk|cores|delete|efidisk0|memory|ostype|smbios1|sockets|tpmstate0|vcpus|vmstate"
DAMAGED = re.compile(rf"""\W*+({NEEDED}|{DEVICE.pattern})(?![\w.*-])["']?(?:\s*+[=:].*|\s*+\S*)""", re.I)
# A file needs one of these keys, a disk or a card: `memory` and `name` also occur in other formats
TYPICAL_KEYS = {"boot", "ostype", "smbios1", "vga"}
CD = re.compile(r"none|cdrom|.*[:/-]cloudinit\b.*")
MAC = re.compile(r"([0-9a-fA-F]{2}:){5}[0-9a-fA-F]{2}")
UNITS = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}
# Keys that get no comment: they are internal to Proxmox, or every new guest has them
IGNORED_KEYS = frozenset("autostart boot bootdisk digest meta ostype parent rng0 scsihw shares".split())
# How every guest behaves here; any other value gets a comment
FIXED_VALUES = {"acpi": "1", "freeze": "0", "kvm": "1", "numa": "0", "onboot": "1",
                "protection": "0", "reboot": "1", "serial0": "socket", "tablet": "1", "template": "0"}  # fmt: skip
BOOLEAN_KEYS = {"localtime", *(key for key, value in FIXED_VALUES.items() if value in "01")}
BOOLEANS = {"on": "1", "yes": "1", "true": "1", "off": "0", "no": "0", "false": "0"}
IGNORED_DISK_OPTIONS = "aio backup cache discard file format iothread media replicate size ssd volume".split()
# With these options a card is not a plain member of its bridge
BRIDGE_OPTIONS = ("tag", "trunks", "link_down")


def read_proxmox(text: str, bridges: list[str]) -> Draft:
    """Raises Foreign unless the text describes a guest that can run here."""
    out = Draft("Proxmox", bridges)
    current, sections = _sections(text)
    config = _pairs(current, out)
    _check(config, bool(out.warnings))
    for _, line in current:
        if line.startswith("#") and not line.startswith("#qmdump#"):  # those lines list a backup's disks
            out.note("", unquote(line.lstrip("# ")))
    for line in unquote(config.pop("description", "")).splitlines():  # as `qm config` prints it
        out.note("", line)
    snapshots = []
    for name, lines in sections.items():
        if name.upper() == "PENDING":
            _apply_pending(config, _pairs(lines, out), out)
        elif not name.startswith("special:"):
            snapshots.append(name)
    if snapshots:
        out.unsupported.append(f"the snapshots: {', '.join(snapshots)}")
    limit_devices(sum(1 for key in config if DEVICE.fullmatch(key)))
    _guest(config, out)
    return out


def _sections(text: str) -> tuple[Lines, dict[str, Lines]]:
    """The lines of the current configuration, and those of each section after it."""
    current: Lines = []
    sections: dict[str, Lines] = {}
    lines = current
    for position, line in numbered_lines(text):
        if found := SECTION.fullmatch(line):
            lines = sections.setdefault(found[1], [])
        else:
            lines.append((position, line))
    return current, sections


def _check(config: dict[str, str], skipped: bool) -> None:
    """`skipped`: some lines cannot be read. One typical key does not then prove the format."""
    if "rootfs" in config:
        raise Foreign("this is a container: expected a virtual machine")
    if (arch := config.pop("arch", "x86_64")) != "x86_64":
        raise Foreign(f"this is a guest for {arch}: expected x86_64")
    needed = 2 if skipped else 1
    if not any(map(DEVICE.fullmatch, config)) and len(TYPICAL_KEYS & set(config)) < needed:
        raise Foreign(f"unknown format: expected {KNOWN_FORMATS}")
    if skipped and "snaptime" in config:
        raise Foreign("a snapshot's settings have no heading: expected a line such as [before] above them")
    if "vmstate" in config:
        raise Foreign("the guest is hibernated, so its disks are incomplete: start it and shut it down")


def _pairs(lines: Lines, out: Draft) -> dict[str, str]:
    """Like Proxmox, skip a line that cannot be read."""
    config: dict[str, str] = {}
    skipped = []
    for position, line in lines:
        if line.startswith("#"):
            continue
        if found := LINE.fullmatch(line):
            key, value = found[1].lower(), found[2].strip()
            if key != found[1] and key in config:  # Proxmox reads only the key in lower case
                skipped.append(position)
                continue
            out.assign(config, key, value)
        elif found := DAMAGED.fullmatch(line):
            raise Foreign(f"line {position}: expected `{found[1].lower()}: VALUE`, or else {KNOWN_FORMATS}")
        else:
            skipped.append(position)
    out.skips(skipped)
    return {key: BOOLEANS.get(value.lower(), value) if key in BOOLEAN_KEYS else value for key, value in config.items()}


def _apply_pending(config: dict[str, str], pending: dict[str, str], out: Draft) -> None:
    """Pending changes apply at the guest's next start, which is its first start here."""
    deleted = [key.lstrip("!") for key in re.split(r"[,;\s]+", pending.pop("delete", "")) if key]
    for key in deleted:
        config.pop(key, None)
    config.update(pending)
    out.note("", f"includes pending changes: {', '.join([*deleted, *pending])}")


def _guest(config: dict[str, str], out: Draft) -> None:
    out.name = config.pop("name", "")
    config.setdefault("onboot", "0")  # Proxmox's default
    _size(config, out)
    bios = config.pop("bios", "seabios")
    if bios.lower() == "ovmf":
        out.uefi(False, "")  # efidisk0, if present, overrides this
    elif "efidisk0" in config:
        out.unsupported.append(f"efidisk0: {config.pop('efidisk0')}")
    if bios.lower() not in ("ovmf", "seabios"):
        out.values["firmware"] = bios
    _boot(config, out)
    _vga(_options(config.pop("vga", "")), out)
    is_windows = config.get("ostype", "").startswith("w")
    if config.pop("localtime", "1" if is_windows else "0") == "1":
        out.values["clock"] = "localtime"
    for key in sorted(config, key=_sort_key):
        _setting(key, config[key], out)


def _size(config: dict[str, str], out: Draft) -> None:
    """With `balloon`, a guest has between that and `memory`; with `shares: 0`, always `balloon`."""
    memory = _number(config, "memory", 512)
    fixed, least = config.get("shares") == "0", memory
    if fixed or number(config.get("balloon", "")) is not None:
        least = _number(config, "balloon", 0) or memory
    out.memory(min(least, memory) if fixed else memory)
    if least < memory:
        out.note("memory", f"was {least} to {memory} MiB; ballooning is not supported")
    maximum = _number(config, "cores", 1) * _number(config, "sockets", _number(config, "smp", 1))
    out.processors(maximum, _number(config, "vcpus", 0) or maximum)


def _number(config: dict[str, str], key: str, default: int) -> int:
    value = config.pop(key, str(default))
    found = number(value.removeprefix("current="))
    if found is None:
        raise Foreign(f"{key}: {value}: expected a number")
    return found


def _boot_order(config: dict[str, str], disks: list[str]) -> list[str]:
    """The boot devices in order. In the legacy syntax, c is the disk named by `bootdisk` and n is the network."""
    boot = _options(config.get("boot", ""))
    names = {"c": config.get("bootdisk") or "".join(disks[:1]), "n": "net0"}
    letters = boot.get("legacy") or boot.get("") or "cdn"
    order = boot["order"].split(";") if "order" in boot else [names.get(letter, "") for letter in letters]
    bootable = {*disks, *(key for key in config if CARD.fullmatch(key) or PASSTHROUGH.fullmatch(key))}
    return [key for key in dict.fromkeys(order) if key in bootable]


def _boot(config: dict[str, str], out: Draft) -> None:
    """Read what the guest needs to boot: its disks, their order, the controller and the machine type."""
    disks = [key for key in sorted(config, key=_sort_key) if DISK.fullmatch(key) and not _is_cd(config[key])]
    order = _boot_order(config, disks)
    if order and CARD.fullmatch(order[0]):
        out.boots_from_network()
    for key in filter(PASSTHROUGH.fullmatch, order):
        out.disks.append(Disk(f"{key}:{config.pop(key)}", rank=order.index(key)))
    for key in disks:
        _disk(key, config.pop(key), order.index(key) if key in order else LAST_RANK, out)
    out.controllers.append(config.get("scsihw", "lsi"))
    machine = _options(config.get("machine", "pc"))
    out.lacks_machine(machine.get("type") or machine.get("", "pc"))


def _sort_key(key: str) -> tuple[int, str, int]:
    name = key.rstrip("0123456789")
    return BUSES.index(name) if name in BUSES else len(BUSES), name, number(key[len(name) :]) or 0


def _options(value: str) -> dict[str, str]:
    """Parse `a,b=c`, in any order. The option without a name gets the key ''."""
    pairs = [re.fullmatch(r"(?:([\w-]+)=)?(.*)", word) for word in value.split(",")]
    return {pair[1] or "": pair[2] for pair in pairs if pair}


def _volume(options: dict[str, str]) -> str:
    return options.get("file") or options.get("volume") or options.get("", "")


def _is_cd(value: str) -> bool:
    options = _options(value)
    return options.get("media") == "cdrom" or bool(CD.fullmatch(_volume(options)))


def _setting(key: str, value: str, out: Draft) -> None:
    options = _options(value)
    if DISK.fullmatch(key) or key == "cdrom":
        if (volume := _volume(options)) != "none":
            out.lacks_cd(volume)
    elif CARD.fullmatch(key):
        _card(key, options, out)
    elif key.startswith("hostpci"):
        out.lacks_pci_card(f"{key}: {value}")
    elif key in READERS:
        READERS[key](options, out)
    elif key == "machine":  # _boot() has read the type
        out.unsupported += _unknown_options(key, options, ("", "type"))
    elif key == "kvm" and value == "0":
        out.lacks_kvm()
    elif key == "onboot" and value == "0":
        out.unsupported.append("onboot: 0: here the guest starts automatically; kc-vm-stop keeps it stopped")
    elif key == "args":
        out.lacks_arguments(value)
    elif key == "cipassword":  # the definitions are kept by git
        out.unsupported.append("a password for cloud-init")
    elif key not in IGNORED_KEYS and value != FIXED_VALUES.get(key):
        out.unsupported.append(f"{key}: {value}")


def _unknown_options(key: str, options: dict[str, str], known: Container[str] = ()) -> list[str]:
    """One comment for each option that is not in `known`."""
    rest = [(name, text) for name, text in options.items() if name not in known]
    return [f"{short(key)}: {name}={text}" if name else f"{short(key)}: {text}" for name, text in rest]


def _smbios(options: dict[str, str], out: Draft) -> None:
    if "uuid" in options:
        out.identity(options.pop("uuid"))
    out.unsupported += _unknown_options("smbios1", options)


def _vga(options: dict[str, str], out: Draft) -> None:
    model = options.get("type", options.get("", ""))
    if model != "none" and not model.startswith("serial"):
        out.values["vnc"] = "socket"
        out.lacks_video(model)


def _efi_disk(options: dict[str, str], out: Draft) -> None:
    """Without `efitype` the variables have the 2 MB format, in which Proxmox enrolls no keys."""
    out.uefi(options.get("efitype") == "4m" and options.get("pre-enrolled-keys") == "1", _volume(options))


def _tpm(options: dict[str, str], out: Draft) -> None:
    """Without `version` it is a TPM 1.2."""
    if options.get("version") == "v2.0":
        out.tpm(_volume(options))
    else:
        out.lacks_tpm(f"a TPM 1.2, {_volume(options)}")


def _processor(options: dict[str, str], out: Draft) -> None:
    model = options.pop("cputype", options.pop("", ""))
    if level := re.match(r"x86-64-v[234]", model):
        out.values["cpu"] = level[0]
    elif model not in ("host", "max", ""):
        out.unsupported.append(f"cpu: {model}")
    out.unsupported += _unknown_options("cpu", options)


def _watchdog(options: dict[str, str], out: Draft) -> None:
    model, action = options.get("model", options.get("", "i6300esb")), options.get("action", "reset")
    if model == "i6300esb":
        out.values["watchdog"] = "yes"
    if (model, action) != ("i6300esb", "reset"):
        out.unsupported += _unknown_options("watchdog", options)


def _startup(options: dict[str, str], out: Draft) -> None:
    for name, ours, least in (("order", "order", 0), ("", "order", 0), ("down", "stop_timeout", 1)):
        found = number(options.get(name, ""))
        if found is not None and found >= least:
            out.values[ours] = found
            del options[name]
    out.unsupported += _unknown_options("startup", options)


def _agent(options: dict[str, str], out: Draft) -> None:
    """`enabled` needs no setting: every new guest has an agent channel."""
    freeze = options.pop("freeze-fs-on-backup", "1").lower()
    if BOOLEANS.get(freeze, freeze) == "0":
        out.values["freeze"] = "no"
    out.unsupported += _unknown_options("agent", options, ("", "enabled", "fstrim_cloned_disks"))


READERS = {"agent": _agent, "cpu": _processor, "efidisk0": _efi_disk, "smbios1": _smbios,
           "startup": _startup, "tpmstate0": _tpm, "watchdog": _watchdog}  # fmt: skip


def _card(key: str, options: dict[str, str], out: Draft) -> None:
    """`virtio=MAC`, or `model=virtio,macaddr=MAC`, or `virtio` without one."""
    named = next((name for name, text in options.items() if MAC.fullmatch(text)), "")
    mac = options.pop(named) if named else ""
    model = options.pop("model", options.pop("", named))
    extras = [f"{name}={options.pop(name)}" for name in BRIDGE_OPTIONS if options.get(name, "0") != "0"]
    bridge = ",".join([options.pop("bridge", "no bridge"), *extras])
    out.cards.append(Card(bridge, mac.lower(), model))
    options.pop("queues", None)
    if options.pop("firewall", "0") != "0":
        out.unsupported.append(f"{key}: the Proxmox firewall rules")
    out.unsupported += _unknown_options(key, options)


def _disk(key: str, value: str, rank: int, out: Draft) -> None:
    """A volume's name ends in its format. A path without `format=` is raw."""
    options = _options(value)
    out.unsupported += _unknown_options(key, options, {"", *IGNORED_DISK_OPTIONS})
    if "serial" in options or "wwn" in options:
        out.loses_serial_numbers()
    if BOOLEANS.get(options.get("backup", ""), options.get("backup")) == "0":
        out.unsupported.append(f"{key}: backup=0: to leave it out here, set backup_skip")
    found = re.fullmatch(r"([0-9]{1,15}(?:\.[0-9]+)?)([KMGT]?)", options.get("size", ""))
    size = int(float(found[1]) * UNITS[found[2]]) if found else 0  # Proxmox writes size=0 for an unknown one
    out.disks.append(Disk(_volume(options), size or None, re.sub(r"\d", "", key), rank, options.get("format", "raw")))
