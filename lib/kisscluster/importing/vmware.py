"""What VMware's two formats, .vmx and .ovf, have in common. VirtualBox's exports share most of it."""

import os
import re

from kisscluster.importing.draft import Draft, Foreign, number

PAGE = "/usr/share/doc/kisscluster/vmware.md"
SWAPPED_SINCE = 13  # the first hardware version with SMBIOS 2.7
NEW_SMBIOS = "acpi.smbiosversion2.7"  # FALSE keeps the older SMBIOS
SERIAL_NUMBERS = "disk.enableuuid"  # TRUE gives the disks serial numbers
UNPLUGGED = ",link=down"
SNAPSHOT = re.compile(r"-[0-9]{6}\.vmdk$", re.I)
SECRET = re.compile(r"passw|secret|token|key|guestinfo|encryption", re.I)


def new_draft(bridges: list[str]) -> Draft:
    out = Draft("VMware", bridges, PAGE)
    out.values["vnc"] = "socket"  # every VMware guest has a screen
    return out


def count(what: str, text: str) -> int:
    found = number(text)
    if found is None:
        raise Foreign(f"{what} is {text or 'empty'}: expected a number")
    return found


def system(kind: str, uuid: str, version: int | None, config: dict[str, str], out: Draft) -> None:
    """Set the clock and the UUID, and note lost serial numbers. `kind` is VMware's name of the operating system.

    VMware copies the UUID's bytes into SMBIOS. Windows reads its first three fields as little-endian; Linux does so
    from SMBIOS 2.6 on. Here every guest sees the UUID as the definition has it.
    """
    windows = operating_system(kind, out)
    if windows:
        out.values["clock"] = "localtime"
    new_smbios = (version is None or version >= SWAPPED_SINCE) and config.get(NEW_SMBIOS, "").lower() != "false"
    identity(uuid, windows or new_smbios, out)
    if config.get(SERIAL_NUMBERS, "").lower() in ("true", "yes", "1"):
        out.loses_serial_numbers()


def operating_system(kind: str, out: Draft) -> bool:
    """Return whether it is Windows. Raises Foreign if it cannot run here."""
    if re.search(r"(?:^|[-_])arm", kind, re.I):
        raise Foreign(f"this is a guest for ARM ({kind}): expected x86_64")
    windows = bool(re.match(r"win|longhorn|microsoft", kind, re.I))
    if windows:
        out.note("", "Windows finds a new mainboard, and may need to be activated again")
    return windows


def identity(uuid: str, swapped: bool, out: Draft) -> None:
    """`swapped`: the guest saw the bytes of the first three fields in reverse order."""
    digits = re.sub(r"[ -]", "", uuid)
    if not uuid:
        out.note("identity", "the file has no UUID, so the guest gets a new one")
    elif re.fullmatch(r"[0-9a-fA-F]{32}", digits) and swapped:
        raw = bytes.fromhex(digits)
        out.identity((raw[3::-1] + raw[5:3:-1] + raw[7:5:-1] + raw[8:]).hex())
        out.note("identity", f"the UUID as the guest saw it; {out.origin} shows its first eight bytes in another order")
    else:
        out.identity(digits)


def firmware(kind: str, secure: bool, out: Draft) -> None:
    """VMware's .nvram file has a format that the UEFI firmware here cannot read."""
    if kind.lower() == "efi":
        out.uefi(secure, "")
    elif kind.lower() != "bios":
        raise Foreign(f"firmware is {kind or 'empty'}: expected bios or efi")


def is_below(name: str) -> bool:
    """Is it a relative path that stays inside its folder?"""
    return not re.match(r"/|[A-Za-z][\w+.-]*:|\\", name) and ".." not in re.split(r"[/\\]", name)


def image(name: str, folder: str, out: Draft) -> str:
    """The path of a disk's file. A foreign file must not select a file of this node outside its own folder."""
    if not is_below(name):
        out.note("import", f"{name} is outside the guest's folder: copy it too, and enter its new path")
        return f"there:{name}"
    if SNAPSHOT.search(name):
        out.note("import", f"{name} is a snapshot: it needs the older .vmdk files, and is merged with them")
    if not folder:
        out.note("import", "enter each file's absolute path on the home node")
    return os.path.normpath(os.path.join(folder, name))


def bridge(network: str, connected: bool) -> str:
    return f"network={network or 'unknown'}{'' if connected else UNPLUGGED}"


def mac(text: str) -> str:
    """An address may also be written with hyphens, or without separators."""
    digits = re.sub(r"[:-]", "", text.lower())
    return bytes.fromhex(digits).hex(":") if re.fullmatch(r"[0-9a-f]{12}", digits) else text.lower()


def setting(key: str, value: str) -> str:
    """For a comment. Definitions are kept in git, so a value that may be secret is omitted."""
    return key if SECRET.search(key) else f"{key}={value}"


def check_boot_disk(named: bool, out: Draft) -> None:
    """Without a boot order in the file, VMware's firmware chooses among the controllers."""
    if not named and len({disk.bus for disk in out.disks}) > 1:
        out.note("disks", "the file names no boot disk: if it is not the first, reorder `disks` and `import`")
