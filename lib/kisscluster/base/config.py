"""Configuration: kisscluster.conf and vm/*.conf, read by configobj against configspecs."""

import os
import re
import zlib
from collections.abc import Iterable, Mapping
from itertools import product
from typing import Annotated, NamedTuple

from kisscluster.base import config_cache
from kisscluster.base.config_cache import Values
from kisscluster.base.config_keys import SWITCH, GuestKey, Key, keys_of, specification
from kisscluster.base.config_text import SECRET, contents, mistake, short
from kisscluster.base.cpu_levels import LEVELS
from kisscluster.base.definition_text import ABSENT
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import Names
from kisscluster.base.state import expected_name, system_path

Words = tuple[str, ...]
UNIQUE_ADDRESS = "an address of its own, not that of "
MAX_NICS = 13  # limited by the PCI slots in hypervisor/hardware.py
HUNG_AFTER = 30.0  # seconds without a completed request after which a disk hangs
HANG_RANGE = f"seconds from {HUNG_AFTER:g} to 86400, or 0 for no reset"
HARDWARE = 12  # the newest version
HARDWARE_RANGE = f"a number from 1 to {HARDWARE}"
CPUS = ("host", *LEVELS)
BIOS, SECURE = "bios", "secureboot"
STORE = (
    "a folder such as /srv/backup, a remote folder such as backup@nas:/srv/backup, a repository directly after "
    "restic: (in lower case), such as restic:/mnt/nas/pair or restic:sftp:restic@nas:pair, or no"
)
TIMES = "one or more times of day, such as 02:00"
BACKUPS_RANGE = "a number from 1 to 10000"
PERIODS = "numbers of days, weeks, months or years, separated by commas, such as 8 weeks, 12 months"
DISK_NUMBERS = "numbers of disks, counted from 0, such as 1, 2"
NIC_MODELS = "virtio, e1000e, rtl8139 or vmxnet3"
DISK_MODELS = "scsi, virtio, ide or pvscsi"
SLOTS = "a different slot number from 1 to 8191 for each bridge, like 192"
COMMAND = "a command as typed in a shell (quote it if it contains commas)"
MACS = "one unicast MAC address for each bridge, like 02:00:c0:ff:ee:04"
KEPT_ENTRY = "; an absent card keeps its entry"
DISPLAYS = "socket, an address such as 127.0.0.1:1, or nothing"
ARGUMENTS = "QEMU arguments as typed in a shell (quoted if they contain commas)"
NO_UEFI = "scsi or ide, because Debian's UEFI firmware cannot boot from pvscsi"
# Every release digests these keys in this order. Never add one.
FIRST_EDITION = ("memory", "cpus", "accel", "clock", "bridge", "mac", "disk", "vnc", "extra", "watchdog")
CREATION_KEYS = ("hardware", "cpu")  # chosen when a guest is created, and kept even if the nodes change


class Node(NamedTuple):
    name: str
    production: Annotated[str, Key("address", "an IPv4 address on the LAN")]
    storage: Annotated[str, Key("address", "an IPv4 address on the storage link")]
    fence: Annotated[str, Key("string", COMMAND)] = ""
    power_on: Annotated[str, Key("string", COMMAND)] = ""


class Config(NamedTuple):
    """kisscluster.conf. Times are in seconds, `reserve` is in MiB."""

    file: str
    nodes: tuple[Node, Node]
    me: Node
    peer: Node
    cluster: Annotated[str, Key("name", "a name of letters, digits, - and _")]
    ping: Annotated[str, Key("address", "an IPv4 address on the LAN, normally the switch's")]
    port: Annotated[int, Key("integer(1, 65535)", "a UDP port from 1 to 65535")] = 5324
    interval: Annotated[float, Key("float(0.1, 10)", "seconds from 0.1 to 10")] = 0.5
    deadtime: Annotated[float, Key("float(1, 60)", "seconds from 1 to 60")] = 3.0
    settle: Annotated[float, Key("float(0, 3600)", "seconds from 0 to 3600")] = 30.0
    failback: Annotated[str, Key("option('migrate', 'restart', 'manual')", "migrate, restart or manual")] = "migrate"
    failback_after: Annotated[float, Key("float(0, 86400)", "seconds from 0 to 86400")] = 600.0
    reserve: Annotated[int, Key("integer(0, 16777216)", "MiB, 0 or more")] = 256
    pause: Annotated[float, Key("float(0, 3600)", "seconds from 0 to 3600")] = 0.0
    # None means unset. As with 0, the fence command must then succeed.
    fence_timeout: Annotated[float | None, Key("float(0, 3600)", "seconds from 0 to 3600")] = None
    hardware: Annotated[int, Key(f"integer(1, {HARDWARE})", HARDWARE_RANGE)] = 1  # default for guests
    backup: Annotated[str, Key("store", STORE)] = ""
    backup_at: Annotated[Words, Key("times", TIMES)] = ("02:00",)
    backups: Annotated[int, Key("integer(1, 10000)", BACKUPS_RANGE)] = 14
    backup_keep: Annotated[Words, Key("periods", PERIODS)] = ()
    missing: Annotated[str, Key("string", "the name of the node that is not installed yet")] = ""
    battery_delay: Annotated[float, Key("float(0, 86400)", "seconds from 0 to 86400")] = 120.0
    hang_timeout: Annotated[float, Key("float(0, 86400)", HANG_RANGE)] = 120.0
    accept_overcommit: Annotated[str, Key(SWITCH, "no or yes")] = "no"
    prove_every: Annotated[int, Key("integer(0, 366)", "days from 1 to 366, or 0 for never")] = 7
    mistake: str = ""  # the error that made cluster/observe/last_good_config.py fall back to a saved copy

    @property
    def second(self) -> bool:
        """Is this the second node in the file? That node checks again before it fences."""
        return self.me is self.nodes[1]

    @property
    def names(self) -> Names:
        return Names(self.me.name, self.peer.name, self.ping)

    @property
    def secret(self) -> str:
        return f"{os.path.dirname(self.file)}/secret"

    @property
    def vm_folder(self) -> str:
        return f"{os.path.dirname(self.file)}/vm"

    @property
    def definitions(self) -> str:
        """The source from which kc-configure generates vm/*.conf. It exists only if kc-configure is used."""
        return f"{os.path.dirname(self.file)}/definitions"


class Vm(NamedTuple):
    """vm/NAME.conf. `memory` is in MiB, `stop_timeout` in seconds."""

    name: str
    node: Annotated[str, GuestKey("string", "the name of its home node", is_hardware=False, from_backup=True)]
    memory: Annotated[
        int,
        GuestKey("memory(16, 16777216)", "MiB, at least 16, or a size such as 4G", is_hardware=True, from_backup=True),
    ]
    cpus: Annotated[int, GuestKey("integer(1, 1024)", "a number from 1 to 1024", is_hardware=True, from_backup=True)]
    bridge: Annotated[Words, GuestKey("interfaces", "one or more names of bridges", is_hardware=True, from_backup=True)]
    mac: Annotated[Words, GuestKey("macs", MACS, is_hardware=True, from_backup=True)] = ()
    order: Annotated[
        int, GuestKey("integer(0, 1000000)", "a number from 0 to 1000000", is_hardware=False, from_backup=True)
    ] = 50
    stop_timeout: Annotated[
        float, GuestKey("float(1, 86400)", "seconds from 1 to 86400", is_hardware=False, from_backup=True)
    ] = 120.0
    disk: Annotated[
        str, GuestKey("option('scsi', 'virtio', 'ide', 'pvscsi')", DISK_MODELS, is_hardware=True, from_backup=True)
    ] = "scsi"
    accel: Annotated[str, GuestKey("option('kvm', 'tcg')", "kvm or tcg", is_hardware=True, from_backup=True)] = "kvm"
    vnc: Annotated[str, GuestKey("string", DISPLAYS, is_hardware=True, from_backup=True)] = ""
    clock: Annotated[
        str, GuestKey("option('utc', 'localtime')", "utc or localtime", is_hardware=True, from_backup=True)
    ] = "utc"
    extra: Annotated[str, GuestKey("arguments", ARGUMENTS, is_hardware=True, from_backup=False)] = ""
    watchdog: Annotated[str, GuestKey(SWITCH, "no or yes", is_hardware=True, from_backup=True)] = "no"
    identity: Annotated[
        str, GuestKey("identity", "the guest's previous name, or a UUID", is_hardware=True, from_backup=True)
    ] = ""
    nic: Annotated[
        str,
        GuestKey("option('virtio', 'e1000e', 'rtl8139', 'vmxnet3')", NIC_MODELS, is_hardware=True, from_backup=True),
    ] = "virtio"
    hardware: Annotated[
        int, GuestKey(f"integer(1, {HARDWARE})", HARDWARE_RANGE, is_hardware=True, from_backup=True)
    ] = 1
    cpu: Annotated[str, GuestKey(f"option{CPUS}", ", ".join(CPUS), is_hardware=True, from_backup=True)] = "host"
    firmware: Annotated[
        str,
        GuestKey(
            "option('bios', 'uefi', 'secureboot')", "bios, uefi or secureboot", is_hardware=True, from_backup=True
        ),
    ] = BIOS
    tpm: Annotated[str, GuestKey(SWITCH, "no or yes", is_hardware=True, from_backup=True)] = "no"
    # The backup keys default to those in kisscluster.conf.
    backup: Annotated[str, GuestKey("store", STORE, is_hardware=False, from_backup=False)] = ""
    backup_at: Annotated[Words, GuestKey("times", TIMES, is_hardware=False, from_backup=False)] = ()
    backups: Annotated[
        int | None, GuestKey("integer(1, 10000)", BACKUPS_RANGE, is_hardware=False, from_backup=False)
    ] = None
    backup_keep: Annotated[Words, GuestKey("periods", PERIODS, is_hardware=False, from_backup=False)] = ()
    backup_skip: Annotated[
        tuple[int, ...], GuestKey("disk_numbers", DISK_NUMBERS, is_hardware=False, from_backup=False)
    ] = ()
    freeze: Annotated[str, GuestKey(SWITCH, "yes or no", is_hardware=False, from_backup=True)] = "yes"
    slot: Annotated[tuple[int, ...], GuestKey("slots", SLOTS, is_hardware=True, from_backup=True)] = ()
    shown: str = ""  # not a key: the CpuFeatures (base/cpu_model.py) that the guest has seen since it booted
    boxed: bool = False  # not a key: a sandboxed boot test, which runs alongside the real guest
    generation: str = ""  # not a key: the VM generation ID after a restore or rollback

    @property
    def cards(self) -> dict[int, str]:
        """The bridge of each network card, by its place. `bridge`, `mac` and `slot` also list the absent ones."""
        return {place: bridge for place, bridge in enumerate(self.bridge) if bridge != ABSENT}

    @property
    def macs_in_use(self) -> Words:
        return tuple(self.mac[place] for place in self.cards)

    @property
    def has_generation(self) -> bool:
        return self.hardware > 5

    @property
    def sees_protections(self) -> bool:
        """Does the guest see, in addition to its CPU level, the protections that both nodes have?"""
        return self.hardware > 3 and self.cpu in LEVELS and self.accel == "kvm"

    @property
    def edition(self) -> str:
        """A digest of all settings that affect the QEMU command line. It is the same on both nodes."""
        values = [getattr(self, key) for key in FIRST_EDITION] + ([self.identity] if self.identity else [])
        # Newer keys count only if they are set, so that an upgrade does not change the digest of a running guest.
        for key, entry in VM.items():
            value = getattr(self, key)
            if entry.is_hardware and key not in (*FIRST_EDITION, "identity") and value != self._field_defaults[key]:
                values.append(f"{key} {value}")
        return f"{zlib.crc32(repr(tuple(values)).encode()):08x}"


class UnreadableVm(NamedTuple):
    """What is known of a guest whose configuration cannot be read."""

    name: str
    node: str = ""


Resource = Vm | UnreadableVm  # enough to identify a DRBD resource


CLUSTER, NODE, VM = keys_of(Config, Key), keys_of(Node, Key), keys_of(Vm, GuestKey)


def _specification(kind: str) -> tuple[list[str], Mapping[str, Key]]:
    """Return the configspec lines and the keys of kisscluster.conf ("pair") or of a guest configuration ("vm")."""
    if kind == "vm":
        return specification(VM, Vm._field_defaults), VM
    pair, node = specification(CLUSTER, Config._field_defaults), specification(NODE, Node._field_defaults)
    return [*pair, "[nodes]", "[[__many__]]", *node], CLUSTER | NODE


def _stated(found: Values) -> Values:
    return {key: value for key, value in found.items() if value is not None}


def _fields(found: Values) -> Values:
    return {key: tuple(value) if isinstance(value, list) else value for key, value in _stated(found).items()}


def _read(file: str, wanted: str) -> bytes:
    try:
        return contents(file)
    except OSError as error:
        raise Failure(Exit.CONFIG, f"{file}: {error.strerror or 'not found'}: expected {wanted}") from None


def _parse(file: str, text: bytes, kind: str) -> tuple[Values, list[str]]:
    key = config_cache.as_key(kind, text)
    if key in config_cache.TEXTS:
        return config_cache.TEXTS[key], []
    from kisscluster.base.config_parser import parse

    found, errors = parse(file, text, *_specification(kind))
    if not errors:
        config_cache.TEXTS[key] = found
    return found, errors


def _fail(errors: list[str]) -> None:
    """Raise with the first error for each key. Further errors for the same key only follow from the first."""
    if errors:
        about = {re.sub(r", (value |missing).*", "", line, flags=re.S): line for line in reversed(errors)}
        raise Failure(Exit.CONFIG, "\n".join(line for line in errors if line in about.values()))


def hostname() -> str:
    """Return this node's name. Tests override it with KC_NODE."""
    return os.environ.get("KC_NODE") or os.uname().nodename.split(".")[0]


def load(file: str, copy: str = "", mine: str = "") -> Config:
    """Read the file, or its `copy`, as node `mine` (default: this host). Raises Failure CONFIG, one line per error."""
    text = _read(copy or file, "a configuration file")
    if {line.strip()[:1] for line in text.splitlines()} - {b""} == {b"#"}:  # as the package installs it
        _fail([f"{file}: only comments: KISScluster is not set up yet; see /usr/share/doc/kisscluster/install.md"])
    found, errors = _parse(copy or file, text, "pair")
    found = Config._field_defaults | _stated(found)
    section, deadtime, interval = found.get("nodes"), found.get("deadtime"), found.get("interval")
    if isinstance(section, dict):
        errors = errors + _node_errors(file, section) + _address_errors(file, found)
    if isinstance(deadtime, float) and isinstance(interval, float) and deadtime < 4 * interval:
        errors = [*errors, mistake(file, "", "deadtime", deadtime, "at least four intervals")]
    if isinstance(hang := found.get("hang_timeout"), float) and 0 < hang < HUNG_AFTER:
        errors = [*errors, mistake(file, "", "hang_timeout", hang, HANG_RANGE)]
    _fail(errors)
    first, second = (Node(name, **_fields(values)) for name, values in found["nodes"].items())
    if found["missing"] not in ("", first.name, second.name):
        _fail([mistake(file, "", "missing", found["missing"], f"{first.name} or {second.name}")])
    mine = mine or hostname()
    if mine not in (first.name, second.name):
        _fail([f"{file}: this host's name is {mine!r}: expected {first.name} or {second.name}, as in section nodes"])
    me, peer = (first, second) if mine == first.name else (second, first)
    values = _fields({key: found[key] for key in CLUSTER})
    return Config(file=file, nodes=(first, second), me=me, peer=peer, **values)


def _node_errors(file: str, nodes: Values) -> list[str]:
    sections = [name for name, values in nodes.items() if isinstance(values, dict)]
    expected = "a node's section, [[NAME]]"
    out = [mistake(file, "nodes", name, SECRET, expected) for name in nodes if name not in sections]
    if len(sections) != 2:
        found = short(repr(", ".join(sections))) if sections else "no node"
        out.append(f"{file}: section nodes has {found}: expected exactly two nodes, each in a section [[HOSTNAME]]")
    for name in sections:
        letters = name.isascii() and name.replace("-", "").isalnum()
        if not letters or name.strip("-") != name or len(name) > 63:
            out.append(f"{file}: section nodes has the node {short(repr(name))}: expected a host name without a domain")
    return out


def _address_errors(file: str, found: Values) -> list[str]:
    used: dict[str, str] = {str(found.get("ping")): "ping"}
    out = []
    nodes = {name: values for name, values in found["nodes"].items() if isinstance(values, dict)}
    for name, key in product(nodes, ("production", "storage")):
        address, mine = str(nodes[name].get(key)), f"{name}'s {key}"
        if (owner := used.setdefault(address, mine)) != mine:
            out.append(mistake(file, f"nodes/{name}", key, address, UNIQUE_ADDRESS + owner))
    return out


def derived_mac(name: str, index: int) -> str:
    """Return a locally administered MAC. It depends only on the guest's original name, so both nodes agree."""
    parts = [*zlib.crc32(name.encode()).to_bytes(4, "big"), index]
    return "02:" + ":".join(f"{part:02x}" for part in parts)


def bridges_of(vms: Iterable[Vm]) -> set[str]:
    return {bridge for vm in vms for bridge in vm.cards.values()}


def load_vm(config: Config, name: str) -> Vm:
    """Read vm/NAME.conf. Raises Failure CONFIG with one line per error."""
    file = f"{config.vm_folder}/{name}.conf"
    if expected := expected_name(name):
        _fail([mistake(file, "", "file name", name, expected)])
    homes = [node.name for node in config.nodes]
    return parse_vm(file, name, _read(file, "a guest configuration"), homes, config.hardware)


def parse_vm(file: str, name: str, text: bytes, homes: list[str], hardware: int) -> Vm:
    """`homes`: the names of the nodes. `hardware`: the pair's default. Raises as load_vm does."""
    found, errors = _parse(file, text, "vm")
    if found.get("node") not in homes:
        errors = [*errors, mistake(file, "", "node", found.get("node"), " or ".join(homes))]
    found = {"hardware": hardware, **_stated(found)}
    bridges, macs = found.get("bridge"), found.get("mac") or []
    if isinstance(bridges, list) and isinstance(macs, list):
        hint = KEPT_ENTRY if ABSENT in bridges else ""
        if macs and len(macs) != len(bridges):
            errors = [*errors, mistake(file, "", "mac", ", ".join(macs), MACS + hint)]
        if found["hardware"] != 1 and len(bridges) > MAX_NICS:
            errors = [*errors, mistake(file, "", "bridge", ", ".join(bridges), f"at most {MAX_NICS} bridges")]
        if isinstance(slots := found.get("slot"), list) and slots and len(slots) != len(bridges):
            errors = [*errors, mistake(file, "", "slot", ", ".join(map(str, slots)), SLOTS + hint)]
    if found.get("disk") == "pvscsi" and found.get("firmware") in ("uefi", SECURE):
        errors = [*errors, mistake(file, "", "disk", "pvscsi", NO_UEFI)]
    _fail(errors)
    vm = Vm(name=name, **_fields(found))
    derived = tuple(derived_mac(vm.identity or name, index) for index in range(len(vm.bridge)))
    return vm._replace(mac=vm.mac or derived)


def vm_names(config: Config) -> list[str]:
    """List the guests that have a configuration file, valid or not."""
    try:
        found = os.listdir(config.vm_folder)
    except FileNotFoundError:
        return []
    return sorted(name.removesuffix(".conf") for name in found if name.endswith(".conf") and not name.startswith("."))


def vm_files(config: Config) -> list[str]:
    """List the guests' configuration files, valid or not."""
    return [f"{config.vm_folder}/{name}.conf" for name in vm_names(config)]


def load_vms(config: Config) -> tuple[list[Vm], list[str]]:
    """Return the valid guests in start order, and one line per error in the other files."""
    vms: list[Vm] = []
    errors: list[str] = []
    for name in vm_names(config):
        try:
            vms.append(load_vm(config, name))
        except Failure as failure:
            errors += str(failure).split("\n")
    duplicates = _duplicate_macs(config, vms)
    errors += duplicates.values()
    return sorted((vm for vm in vms if vm.name not in duplicates), key=lambda vm: (vm.order, vm.name)), errors


def _duplicate_macs(config: Config, vms: list[Vm]) -> dict[str, str]:
    """Report duplicate MACs. The guest with a DRBD resource wins: the other file is probably a spare copy."""
    used: dict[str, str] = {}
    out: dict[str, str] = {}
    files = system_path("/etc/drbd.d")
    for vm in sorted(vms, key=lambda vm: not os.path.exists(f"{files}/{vm.name}.res")):
        for mac in vm.macs_in_use:
            if (owner := used.setdefault(mac, vm.name)) != vm.name:
                out[vm.name] = mistake(f"{config.vm_folder}/{vm.name}.conf", "", "mac", mac, UNIQUE_ADDRESS + owner)
    return out


def digest(config: Config, whole: bool = True) -> str:
    """Return a digest of all configuration files or, without `whole`, of the guest configurations only."""
    files = [config.file] if whole else []
    files += vm_files(config)
    total = 0
    for file in files:
        try:
            text = contents(file)
        except OSError as error:  # load_vms() reports it
            text = str(error.strerror).encode()
        total = zlib.crc32(os.fsencode(os.path.basename(file)) + b"\0" + text + b"\0", total)
    return f"{total:08x}"
