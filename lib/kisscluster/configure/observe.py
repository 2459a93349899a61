"""Gather a node's facts for the planner. No program is started for a guest whose disks are up and usable."""

import hashlib
import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from xml.etree import ElementTree

from kisscluster.base.cli import Call
from kisscluster.base.config import vm_names
from kisscluster.base.definition_text import is_absent
from kisscluster.base.definition_yaml import read_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.permissions import is_public
from kisscluster.base.state import errors_name_file, system_path
from kisscluster.base.state_names import Flags, Run, Var
from kisscluster.base.state_types import FlagFolder, VarFolder
from kisscluster.cluster.decide.drbd_config import LAST_WORD
from kisscluster.cluster.decide.drbd_state import JUST_CREATED, Drbd
from kisscluster.cluster.decide.drbd_version import unfit_drbd
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.disk_sizes import volumes_of_bad_size
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.configure import disks, seed_disk
from kisscluster.configure.decide import hold, stages, steps
from kisscluster.configure.decide.definitions import EXTRA_SIZE, Copy, Definition, Folder
from kisscluster.configure.decide.facts import Data, Image, Node, Request, Resource, Volume
from kisscluster.configure.decide.numbers import Record, entry_errors
from kisscluster.hypervisor import hardware, machine_types
from kisscluster.images import api as images

ABSENT_CARDS_SINCE = ADDED_IMAGES_SINCE = "0.11"
USABLE = ("Outdated", "Consistent", "UpToDate")
NVRAM_HEADER = hardware.VARIABLES.to_bytes(8, "little") + b"_FVH"  # from byte 32 on; the 2 MB firmware has another
TPM_MAGIC = b"nilmptws"  # the first bytes of swtpm's state


def look(call: Call, local: LocalNode, request: Request) -> Node:
    config, folder = local.config, Folder(request)
    node = Node(config.me.name, {one.name: one.storage for one in config.nodes}, default_hardware=config.hardware)
    node.missing = config.peer.name if state_files.node_facts(local).missing else ""
    node.hardware = machine_types.supported(disks.output(call, *machine_types.LIST))
    node.processor, node.bridges = str(kernel.processor() or ""), kernel.bridges()
    node.confs = {name: read_text(f"{config.vm_folder}/{name}.conf") for name in vm_names(config)}
    states = kernel.read()
    node.resources = dict(_resources(call, node.name, states))
    unfinished, stopped = _flags(local, Flags.UNFINISHED), _flags(local, Flags.STOPPED)
    node.marks, node.holds = _marks(local), {name: str(flag) for name, flag in unfinished.items()}
    node.flags = {Flags.UNFINISHED / name for name, flag in unfinished.items() if flag.yes}
    node.flags |= {Flags.STOPPED / name for name, flag in stopped.items() if flag.yes}
    node.held = {name for name, flag in unfinished.items() if hold.is_ours(flag)}
    node.renamed = {name for name, flag in stopped.items() if flag.yes and flag.text == steps.RENAMED}
    node.register = {name: local.state.read(Var.REGISTER / name) or "" for name in local.state.names(Var.REGISTER)}
    node.random = os.urandom(16).hex()
    node.unfinished = set(local.run.names(Run.CONFIGURE))
    node.snapshots = set(local.run.names(Run.SNAPSHOT))
    node.running = _running(call, node, states)
    disks.add_volumes(call, node)
    for definition in folder.chosen:
        if not definition.errors():
            _add_disks(call, node, definition, folder)
            if not definition.absent:
                added = _may_be_added(node, definition)
                _check_peer(local, definition, added)
                _add_images(node, definition, added if definition.name in node.confs else definition.copies)
                node.newer_images.update(_newer_images(definition, f"{config.vm_folder}/{definition.name}.conf"))
                if definition.name not in node.confs and any(copy.is_seed for copy in definition.copies):
                    seed_disk.add_facts(node, config)
    return node


def _may_be_added(node: Node, definition: Definition) -> list[Copy]:
    """The images of those disks that an existing guest lacks here, or that are being filled."""
    names = node.confs.keys() & node.resources.keys() & {definition.name, definition.was}
    filling = hold.filling(Flag.parse(node.holds.get(definition.name)))
    return [
        copy
        for copy in definition.further_copies
        if copy.volume in filling or any(not node.resources[name].has(copy.volume) for name in names)
    ]


def _check_peer(local: LocalNode, definition: Definition, added: list[Copy]) -> None:
    """The planner cannot explain this, because it runs on the older node."""
    peer = local.config.peer.name
    if added and (version := state_files.older_peer(local, ADDED_IMAGES_SINCE)):
        why = f"{peer} has KISScluster {version}, which would leave the added disk empty: upgrade {peer} first"
        raise Failure(Exit.CONFIG, definition.wrong("import", why, added[0].file).line)
    if any(map(is_absent, definition.bridges)) and (version := state_files.older_peer(local, ABSENT_CARDS_SINCE)):
        why = f"{peer} has KISScluster {version}, which cannot start a guest with an absent card: upgrade {peer} first"
        raise Failure(Exit.CONFIG, definition.wrong("bridge", why).line)


def _newer_images(definition: Definition, conf: str) -> Iterator[str]:
    """A guest configuration is written after the import. tar and rsync set a file's mtime, but not its ctime."""
    for copy in definition.copies:
        with suppress(OSError):
            if os.path.isfile(copy.file) and os.stat(copy.file).st_ctime_ns >= os.stat(conf).st_mtime_ns:
                yield f"{definition.name}/{copy.volume}"


def _resources(call: Call, node: str, states: Mapping[str, Drbd]) -> Iterator[tuple[str, Resource]]:
    dump = call.runner.query("drbdadm", "dump-xml")
    if dump.status and not any(name.endswith(".res") for name in os.listdir(system_path("/etc/drbd.d"))):
        return
    if dump.status and unfit_drbd(kernel.drbd_version()):  # drbdadm then rejects valid files
        raise Failure(Exit.UNAVAILABLE, "DRBD 8.4 is not loaded: run kc-status there for the cause and the fix")
    for found in ElementTree.fromstring(dump.checked("drbdadm dump-xml")).iter("resource"):
        name, file = found.get("name", ""), os.path.normpath(found.get("conf-file-line", "").rpartition(":")[0])
        resource = Resource(0, [], file, read_text(system_path(file)))
        for host in [host for host in found.findall("host") if host.get("name", "").split(".")[0] == node]:
            resource.port = next((int(address.get("port", "0")) for address in host.iter("address")), 0)
            for volume in sorted(host.iter("volume"), key=lambda volume: int(volume.get("vnr", "0"))):
                number, minor = int(volume.get("vnr", "0")), next(volume.iter("device")).get("minor", "0")
                resource.volumes.append(Volume(number, int(minor), volume.findtext("disk", "").strip()))
                if volume.findtext("meta-disk", "").strip() != "internal":
                    resource.external.append(number)
        if name in states:
            resource.state = str(states[name])
            resource.sizes = {str(number): size for number, size in kernel.sizes(name).items()}
            resource.bad_sizes = volumes_of_bad_size(name)
            at_risk = [one for one in resource.volumes if one.number in resource.bad_sizes and states[name].even]
            resource.ends = {str(one.number): _end(one.path, resource.sizes[str(one.number)]) for one in at_risk}
        yield name, resource


def _end(path: str, size: int) -> str:
    """`size`: that of the DRBD device above it. DRBD writes past the page cache."""
    with errors_name_file(path), open(system_path(path), "rb", buffering=0) as disk:
        os.posix_fadvise(disk.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        return hashlib.sha256(os.pread(disk.fileno(), LAST_WORD, size - LAST_WORD)).hexdigest()


def _marks(local: LocalNode) -> set[str]:
    folders = {*stages.REMOVED_WITH_DISKS, *stages.MOVED_BY_RENAME} - {Var.IMPORT}
    imports = {name for name in local.state.names(Var.TOP) if name.startswith(Var.IMPORT)}
    return imports | {folder + name for folder in folders for name in local.state.names(VarFolder(folder))}


def _flags(local: LocalNode, kind: FlagFolder) -> dict[str, Flag]:
    """By guest."""
    names = {*local.state.names(Var.WORDS.folder(kind)), *local.run.names(Run.LOCAL.peer.folder(kind))}
    return {name: state_files.read_flag(local, kind / name) for name in names}


def _running(call: Call, node: Node, states: Mapping[str, Drbd]) -> set[str]:
    """A primary disk counts as a running guest, unless an interrupted import has left it so."""
    listing = ["systemctl", "list-units", "--plain", "--no-legend", "--state=active,activating,deactivating,reloading"]
    lines = disks.output(call, *listing, "kc-vm@*.service").splitlines()
    units = {line.split()[0].removeprefix("kc-vm@").removesuffix(".service") for line in lines if line.strip()}
    primary = {name for name, state in states.items() if state.primary}
    return units | {name for name in primary if name in node.confs or Var.IMPORT.of(name) not in node.marks}


def _add_disks(call: Call, node: Node, definition: Definition, folder: Folder) -> None:
    """Look at each disk that the guest has, or could get."""
    wanted = {} if definition.absent else {definition.path(number): "-" for number in definition.sizes}
    if definition.name not in node.resources:  # a reused name has a suffix, which numbers.yml may have lost
        attached = {volume.path for one in node.resources.values() for volume in one.volumes}
        wanted |= {path: "-" for path in node.disks.keys() - attached if path.rpartition("_")[0] in wanted}
    for name in (definition.was, definition.name):
        if name in folder.numbers and not entry_errors(name, folder.numbers[name]):
            wanted |= {one.path: str(one.minor) for one in Record.of(folder.numbers[name]).volumes}
    for name in node.resources.keys() & {definition.was, definition.name}:
        resource = node.resources[name]
        state = Drbd.parse(resource.state)
        for volume in resource.volumes:
            wanted.pop(volume.path, None)
            if disk := disks.add(node, volume.path):
                up = state and state.disk in USABLE and str(volume.number) in resource.sizes
                disk.data = Data.WRITTEN if up else _data(call, ["drbdadm"], f"{name}/{volume.number}")
    for path, minor in wanted.items():
        in_use = path in node.disks and node.disks[path].data in list(Data)
        disk = disks.add(node, path)
        if disk is None or in_use:
            continue
        if not (definition.absent and disk.tagged):
            disk.data = _data(call, ["drbdmeta", minor, "v08", path, "internal"])


def _data(call: Call, program: list[str], *volume: str) -> str:
    """A disk in an unknown state must not be taken for an empty one. `get-gi` fails silently; `dump-md` prints why."""
    done = call.runner.query(*program, "get-gi", *volume)
    with suppress(ValueError):
        if not done.status:
            return Data.NEVER_WRITTEN if int(done.stdout.partition(":")[0], 16) == JUST_CREATED else Data.WRITTEN
    dump = call.runner.query(*program, "dump-md", *volume)
    if dump.status and "no valid meta" in dump.message.lower():
        return Data.NO_METADATA
    # The meta-data of a disk that was enlarged while it was down are still at their old place
    moved = done.status and (not dump.status or "unclean" in dump.message)
    return Data.WRITTEN if moved else f"{program[0]}: {done.message or dump.message}"


def _add_images(node: Node, definition: Definition, copies: list[Copy]) -> None:
    if definition.values["node"] not in (node.name, node.missing):
        return
    lost = Image(f"no such file on {node.name}, its home node")
    if definition.name not in node.confs and (iso := definition.values.get("iso")) and not os.path.isfile(iso):
        node.images[f"{definition.name}/iso"] = lost
    for copy in copies:
        volume = f"{definition.name}/{copy.volume}"
        if copy.is_seed:
            has_keys = definition.seed_settings.get("ssh_keys") != []
            node.images[volume] = seed_disk.examine(node.name, copy.file, f"{kernel.by_res()}/{volume}", has_keys)
        else:
            there = os.path.exists(copy.file) and not os.path.isdir(copy.file)
            node.images[volume] = examine(definition.name, copy, _written(node, definition, copy)) if there else lost


def _written(node: Node, definition: Definition, copy: Copy) -> int:
    """The bytes of a disk that an interrupted copy may have written, perhaps from a larger image."""
    found = node.resources.get(definition.name)
    has_begun = found and found.has(copy.volume) and Var.IMPORT.of(definition.name) in node.marks
    if not has_begun and copy.volume not in hold.filling(Flag.parse(node.holds.get(definition.name))):
        return 0
    return max(definition.sizes[copy.volume], found.sizes.get(str(copy.volume), 0) if found else 0)


def examine(name: str, copy: Copy, written: int = 0) -> Image:
    # A further disk may never have been formatted. Backups and Proxmox's volumes come as .raw files.
    may_be_blank = copy.key != "import" or (copy.volume > 0 and copy.file.endswith(".raw"))
    source = images.examine(images.Request(copy.file, copy.format, copy.named, may_be_blank))
    if why := images.refusal(source) or _machine_state_error(copy, source.size, source.top.head):
        return Image(why)
    device = f"{kernel.by_res()}/{name}/{copy.volume}"
    pieces = images.zeroing_pieces(source, device, written) + images.pieces(source, device)
    public = any(is_public(file.path) for file in source.files)
    return Image("", source.size, [(piece.argv, piece.size) for piece in pieces], _looks_like(copy), public)


def _looks_like(copy: Copy) -> str:
    if copy.format != images.RAW:
        return ""
    with open(copy.file, "rb") as stream:
        found = images.read_layout(images.Content(stream.fileno()), tables=False).format
    return "" if found == images.RAW else found


def _machine_state_error(copy: Copy, size: int, head: bytes) -> str:
    """A copy of such a volume is larger than its content."""
    if copy.volume == hardware.TPM_VOLUME and (size > EXTRA_SIZE or not head.startswith(TPM_MAGIC)):
        return "expected the state of a TPM in one raw file, as Proxmox and kc-backup store it"
    has_header = copy.format != "raw" or head[32:].startswith(NVRAM_HEADER)
    fits = hardware.VARIABLES <= size <= EXTRA_SIZE and has_header
    if copy.volume == hardware.FIRMWARE_VOLUME and not fits:
        remedy = "to convert others see /usr/share/doc/kisscluster/import.md"
        return f"expected UEFI variables of the 4 MB firmware, {hardware.VARIABLES} bytes: {remedy}"
    return ""
