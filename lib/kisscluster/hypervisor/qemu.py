"""A guest's QEMU on this node: its process, user, socket folder, interfaces and error messages."""

import os
import pwd
import resource
import select
import shlex
import signal
import zlib
from contextlib import suppress
from typing import TYPE_CHECKING

from kisscluster.base.config import Vm
from kisscluster.base.config_text import contents
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.journal import STARTING_QEMU
from kisscluster.base.run import Completed, Runner
from kisscluster.base.state import RunState, system_path
from kisscluster.base.state_names import Run
from kisscluster.hypervisor.hardware import Volumes, arguments, queues

if TYPE_CHECKING:
    from kisscluster.hypervisor.qmp import Qmp

USER = os.environ.get("KC_VM_USER", "_kisscluster-vm")
FIRST_USER, USERS = 1_900_000_000, 1 << 27
AIO_MAX_NR = 1 << 20  # AIO events: 1,024 per disk and per QEMU
SNAPSHOT_SOCKET = "saved"  # in the guest's folder
MAX_TAP_MTU = 65521
INCOMING = ["-S", "-incoming", "defer"]  # QEMU waits for `migrate-incoming`, then for the memory, then for `cont`


def folder(run_dir: str, name: str) -> str:
    return f"{run_dir}/{Run.VM / name}"


def console_file(run_dir: str) -> str:
    """The same path for all guests: each unit mounts its own tmpfs on the folder."""
    return f"{run_dir}/{Run.CONSOLE}/output"


def has_console_folder(run_dir: str) -> bool:
    """Only that tmpfs limits the size of the files there."""
    return os.path.ismount(f"{run_dir}/{Run.CONSOLE}")


def tap(name: str, index: int) -> str:
    """Name the guest's tap interface in at most 15 characters."""
    short = name if len(name) <= 12 else name[:7] + f"{zlib.crc32(name.encode()):08x}"[:5]
    return f"{short}.{index}"


def own_interfaces(name: str, interfaces: list[str]) -> list[str]:
    """Select the guest's taps from `interfaces`, regardless of its current configuration."""
    stem = tap(name, 0)[:-1]
    return [one for one in interfaces if one.startswith(stem) and one[len(stem) :].isdecimal()]


def user(vm: Vm) -> str:
    """Give each guest its own UID, derived from its name, so that a compromised QEMU cannot reach other disks.

    systemd leaves this UID range unassigned (UIDs-GIDs). Guests with hardware 1 share one user. Boot tests use the
    first UID after the range.
    """
    shares_user = vm.hardware == 1 and not vm.boxed
    if shares_user or "KC_VM_USER" in os.environ:
        return USER
    if vm.boxed:
        return str(FIRST_USER + USERS)
    return str(FIRST_USER + zlib.crc32(vm.name.encode()) % USERS)


def connect(run_dir: str, name: str, timeout: float) -> "Qmp":
    from kisscluster.hypervisor.qmp import Qmp  # not needed to start a guest

    return Qmp(f"{folder(run_dir, name)}/qmp", timeout)


def answers(run_dir: str, name: str, timeout: float) -> bool:
    """QEMU answers only after it has set up all devices, so its start has then succeeded."""
    with suppress(Failure), connect(run_dir, name, timeout) as qmp:
        return bool(qmp.execute("query-status"))
    return False


def is_qemu(pid: int, name: str) -> bool:
    """Is this process the guest's QEMU, and not that of a guest whose name has the same prefix?

    The kernel keeps only 15 characters of a process name. The command line is complete, but empty in a dying process.
    """
    whole = f"kc-{name}".encode()
    if contents(f"/proc/{pid}/comm") != whole[:15] + b"\n":
        return False
    line = contents(f"/proc/{pid}/cmdline") if len(whole) >= 15 else b""
    return not line or name.encode() + b",process=" + whole in line.split(b"\0")


class Process:
    """The guest's QEMU, found by its pid file. A pidfd protects against PID reuse."""

    def __init__(self, run: RunState, name: str) -> None:
        self.fd = self.pid = -1
        try:
            pid = int(run.read(Run.PID.of(name)) or "")
            self.fd = os.pidfd_open(pid)
            if is_qemu(pid, name):
                self.pid = pid
            else:
                self.close()
        except (OSError, ValueError, OverflowError):  # QEMU can write anything there
            self.close()

    def gone(self, seconds: float) -> bool:
        if self.fd < 0:
            return True
        poll = select.poll()
        poll.register(self.fd, select.POLLIN)
        return bool(poll.poll(max(0.0, seconds) * 1000))

    def kill(self) -> None:
        with suppress(ProcessLookupError):
            signal.pidfd_send_signal(self.fd, signal.SIGKILL)

    def close(self) -> None:
        if self.fd >= 0:
            os.close(self.fd)
        self.fd = -1

    __del__ = close


def _ip(runner: Runner, lines: list[str], *options: str) -> Completed:
    return runner.do("ip", *options, "-batch", "-", given="".join(f"{line}\n" for line in lines))


def join_bridge(interface: str, bridge: str) -> str:
    """Return the ip(8) command. A port with a smaller MTU would drop large frames, and may lower the bridge's MTU."""
    try:
        mtu = int(contents(system_path(f"/sys/class/net/{bridge}/mtu")))
    except OSError:  # ip reports the missing bridge
        return f"link set dev {interface} master {bridge} up"
    return f"link set dev {interface} mtu {min(mtu, MAX_TAP_MTU)} master {bridge} up"


def taps(vm: Vm) -> list[str]:
    """Return the ip(8) commands that create the guest's taps and add them to their bridges."""
    out = []
    mode = "tap multi_queue" if queues(vm) > 1 else "tap"
    for index, bridge in vm.cards.items():
        name = tap(vm.name, index)
        out += [f"tuntap add dev {name} mode {mode} user {user(vm)}", join_bridge(name, bridge)]
    return out


def remove_taps(runner: Runner, vm: Vm) -> None:
    """QEMU leaves its taps behind. Errors for missing taps are ignored."""
    _ip(runner, [f"link delete {tap(vm.name, index)}" for index in range(len(vm.bridge))], "-force")


def prepare(runner: Runner, vm: Vm, run_dir: str, devices: list[str]) -> None:
    where, owner = folder(run_dir, vm.name), user(vm)
    if runner.announce(shlex.join(["install", "-d", "-m", "0750", "-o", owner, "-g", owner, where])):
        os.makedirs(where, exist_ok=True)
        os.chmod(where, 0o750)
        chown(owner, where, group=True)
    room_for_disks(runner)
    room_for_queues()
    for device in devices:
        if runner.announce(shlex.join(["chown", owner, device])):
            chown(owner, device)
    ended = _ip(runner, taps(vm))
    if ended.status:
        # Taps may be left over from an interrupted start.
        remove_taps(runner, vm)
        ended = _ip(runner, taps(vm))
    if ended.status:
        raise Failure(Exit.UNAVAILABLE, f"ip: {vm.name}'s interfaces: {ended.status}: {ended.message}")


def room_for_disks(runner: Runner) -> None:
    """Raise the AIO limit. Thirty guests use up the default of 65,536 events, and QEMU 7.2 then fails to start."""
    with suppress(OSError, ValueError), open(system_path("/proc/sys/fs/aio-max-nr"), "r+", encoding="ascii") as stream:
        if int(stream.read()) < AIO_MAX_NR and runner.announce(f"sysctl -w fs.aio-max-nr={AIO_MAX_NR}"):
            stream.seek(0)
            stream.write(f"{AIO_MAX_NR}\n")


def room_for_queues() -> None:
    """Raise the limit of open files, which QEMU 7.2 does not do itself. Each disk takes two for each vCPU."""
    most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def chown(owner: str, path: str, group: bool = False) -> None:
    if owner.isdecimal():
        os.chown(path, int(owner), int(owner) if group else -1)
        return
    try:
        found = pwd.getpwnam(owner)
    except KeyError:
        raise Failure(Exit.UNAVAILABLE, f"{owner}: no such user: is the package installed?") from None
    os.chown(path, found.pw_uid, found.pw_gid if group else -1)


def drop_privileges(vm: Vm) -> list[str]:
    """setpriv(1) execs the command that follows, so QEMU itself is the unit's main process."""
    owner = user(vm)
    groups = "--init-groups" if owner == USER else "--groups=kvm"
    drop = f"--reuid={owner} --regid={owner} {groups} --inh-caps=-all --bounding-set=-all --no-new-privs --"
    return ["setpriv", *drop.split()]


def command(vm: Vm, run_dir: str, volumes: Volumes) -> list[str]:
    names = [tap(vm.name, index) for index in range(len(vm.bridge))]
    log = console_file(run_dir) if has_console_folder(run_dir) else ""
    return [*drop_privileges(vm), "qemu-system-x86_64", *arguments(vm, folder(run_dir, vm.name), names, volumes, log)]


def complaints(text: str) -> list[str]:
    """Extract QEMU's error messages, without warnings and without the program name."""
    lines = [line for line in text.splitlines() if line.strip() and "warning: " not in line]
    return [line.removeprefix("qemu-system-x86_64: ") for line in lines]


def last_error(runner: Runner, unit: str, since: float) -> str:
    """Return the unit's last error from the journal. QEMU's own lines take priority."""
    runner.query("journalctl", "--sync")
    log = runner.query("journalctl", "-q", "-o", "cat", "-n", "30", f"--since=@{int(since)}", f"_SYSTEMD_UNIT={unit}")
    lines = [line for line in log.stdout.splitlines() if not line.endswith(STARTING_QEMU)]
    own = "\n".join(line for line in lines if line.startswith("qemu-system-"))
    return (complaints(own) or complaints("\n".join(lines)) or [""])[-1]
