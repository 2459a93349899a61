"""Read a VMware guest's .vmx file.

Each function removes the settings that it understands. Whatever remains at the end becomes a comment.
A line that cannot be read refuses the file only if the definition depends on it.
"""

import re
from urllib.parse import unquote

from kisscluster.importing import vmware
from kisscluster.importing.draft import LAST_RANK, MAX_VALUE, Card, Disk, Draft, Foreign, limit_devices, number
from kisscluster.importing.text import numbered_lines

Settings = dict[str, str]  # VMware ignores the case of keys, so they are in lower case
TYPICAL = re.compile(r"(?mi)^[ \t]*(\.encoding|config\.version|virtualhw\.version|memsize)[ \t]*=")
# Lines that were pasted from a guide may have typographic quotes.
QUOTED = r""""([^"]*)"|'([^']*)'|["\u201c-\u201e]([^"\u201c-\u201e]*)["\u201c-\u201e]"""
LINE = re.compile(rf"""([^\s="]+)\s*=\s*+(?:(?:{QUOTED})\s*|([^"#\u201c-\u201e]*+))(?:(?:#|//|;).*)?""")
# The key of a line that is a damaged setting, and not a sentence
DAMAGED = re.compile(r"""^\W*+([\w.:]*\w)(?:["':]*+\s*+=.*|:?\s*+(?:["'\u201c-\u201e].*)?|:?\s++\S+)$""")
APPENDED = re.compile(r'"\s*+([\w.:]++)\s*+=')  # `echo >>` has added a setting to an unfinished line
CUT_OFF = re.compile(r'[\w.:]+\s*=\s*"[^"]*')
BUSES = ("scsi", "sata", "nvme", "ide")  # in the order in which their disks are listed
DRIVE = re.compile(rf"({'|'.join(BUSES)})([0-9]{{1,3}}):([0-9]{{1,3}})")
CARD = re.compile(r"ethernet([0-9]{1,3})")
DEVICE = re.compile(f"{DRIVE.pattern}|{CARD.pattern}")
NEEDED = re.compile(
    r"acpi\.smbiosversion2\.7|bios\.hddorder|checkpoint\.vmstate|firmware|guestos|memsize|numvcpus|uuid\.bios"
    r"|uefi\.secureboot\.enabled|virtualhw\.version|vtpm\.present|scsi\d+\.virtualdev"
    rf"|{DRIVE.pattern}\.(present|devicetype|filename)"
    rf"|{CARD.pattern}\.(present|address|addresstype|generatedaddress|networkname|pcislotnumber|startconnected"
    r"|virtualdev)"
)
BOOLEANS = {"true": True, "yes": True, "1": True, "false": False, "no": False, "0": False}
NETWORK_KEYS = ("networkname", "dvs.portgroupid", "opaquenetwork.id", "vnet", "connectiontype")
# Settings that get no comment: they are internal to VMware, or every guest has them here
IGNORED = re.compile(
    r"(\.encoding|bios\.boot|buslogic|chipset|config\.|cpuid\.corespersocket\.cookie|disable_acc|ehci|evc|extendedconf"
    r"|floppy\d|ft|gui\.|guestinfo\.(appinfo|detailed|driver|vmtools|vmware)|guestos|(guest|host|user)cpuid|hpet"
    r"|isolation|log|memallow|memtrim|migrate|mks|monitor\.|numa\.auto|nvram|pcibridge|policy|powertype|replay|sched"
    r"|snapshot|softpoweroff|svga|tool|unity|usb(_xhci)?[.:](?!autoconnect)|uuid|vc\.|virtualhw|viv|vm\.|vmci|vmotion"
    r"|vmxstats|vtpm|remotedisplay\.max).*"
    r"|.*\.(allowguestconnectioncontrol|autodetect|clientdevice|ctkenabled|dvs\.\w+|generatedaddressoffset"
    r"|linkstatepropagation\.enable|pcislotnumber|redo|saswwid|shares|startconnected|subnqnuuid|uptcompatibility"
    r"|wakeonpcktrcv|writethrough)"
    rf"|({'|'.join(BUSES)})\d+\.(present|virtualdev)|ctkenabled"
)
DEFAULTS = frozenset(("", "false", "none", "persistent"))  # values that need no comment


def read_vmx(text: str, folder: str, bridges: list[str]) -> Draft:
    """`folder` holds the disks, and is "" if unknown. Raises Foreign unless the guest can run here."""
    out = vmware.new_draft(bridges)
    config = _settings(text, out)
    _check(config, out)
    out.name = config.pop("displayname", "")
    for line in config.pop("annotation", "").splitlines():
        out.note("", line)
    out.memory(vmware.count("memSize", config.pop("memsize")))
    cpus = vmware.count("numvcpus", config.pop("numvcpus", "1"))
    out.processors(cpus, cpus)
    version = number(config.get("virtualhw.version", ""))
    vmware.system(config.get("guestos", ""), config.get("uuid.bios", ""), version, config, out)
    firmware = config.pop("firmware", "bios")
    vmware.firmware(firmware, firmware.lower() == "efi" and _flag(config, "uefi.secureboot.enabled", False), out)
    if "vtpm.present" in config:
        out.tpm("")
    if config.get("bios.bootorder", "").lower().startswith("ethernet"):
        out.boots_from_network()
    devices = {key.partition(".")[0] for key in config}
    drives, cards = (list(filter(None, map(kind.fullmatch, devices))) for kind in (DRIVE, CARD))
    limit_devices(len(drives) + len(cards))
    order = config.pop("bios.hddorder", "").lower().replace(",", " ").split()
    for drive in sorted(drives, key=lambda found: (BUSES.index(found[1]), int(found[2]), int(found[3]))):
        _drive(drive, order.index(drive[0]) if drive[0] in order else LAST_RANK, config, folder, out)
    vmware.check_boot_disk(bool(order), out)
    for card in sorted(cards, key=lambda found: int(found[1])):
        _card(card[0], config, out)
    _rest(config, out)
    return out


def _settings(text: str, out: Draft) -> Settings:
    """The settings of the guest and of its present devices."""
    config: Settings = {}
    skipped, damaged = list[int](), dict[str, int]()
    for position, line in numbered_lines(text):
        if line.startswith(("#", "//", ";")):
            continue
        if found := LINE.fullmatch(line):
            key, value = found[1].lower().strip("'"), _unescape(next(filter(None, found.groups()[1:]), ""))
            out.assign(config, key, value)
        elif CUT_OFF.fullmatch(line) and text.endswith(line):
            raise Foreign(f"line {position}: the file ends in the middle of a value: copy it again")
        else:
            skipped.append(position)
            keys = DAMAGED.findall(line) + APPENDED.findall(line)
            damaged |= {key.lower(): position for key in keys}
    for key, position in damaged.items():
        if _is_needed(key, config):
            raise Foreign(f'line {position}: {key} cannot be read: expected {key} = "VALUE"')
    out.skips(skipped)
    return _present(config, out)


def _unescape(raw: str) -> str:
    """A value writes special bytes as | and two hexadecimal digits."""
    return unquote(re.sub(r"\|(?=[0-9a-fA-F]{2})", "%", raw.strip()[:MAX_VALUE].replace("%", "%25")))


def _is_needed(key: str, config: Settings) -> bool:
    device, _, name = key.partition(".")
    removed = name != "present" and _is_off(config.get(f"{device}.present", "")) and bool(DEVICE.fullmatch(device))
    cd = "cdrom" in config.get(f"{device}.devicetype", "").lower()
    return bool(NEEDED.fullmatch(key)) and not (removed or cd)


def _is_off(value: str) -> bool:
    return BOOLEANS.get(value.lower()) is False


def _flag(config: Settings, key: str, default: bool) -> bool:
    value = config.pop(key, str(default))
    if value.lower() not in BOOLEANS:
        raise Foreign(f"{key} is {value or 'empty'}: expected TRUE or FALSE")
    return BOOLEANS[value.lower()]


def _present(config: Settings, out: Draft) -> Settings:
    """Omit the devices that the guest does not have; VMware keeps the settings of removed ones.

    A drive or card needs `present`, unless the file is an excerpt in which none of them has such a line.
    """
    stated = {}
    for key, value in config.items():
        if key.endswith(".present"):
            present = _flag({key: value}, key, False) if _is_needed(key, config) else not _is_off(value)
            stated[key.removesuffix(".present")] = present
    excerpt = not any(map(DEVICE.fullmatch, stated))
    kept = {}
    for key, value in config.items():
        device, _, name = key.partition(".")
        if not excerpt and device not in stated and DEVICE.fullmatch(device):
            if name in ("filename", "virtualdev", "networkname"):
                out.unsupported.append(f'{device} ({value}): VMware ignores it without {device}.present = "TRUE"')
        elif stated.get(device, True):
            kept[key] = value
    return kept


def _check(config: Settings, out: Draft) -> None:
    encrypted = any(key.startswith("encryption.") for key in config)
    if "memsize" not in config:
        why = "the file is encrypted: decrypt the guest in VMware" if encrypted else "expected the complete .vmx file"
        raise Foreign(f"no memSize: {why}")
    if config.get("checkpoint.vmstate"):
        raise Foreign("the guest is suspended, so its disks are incomplete: start it and shut it down")
    if encrypted:
        out.note("import", "the guest uses VMware's encryption: an encrypted disk must be decrypted there first")
    if _is_off(config.pop("cleanshutdown", "")):
        out.note("", "the guest was running or had crashed when this file was copied: shut it down, and copy again")


def _drive(drive: re.Match[str], rank: int, config: Settings, folder: str, out: Draft) -> None:
    device, bus = drive[0], drive[1]
    config.pop(f"{device}.present", None)
    kind, name = config.pop(f"{device}.devicetype", "disk").lower(), config.pop(f"{device}.filename", "")
    if "cdrom" in kind or name.lower().endswith(".iso"):
        if name.lower().endswith(".iso") and not _is_off(config.get(f"{device}.startconnected", "")):
            out.lacks_cd(name)
    elif "disk" not in kind and "rdm" not in kind:
        out.unsupported.append(f"{device}: the device {name} of the old host ({kind})")
    elif not name:
        raise Foreign(f"{device} has no fileName: expected the name of a .vmdk file")
    else:
        if bus == "scsi":
            bus = config.get(f"scsi{drive[2]}.virtualdev", "buslogic").lower()
        out.disks.append(Disk(vmware.image(name, folder, out), None, bus, rank, "vmdk"))


def _card(device: str, config: Settings, out: Draft) -> None:
    def take(name: str) -> str:
        return config.pop(f"{device}.{name}", "")

    take("present")
    own, generated = take("address"), take("generatedaddress")
    mac = (own or generated) if take("addresstype").lower() in ("static", "") else (generated or own)
    network = next(filter(None, [take(name) for name in NETWORK_KEYS]), "")
    bridge = vmware.bridge(network, _flag(config, f"{device}.startconnected", True))
    model = take("virtualdev").lower() or "vlance"
    out.cards.append(Card(bridge, vmware.mac(mac), model, number(take("pcislotnumber"))))


def _rest(config: Settings, out: Draft) -> None:
    """One comment for each device or group of settings."""
    groups: dict[str, list[str]] = {}
    for key, value in config.items():
        if re.fullmatch(r"floppy\d\.filename", key) and value.lower().endswith((".flp", ".img")):
            out.unsupported.append(f"a floppy with {value}")
        elif not IGNORED.fullmatch(key) and value.lower() not in DEFAULTS:
            groups.setdefault(key.partition(".")[0], []).append(vmware.setting(key, value))
    out.unsupported += [" ".join(settings) for settings in groups.values()]
