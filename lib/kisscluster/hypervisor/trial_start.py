"""A rehearsal's trial start: the guest's real QEMU command, paused, with empty disks and in private namespaces."""

import os
import re
import shlex
import socket
import struct
from collections.abc import Iterator
from contextlib import suppress
from typing import NamedTuple

from kisscluster.base import clock
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import SHELL, Runner, Running
from kisscluster.base.state import system_path
from kisscluster.base.state_names import Run
from kisscluster.hypervisor import firmware, qemu
from kisscluster.hypervisor.hardware import Volumes
from kisscluster.hypervisor.qmp import Qmp

UNSHARE = ("unshare", "--mount", "--net", "--", *SHELL)
# An `extra` that may take a resource from the host, another program or the running guest is left out.
SHARED = re.compile(
    r"(?:^|[\s:,=])(?:file|unix|pipe|nbd|rbd):|\b(?:path|host|hostdev|hostaddr|fd)=|://|vfio|/dev/|(?:^|\s)-D\b"
)
PCI = re.compile(r"([0-9a-f]{4,}:)?([0-9a-f]{2}:[0-9a-f]{2}\.[0-7])")
READ_ONLY = re.compile(r"media=cdrom|\bread-?only=on")
DISK = re.compile(r"\bfile(name)?=|^--?(hd[a-d]|fd[ab]|sd|pflash|mtdblock)$")
LOCKED = re.compile(r'Failed to get ".*" lock|Is another process using')
SETUP_ERROR = re.compile(r"(?:unshare|mount|mkdir|install|/bin/sh)\b.*")  # errors from the setup script, not from QEMU


class Trial(NamedTuple):
    why: str = ""  # QEMU's error, if it failed
    stays: str = ""  # why the guest could not migrate, if so
    ports: tuple[str, ...] = ()  # listening sockets, such as `tcp 127.0.0.1:5901`
    whole: bool = True  # was `extra` included?
    version: str = ""  # QEMU's version


def _setup_script(vm: Vm, run_dir: str, addresses: list[str], hidden: list[str], disks: int) -> str:
    """Return the script that hides the same folders as the guest's unit, builds an isolated LAN and starts QEMU."""
    where = qemu.folder(run_dir, vm.name)
    modes = {"/tmp": "1777", "/var/tmp": "1777"}
    hide = [f"test ! -d {dir} || mount -t tmpfs -o mode={modes.get(dir, '0')} tmpfs {dir}" for dir in hidden]
    network = ["link set lo up", *(f"address add {address} dev lo" for address in addresses)]
    network += [f"link add {bridge} type bridge" for bridge in sorted(set(vm.cards.values()))]
    command = qemu.command(vm, run_dir, Volumes([""] * disks))
    tpm = [shlex.join(firmware.tpm(vm, where, f"dir={where}"))] if vm.tpm == "yes" else []
    own = shlex.quote(os.path.dirname(where))
    lines = [
        "set -e",
        *hide,
        f"mkdir -p {own}",
        f"mount -t tmpfs -o mode=0755 tmpfs {own}",
        f"install -d -m 0750 -o {qemu.user(vm)} -g {qemu.user(vm)} {shlex.quote(where)}",
        f"printf '%s\\n' {shlex.join([*network, *qemu.taps(vm)])} | ip -force -batch - 2>&- || :",
        *tpm,
        f"exec {shlex.join(command)} -S",
    ]
    return "\n".join(lines)


def takes(extra: str) -> bool:
    """Does `extra` name a resource that we must not open? A writable disk file may be in use, and cannot be shared."""
    written = [word for word in shlex.split(extra) if not READ_ONLY.search(word)]
    return bool(SHARED.search(extra)) or any(map(DISK.search, written))


def parts(extra: str) -> list[str]:
    """Split `extra` at blanks, commas and equals signs, so that each file or device is one item."""
    return [part for word in shlex.split(extra) for part in re.split("[,=]", word)]


def missing_device(extra: str) -> str:
    """Return the first missing host device in `extra`. Such devices cannot be tried, but they must exist."""
    words = parts(extra)
    devices = [word for word in words if word.startswith("/dev/")]
    devices += [f"/sys/bus/pci/devices/{found[1] or '0000:'}{found[2]}" for found in map(PCI.fullmatch, words) if found]
    return next((device for device in devices if not os.path.exists(system_path(device))), "")


def spare_memory(vm: Vm) -> Vm:
    """Make the trial harmless to running guests: allocate no memory in advance and take no shared resource."""
    extra = "" if takes(vm.extra) else re.sub(r"\b(prealloc|mem-lock)=(on|yes|true)\b", r"\1=off", vm.extra)
    return vm._replace(extra=re.sub(r"(^|\s)--?mem-prealloc(?=\s|$)", "", extra))


def attempt(runner: Runner, vm: Vm, run_dir: str, addresses: list[str], hidden: list[str], disks: int) -> Trial:
    """Start QEMU, query it and kill it. Raises Failure if the trial itself is not possible."""
    run_dir += f"/{Run.REHEARSAL}"  # must not be mistaken for the real guest's sockets
    tried, end = spare_memory(vm), clock.monotonic() + runner.timeout
    whole = bool(tried.extra) or not vm.extra
    script = _setup_script(tried, run_dir, addresses, hidden, disks)
    if not runner.announce(f"{shlex.join(UNSHARE[:-1])} {shlex.quote(script)}"):
        return Trial()
    qemu.room_for_queues()
    try:
        program = Running(UNSHARE, script)
    except OSError as error:
        raise Failure(Exit.UNAVAILABLE, f"{UNSHARE[0]}: {error.strerror}") from None
    with program:
        socket_of = f"/proc/{program.pid}/root{qemu.folder(run_dir, vm.name)}/qmp"
        while not program.ended(0.005):
            if clock.monotonic() > end:
                raise Failure(Exit.TIMEOUT, f"{vm.name}: its QEMU did not answer within {runner.timeout:g} s")
            with suppress(Failure), Qmp(socket_of, end - clock.monotonic()) as qmp:
                stays = "; ".join(qmp.execute("query-migrate").get("blocked-reasons", []))
                release = qmp.execute("query-version").get("qemu", {})
                version = ".".join(str(release.get(part)) for part in ("major", "minor", "micro"))
                return Trial("", stays, tuple(listening(program.pid)), whole, version)
        stderr = " ".join(" ".join(qemu.complaints(program.result().stderr)).split())
    if SETUP_ERROR.match(stderr):
        if "not permitted" in stderr:
            raise Failure(Exit.PERMISSION, f"{stderr}: are you root?")
        raise Failure(Exit.UNAVAILABLE, stderr)
    if LOCKED.search(stderr):
        return Trial(whole=whole)
    return Trial(stderr or "QEMU exited without a message", whole=whole)


def listening(process: int | str = "self") -> Iterator[str]:
    """Yield the listening sockets in the process's network namespace, such as `tcp 127.0.0.1:5901`."""
    for name, waits in (("tcp", "0A"), ("tcp6", "0A"), ("udp", "07"), ("udp6", "07")):
        with suppress(OSError), open(f"/proc/{process}/net/{name}", encoding="ascii") as stream:
            for line in list(stream)[1:]:
                words = line.split()
                if words[3] == waits:
                    yield f"{name[:3]} {_address(words[1])}"


def _address(word: str) -> str:
    """The kernel prints an address as 32-bit words in host byte order."""
    digits, port = word.split(":")
    packed = b"".join(struct.pack("=I", int(digits[at : at + 8], 16)) for at in range(0, len(digits), 8))
    family = socket.AF_INET if len(packed) == 4 else socket.AF_INET6
    return f"{socket.inet_ntop(family, packed)}:{int(port, 16)}"
