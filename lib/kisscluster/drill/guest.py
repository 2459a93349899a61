"""The drill's guest: its disk in memory, its DRBD resource and its configuration. Each node makes its own."""

import os
import re
import struct
from contextlib import suppress
from glob import glob

from kisscluster.base import clock
from kisscluster.base.atomic_write import replace
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.config import MAX_NICS, Config, Vm, bridges_of, derived_mac
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.node_names import quoted
from kisscluster.base.state import State, system_path
from kisscluster.base.state_names import Flags, Run, Var
from kisscluster.base.systemd import enqueue, unit
from kisscluster.cluster.act import drbd, markers
from kisscluster.cluster.act.closed_ports import close_ports
from kisscluster.cluster.act.flags import set_flag
from kisscluster.cluster.decide.facts import DRILL_GUEST as NAME
from kisscluster.cluster.decide.migration.protocol import FIRST_PORT, PORTS
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.state_files import LocalNode, read_flag
from kisscluster.hypervisor import qemu

CODE = bytes.fromhex(  # guest.s
    "31c08ed88ed0bc007c8816397cb80042e8180072f866ff06048066ff060080b80043e8060072f8fb"
    "f4ebefbe3a7cc64402018a16397ccd13c30010000100008000000100000000000000"
)
SECTOR, DISK_SIZE, MEMORY = 512, 4 << 20, 32  # bytes, bytes, MiB
# The last port for live migration is open in the firewall. Only a guest with this minor would use it.
MINOR, PORT = PORTS - 1, FIRST_PORT + PORTS - 1
STOP_TIMEOUT = 15.0  # seconds
HEADER = "# Written by kc-drill, and removed when the drill ends.\n"
RESOURCE = """\
resource {name} {{
  protocol C;
  disk {{ fencing resource-and-stonith; on-io-error detach; }}
  options {{ on-no-data-accessible suspend-io; }}
  net {{ ping-int 1; ping-timeout 5; timeout 30; connect-int 1; }}
  handlers {{ fence-peer "/usr/bin/kc-fence-peer"; }}
  volume 0 {{ device minor {minor}; disk {disk}; meta-disk internal; }}
  on {nodes[0].name} {{ address {nodes[0].storage}:{port}; }}
  on {nodes[1].name} {{ address {nodes[1].storage}:{port}; }}
}}
"""
RUN_FILES = (
    Run.RUNNING, Run.FAILED, Run.OFF, Run.UNREADY, Run.UNMOVABLE, Run.DEFINITION, Run.CLAIM, Run.PENDING, Run.BEGUN,
    Run.CONFINED,
)


def real_guests(local: LocalNode) -> list[Vm]:
    return [vm for vm in known_vms(local)[0] if vm.name != NAME]


def cards(local: LocalNode) -> dict[str, str]:
    """The guest's MAC address on each bridge that real guests use. Another pair on the LAN has other ones."""
    bridges = sorted(bridges_of(real_guests(local)))[:MAX_NICS]
    pair = f"{NAME} {local.config.nodes[0].production}"
    return {bridge: derived_mac(pair, index) for index, bridge in enumerate(bridges)}


def card_socket(local: LocalNode, index: int) -> str:
    return f"{qemu.folder(local.run.root, NAME)}/card{index}"


def resource_file() -> str:
    return system_path(f"/etc/drbd.d/{NAME}.res")


def config_file(config: Config) -> str:
    return f"{config.vm_folder}/{NAME}.conf"


def check_free(local: LocalNode) -> None:
    """Raises Failure if the name, port or minor is taken. A duplicate would break drbdadm for all guests."""
    for file in (resource_file(), config_file(local.config)):
        if os.path.lexists(file) and not kernel.text_of(file).startswith(HEADER):
            raise Failure(Exit.UNAVAILABLE, f"no drill is possible: {file} exists, and the drill needs that name")
    for file in set(glob(system_path("/etc/drbd.d/*.res"))) - {resource_file()}:
        if re.search(rf":{PORT}\b|(minor\s+|drbd){MINOR}\b", kernel.text_of(file)):
            raise Failure(Exit.UNAVAILABLE, f"no drill is possible: {file} uses port {PORT} or minor {MINOR}")


def must(call: Call, *argv: str) -> str:
    """Run a step of the preparation. Its failure shows no fault of the failover."""
    done = call.runner.do(*argv)
    return done._replace(stderr=quoted(done.message)).checked(f"no drill is possible: {' '.join(argv[:2])}").strip()


def make_disk(call: Call, local: LocalNode) -> None:
    """Both nodes make the same image, so no resync is needed."""
    image, device = local.run.path(Run.DRILL_IMAGE), local.run.path(Run.DRILL_DEVICE)
    os.makedirs(os.path.dirname(image), exist_ok=True)
    replace(image, CODE.ljust(SECTOR - 2, b"\0") + b"\x55\xaa", mode=0o600)
    os.truncate(image, DISK_SIZE)
    os.symlink(must(call, "losetup", "--find", "--show", image), device)
    text = RESOURCE.format(name=NAME, minor=MINOR, port=PORT, disk=device, nodes=local.config.nodes)
    replace(resource_file(), (HEADER + text).encode(), synced=True)
    must(call, "drbdadm", "create-md", "--force", NAME)
    close_ports(call.runner, local.config)
    must(call, "drbdadm", "adjust", NAME)


def is_mirrored() -> bool:
    return (disk := kernel.read().get(NAME)) is not None and disk.even


def configuration(local: LocalNode, home: str) -> str:
    """The guest takes its machine from a real guest. Its cards avoid vhost-net, which would bypass QEMU's filters."""
    model, macs = min(real_guests(local), key=lambda vm: (vm.accel != "kvm", vm.name)), cards(local)
    extra = [
        f"-chardev socket,id=card{index},path={card_socket(local, index)},server=on,wait=off "
        f"-object filter-redirector,id=send{index},netdev=net{index},queue=rx,indev=card{index}"
        for index in range(len(macs))
    ]
    keys = {"node": home, "memory": MEMORY, "cpus": 1, "order": 0, "stop_timeout": 1, "backup": "no", "nic": "rtl8139"}
    keys |= {"accel": model.accel, "hardware": model.hardware, "disk": model.disk}
    keys |= {"bridge": ", ".join(macs), "mac": ", ".join(macs.values()), "extra": f'"{" ".join(extra)}"'}
    return HEADER + "".join(f"{key} = {value}\n" for key, value in keys.items())


def define(call: Call, local: LocalNode, home: str) -> None:
    if read_flag(local, Flags.STOPPED / NAME).yes:  # kc-vm-stop was typed during an earlier drill
        set_flag(call, local, Flags.STOPPED / NAME, False)
    replace(config_file(local.config), configuration(local, home).encode(), synced=True)
    call.wake("quorum")


def counters(local: LocalNode) -> tuple[int, int]:
    """The guest's writes and boots, read from this node's copy below DRBD."""
    with open(local.run.path(Run.DRILL_IMAGE), "rb", buffering=0) as image:
        writes, boots = struct.unpack("<II", os.pread(image.fileno(), 8, SECTOR))
    return writes, boots


def start_error(call: Call, since: float) -> str:
    """QEMU's last message, as a suffix for a reason."""
    error = qemu.last_error(call.runner, unit("vm", NAME), since)
    return f": {quoted(error)}" if error else ""


def _unlink(*files: str) -> None:
    for file in files:
        with suppress(FileNotFoundError):
            os.unlink(file)
            State.sync(os.path.dirname(file))  # the file must not outlast the drill's note


def _stop(call: Call, local: LocalNode) -> None:
    """Do not wait for systemd's job: during a shutdown it runs only after this command."""
    units, process = [unit("vm", NAME), unit("promote", NAME)], qemu.Process(local.run, NAME)
    if not process.gone(0):
        local.run.write(Run.STOPPING / NAME, "")
        with suppress(Failure), qemu.connect(local.run.root, NAME, 2.0) as qmp:
            qmp.execute("quit")
        if not process.gone(5.0):
            process.kill()
    enqueue(call.runner, "stop", units)
    end = clock.monotonic() + STOP_TIMEOUT
    while clock.monotonic() < end:
        if set(call.runner.query("systemctl", "is-active", *units).stdout.split()) <= {"inactive", "failed"}:
            break
        clock.sleep(2 * POLL_INTERVAL)
    enqueue(call.runner, "reset-failed", units[:1])


def remove(call: Call, local: LocalNode) -> None:
    """Remove whatever exists of the guest. Its configuration goes before its disk, so that kc-failover leaves it alone.

    A running guest is stopped even earlier: its unit reads the configuration, and would log an error without it.
    """
    if local.run.has(Run.DRILL_IMAGE) and local.run.has(Run.RUNNING / NAME):
        with suppress(OSError):
            local.run.write(Run.OFF / NAME, "")
            _stop(call, local)
    copies = [local.state.path(folder / f"vm/{NAME}.conf") for folder in (Var.GOOD, Var.GOOD_RUNNING)]
    _unlink(config_file(local.config), *copies)
    if os.path.exists(resource_file()) and (local.run.has(Run.DRILL_IMAGE) or NAME in kernel.read()):
        _stop(call, local)
        done = drbd.down(call.runner, NAME)
        if done.status and NAME in kernel.read():
            raise Failure(Exit.AGAIN, f"the drill's disk is still in use: {done.message}")
    _unlink(resource_file(), *copies)
    if local.run.has(Run.DRILL_IMAGE):
        image = local.run.path(Run.DRILL_IMAGE)
        loops = call.runner.query("losetup", "--noheadings", "--output", "NAME", "--associated", image)
        for device in loops.stdout.split():
            call.runner.do("losetup", "--detach", device)
    for tap in qemu.own_interfaces(NAME, kernel.interfaces_with("tun_flags")):
        call.runner.do("ip", "link", "delete", tap)
    markers.drop_ahead(call, local, NAME)
    for folder in (Var.SAME, Var.SPLIT_BRAIN):
        local.state.remove(folder / NAME)
    for name in [*(folder / NAME for folder in RUN_FILES), *local.run.below(Run.VM.folder(NAME))]:
        local.run.remove(name)
    for name in local.run.below(Run.DRILL_FILES):
        local.run.remove(name)
    call.wake("quorum")
