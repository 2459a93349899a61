"""Read the kernel's state: DRBD (docs/dev/drbd.md, "/proc/drbd"), interfaces, free space, memory, processors."""

import os
import re
from typing import TYPE_CHECKING

from kisscluster.base.finding import Finding, finding
from kisscluster.base.state import State, system_path
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, Drbd
from kisscluster.cluster.decide.drbd_version import unfit_drbd, version_in

if TYPE_CHECKING:
    from kisscluster.base.cpu_model import Processor

VERIFYING = ("VerifyS", "VerifyT")
# A folder is nearly full below a tenth of its size, or below the nearest of these bounds
LOW_BYTES, LOW_FILES = (1 << 20, 1 << 30), (100, 10_000)


def proc_drbd() -> str:
    return os.environ.get("KC_PROC_DRBD", "/proc/drbd")


def by_res() -> str:
    return os.environ.get("KC_BY_RES", "/dev/drbd/by-res")


def usermode_helper() -> str:
    return os.environ.get("KC_USERMODE_HELPER", "/sys/module/drbd/parameters/usermode_helper")


def text_of(file: str, limit: int = -1) -> str:
    """Read at most `limit` characters. An unreadable file counts as empty."""
    try:
        with open(file, encoding="ascii", errors="replace") as stream:
            return stream.read(limit)
    except OSError:
        return ""


def drbd_version() -> str:
    """Empty if the module is not loaded."""
    return version_in(text_of(proc_drbd(), 256))


def foreign_drbd() -> str:
    """Such as "DRBD 9.3.5". Empty if DRBD 8.4 is loaded, or none."""
    return unfit_drbd(version) if (version := drbd_version()) else ""


def parse(text: str) -> dict[int, Drbd]:
    """The devices by minor, without unconfigured ones and those in a state that DRBD 8.4 does not have."""
    out: dict[int, Drbd] = {}
    if (version := version_in(text.partition("\n")[0])) and unfit_drbd(version):
        return out  # DRBD 9 may imitate these lines, but no guest must start on it
    for line in text.splitlines():
        # `10: cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----`, without the C while it is StandAlone
        minor, *fields = line.split() or [""]
        if fields and fields[0].startswith("cs:"):
            parts = [part.partition(":")[2] for part in fields[:3]]
            # An online verify changes no decision, so it counts as Connected
            parts[0] = "Connected" if parts[0] in VERIFYING else parts[0]
            if state := Drbd.parse(" ".join([*parts, fields[-1][0]])):
                out[int(minor.rstrip(":"))] = state
    return out


def minors(folder: str) -> dict[str, list[int]]:
    """The minors of each resource that is up, from its links VOLUME -> .../drbdMINOR."""
    out: dict[str, list[int]] = {}
    for name in State(folder).names("."):
        try:
            volumes = os.listdir(f"{folder}/{name}")
            targets = [os.path.basename(os.readlink(f"{folder}/{name}/{volume}")) for volume in volumes]
        except OSError:
            continue
        found = [int(target[4:]) for target in targets if target.startswith("drbd") and target[4:].isdecimal()]
        if found:
            out[name] = found
    return out


def read() -> dict[str, Drbd]:
    """The state of each resource whose volumes are all up."""
    devices = parse(text_of(proc_drbd()))
    named = minors(by_res()).items()
    return {
        name: Drbd.worst([devices[one] for one in numbers]) for name, numbers in named if set(numbers) <= devices.keys()
    }


def exists(disk: str) -> bool:
    """A disk below DRBD. udev creates the name of a logical volume once that is ready."""
    return os.path.exists(system_path(disk))


def _device(volume: str) -> str:
    return os.path.basename(os.path.realpath(f"{by_res()}/{volume}"))


def is_attached(volume: str) -> bool:
    """`volume`: such as web1/0."""
    device = _device(volume)
    states = parse(text_of(proc_drbd())).items()
    return any(device == f"drbd{minor}" and state.disk not in FAILED_DISK for minor, state in states)


def _counter(what: str, text: str) -> dict[int, int]:
    """A counter of /proc/drbd, by minor. Amounts of data are in KiB."""
    minor, out = 0, dict[int, int]()
    for line in text.splitlines():
        if device := re.match(r"\s*(\d+): cs:", line):
            minor = int(device[1])
        elif found := re.search(rf" {what}:(\d+)", line):
            out[minor] = int(found[1])
    return out


def out_of_sync() -> dict[str, int]:
    """MiB of each guest's disks that the peer's copy lacks, according to this node."""
    behind, named = _counter("oos", text_of(proc_drbd())), minors(by_res()).items()
    return {
        name: -(-sum(behind[one] for one in numbers) // 1024) for name, numbers in named if set(numbers) <= set(behind)
    }


def marked_volumes(name: str) -> list[str]:
    """Such as web1/1. They are primary only here, and count as in sync, but DRBD knows of blocks that differ."""
    text = text_of(proc_drbd())  # once: a resync that ends between two reads would look skipped
    marked = {minor for minor, kib in _counter("oos", text).items() if kib}
    states = [(minor, one) for minor, one in parse(text).items() if minor in marked]
    devices = {f"drbd{minor}" for minor, one in states if one.even and one.primary and one.peer_role == "Secondary"}
    return _volumes_on(name, devices)


def idle_volumes(name: str) -> list[str]:
    """Such as web1/1. DRBD has accepted no request for them that is still open."""
    counts = _counter("ap", text_of(proc_drbd()))
    return _volumes_on(name, {f"drbd{minor}" for minor, count in counts.items() if not count})


def _volumes_on(name: str, devices: set[str]) -> list[str]:
    volumes = [f"{name}/{number}" for number in State(by_res()).names(name)] if devices else []
    return sorted(volume for volume in volumes if _device(volume) in devices)


def devices_below(device: str) -> list[str]:
    """The block devices that store its data. All are named as in sysfs, such as dm-3."""
    block = State(system_path("/sys/class/block"))
    if block.has(f"{device}/partition"):
        return [os.path.basename(os.path.dirname(os.path.realpath(block.path(device))))]
    return block.names(f"{device}/slaves")


def is_verifying(minor: int) -> bool:
    return bool(re.search(rf"^ *{minor}: cs:Verify", text_of(proc_drbd()), re.M))


class Log:
    """The kernel's log from now on, or with SEEK_SET all of it. Raises OSError if it cannot be read."""

    def __init__(self, start: int = os.SEEK_END) -> None:
        self.file = os.open(os.environ.get("KC_KMSG", "/dev/kmsg"), os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        os.lseek(self.file, 0, start)

    def read(self) -> str:
        parts = []
        while True:
            try:
                found = os.read(self.file, 8192)
            except BlockingIOError:
                break
            except BrokenPipeError:
                continue  # some were overwritten before they were read
            if not found:
                break
            parts.append(found)
        return b"".join(parts).decode("utf-8", "replace")


def past_log() -> str:
    """All that the kernel's log still holds. Empty if it cannot be read."""
    try:
        log = Log(os.SEEK_SET)
        try:
            return log.read()
        finally:
            os.close(log.file)
    except OSError:
        return ""


def written(name: str) -> dict[int, int]:
    """KiB written to this node's copy of each of a guest's volumes since it came up."""
    disks = _counter("dw", text_of(proc_drbd()))
    mine = {int(os.path.basename(path)): os.path.basename(os.readlink(path))[4:] for path in volumes(name)}
    return {volume: disks[int(minor)] for volume, minor in mine.items() if minor.isdecimal() and int(minor) in disks}


def is_frozen(name: str) -> bool:
    """A resource that DRBD does not list counts as frozen."""
    state = read().get(name)
    return state is None or state.frozen


def volumes(name: str) -> list[str]:
    """The devices of a guest's disks, in order. Empty if its resource is not up."""
    found = [volume for volume in State(by_res()).names(name) if volume.isdecimal()]
    return [f"{by_res()}/{name}/{volume}" for volume in sorted(found, key=int)]


def resource_file(name: str) -> str:
    """Its text. A failover should not wait for drbdadm."""
    return text_of(system_path(f"/etc/drbd.d/{name}.res"))


def is_created(name: str) -> bool:
    """The resource has its devices, with or without disks."""
    return bool(volumes(name))


def device_size(device: str) -> int:
    """Bytes of a block device such as drbd10, or 0. They are read from sysfs, because only a primary can be opened."""
    return int(text_of(system_path(f"/sys/class/block/{device}/size")) or 0) * 512


def sizes(name: str) -> dict[int, int]:
    """Bytes by volume."""
    out = {}
    for path in volumes(name):
        device = os.path.realpath(path)
        out[int(os.path.basename(path))] = device_size(os.path.basename(device)) or os.stat(device).st_size
    return out


def interfaces_with(file: str) -> list[str]:
    """The interfaces that have this file in sysfs: `bridge`, `tun_flags` (a guest's) or `master` (a bridge port)."""
    root, folder = State(system_path("")), "sys/class/net"
    return [name for name in root.names(folder) if root.has(f"{folder}/{name}/{file}")]


def switched_off(interfaces: list[str]) -> list[str]:
    """The interfaces that are administratively down: IFF_UP is not set."""
    folder = system_path("/sys/class/net")
    return [name for name in interfaces if not int(text_of(f"{folder}/{name}/flags") or "1", 16) & 1]


def bridges() -> list[str]:
    return interfaces_with("bridge")


def mtu(interface: str) -> str:
    """Empty if there is no such interface."""
    return text_of(system_path(f"/sys/class/net/{interface}/mtu")).strip()


def mac(interface: str) -> str:
    """Empty if there is no such interface."""
    return text_of(system_path(f"/sys/class/net/{interface}/address")).strip()


def _queue_setting(device: str, name: str) -> str:
    """Empty for anything but a block device. A partition has the settings of its disk."""
    folder = system_path(f"/sys/class/block/{os.path.basename(os.path.realpath(system_path(device)))}")
    text = text_of(f"{folder}/queue/{name}") or text_of(f"{folder}/../queue/{name}")
    return text.strip() if device.startswith("/dev/") else ""


def sector_size(device: str) -> int:
    """Bytes of a block device's logical sector, or 0 for anything else."""
    return int(_queue_setting(device, "logical_block_size") or 0)


def writes_through(device: str) -> bool:
    """True if Linux knows of no volatile cache in or below the device."""
    return _queue_setting(device, "write_cache") == "write through"


def why_unwritable(folder: str, nearly: bool = False) -> Finding:
    """`nearly` also reports low space. The text has no numbers, or it would change with every tick."""
    try:
        stat = os.statvfs(folder)
    except OSError as error:
        return finding("state:unusable", folder=folder, error=error.strerror)
    if stat.f_flag & os.ST_RDONLY:
        return finding("state:readonly", folder)
    supplies = [(stat.f_bfree * stat.f_frsize, stat.f_blocks * stat.f_frsize, LOW_BYTES)]
    if stat.f_files:  # some file systems do not count their files
        supplies.append((stat.f_ffree, stat.f_files, LOW_FILES))
    if not all(free for free, _, _ in supplies):
        return finding("state:full", folder)
    low = any(free < min(max(least, total // 10), most) for free, total, (least, most) in supplies)
    return finding("space:low", folder) if nearly and low else Finding()


def memory() -> int:
    """Total MiB, or 0 if unknown."""
    found = re.match(r"MemTotal: *(\d+) kB", text_of(os.environ.get("KC_MEMINFO", "/proc/meminfo"), 100))
    return int(found[1]) // 1024 if found else 0


def available_memory() -> int:
    found = re.search(r"MemAvailable: *(\d+) kB", text_of(os.environ.get("KC_MEMINFO", "/proc/meminfo"), 400))
    return int(found[1]) // 1024 if found else 0


def processor() -> "Processor | None":
    """This machine's processor model, if known. The Ansible collection calls this, too."""
    from kisscluster.base.cpu_model import Processor  # few commands need it

    return Processor.from_cpuinfo(text_of(system_path("/proc/cpuinfo"), 65536))


def processors() -> int:
    return len(os.sched_getaffinity(0))
