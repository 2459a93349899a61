"""The virtual pair: two machines with the real kernel, DRBD, LVM and KVM. uml.py has a quicker kind of node."""

from __future__ import annotations

import base64
import contextlib
import os
import shutil
import subprocess
import time
from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from statistics import median

from tests.lab import build, isolate, net, pair, setup, speed
from tests.lab.forgetting import ForgettingDisks
from tests.lab.pair import NETWORKS, NODES, VMS, Dots, Network
from tests.lab.progress import report_progress
from tests.lab.virtual_image import SUITE, base, root_disk, run
from tests.lab.virtual_node import Node, Qemu, accelerator, devices, direct_boot, slow_clock

GUEST_MIB = 4
TICKS = 9  # two writes a second; each costs an emulated node many switches into KVM and back
DISKS = {vm: f"/dev/vg0/{vm}" for vm in VMS}
SEVERAL, WRITTEN = 3, 2  # a guest with several volumes writes the first two, and leaves the last idle
METADATA = 40 << 10  # bytes at the end of such a small volume
VOLUME_OFFSET = 1 << 20  # LVM's data begin there
BOOT = 120.0
KEEP = 86400.0
# At speed.REFERENCE. With a true clock, an idle emulated node with two guests would be busy all the time.
CLOCK_FACTOR = 4
STEADY = {"storage=up", "production=up", "ping=up", "trace=up", "unbroken=yes", "steady=yes"}
DIAGNOSIS = (
    "kc-status; cat /run/kisscluster/links /proc/drbd; systemctl --failed --no-legend; "
    "journalctl -b -n 80 --no-pager"
)


def clock_factor(suite: str = SUITE) -> int:
    """How many times slower emulated clocks must run, so that periodic work leaves the nodes most of their time."""
    base(suite=suite)  # its build takes minutes, in which the load may change
    return max(1, round(CLOCK_FACTOR * median(speed.slowdown() for _ in range(3))))


class VirtualPair:
    """Two nodes; see pair.Pair. Whatever they write lies in memory and vanishes with this process."""

    # MiB of each. A guest has a disk of its own, so that a test can fail it, and can read it while the node is off.
    disks: Mapping[str, int] = dict.fromkeys(VMS, (SEVERAL + 1) * GUEST_MIB)
    disk_prefix = "/dev/vd"
    guests: Mapping[str, object] = setup.KVM_GUESTS
    nodes: Sequence[str] = NODES
    boot_seconds = BOOT
    always_emulated = False  # also if this machine's KVM nests

    def __init__(self, deb: Path | None = None, more: Sequence[str] = (), slower: int = 1, forgets: int | None = None,
                 suite: str = SUITE, volumes: int = 1) -> None:
        """`slower`: how many times slower the nodes' clocks run. Only emulated clocks can.

        `forgets`: a seed. With it, a power loss costs each disk some of its unflushed writes.
        `volumes`: how many each guest has.
        """
        self.forgets, self.caches = forgets, dict[str, ForgettingDisks]()
        self.forgotten: Counter[str] = Counter()  # blocks, by disk
        self.base = base(more, suite)
        self.accel = "tcg" if self.always_emulated else accelerator(self.base)
        self.slower, self.created = slower if self.accel == "tcg" else 1, time.monotonic()
        self.slowdown = max(1.0, speed.slowdown())
        self.volumes, self.written = volumes, min(volumes, WRITTEN)
        self.roots = {node: self._root(node, deb) for node in self.nodes}
        self.directory = _memory_disk()
        self.net = net.Net("virtual")
        isolate.on_exit(self.close)
        self.printed: dict[str, Dots] = defaultdict(Dots)
        self.reports: dict[str, list[str]] = defaultdict(list)  # by guest: what it printed between its dots
        self.before = dict.fromkeys(VMS, 0)
        self.taps = {node: {network: self.net.plug_tap(node, network) for network in NETWORKS} for node in self.nodes}
        self.machines: dict[str, Node] = {}
        self.unplugged: set[tuple[str, Network]] = set()
        self.failed: set[tuple[str, str]] = set()  # emulated disks, by node and guest
        self.paused: set[str] = set()
        self.started = dict.fromkeys(NODES, 0)
        try:
            for node in self.nodes:
                self._make_disks(node)
                self._start(node)
            for node in self.nodes:
                self._wait_for_agent(node)
        except BaseException:
            self.close()
            raise

    def _root(self, node: str, deb: Path | None) -> Path:
        return root_disk(self.base, deb)

    def _machine(self, node: str) -> list[str]:
        return direct_boot(node, NODES.index(node) + 1, self.base, self.accel)

    def _make_disk(self, path: Path) -> None:
        with path.open("wb") as disk:
            disk.truncate(self.disks[path.stem] << 20)

    def _make_root(self, node: str) -> None:
        directory, root = self.directory / node, self.roots[node]
        if self.forgets is None:
            run("qemu-img", "create", "-q", "-f", "qcow2", "-b", root, "-F", "raw", directory / "root.qcow2")
        else:
            run("cp", "--sparse=always", root, directory / "root.raw")

    def _make_disks(self, node: str) -> None:
        (self.directory / node).mkdir()
        self._make_root(node)
        for name in self.disks:
            self._make_disk(self.directory / node / f"{name}.raw")

    def _launch(self, node: str) -> Node:
        directory = self.directory / node
        disks = [*directory.glob("root.*"), *(directory / f"{name}.raw" for name in self.disks)]
        address: Callable[[Path], str] = str
        if self.forgets is not None:
            self.caches[node] = ForgettingDisks(disks, f"{self.forgets} {node} {self.started[node]}")
            address = self.caches[node].address
        command = self._machine(node) + devices(node, NODES.index(node) + 1, directory, disks, self.taps[node], address)
        command[:0] = slow_clock(self.slower, time.monotonic() - self.created)
        return Qemu(node, directory, self.net.enter(*command), partial(self._note_dots, node))

    def _qemu(self, node: str) -> Qemu:
        machine = self.machines[node]
        assert isinstance(machine, Qemu), "only an emulated node can do that"
        return machine

    def _start(self, node: str) -> None:
        self.machines[node] = self._launch(node)
        self.started[node] += 1
        for network in NETWORKS:
            if (node, network) in self.unplugged:
                self.cable(node, network, False)
        for vm in VMS:
            if (node, vm) in self.failed:
                self._qemu(node).fail_disk(vm, True)

    def _note_dots(self, node: str, vm: str, count: int, report: str) -> None:
        self.reports[vm].append(report)
        self.printed[vm].add(node, count)

    def _wait_for_agent(self, node: str) -> None:
        self.wait(self.machines[node].answers, self.boot_seconds, f"{node} answers")

    def booted(self, node: str) -> None:
        """Wait until a node has finished its boot."""
        self._wait_for_agent(node)
        self.run(node, "systemctl is-system-running --wait", timeout=self.boot_seconds, check=False)

    def booted_without_volumes(self, node: str, timeout: float) -> None:
        """booted() waits until systemd has no job. But each tick starts kc-adjust while a volume is missing."""
        self.run(node, "until systemctl -q is-active multi-user.target; do sleep 2; done", timeout)

    def run(self, node: str, command: str, timeout: float = 30, check: bool = True
            ) -> subprocess.CompletedProcess[str]:
        """Run a shell command as root inside a node."""
        done = self.machines[node].run(command, timeout * self.slowdown)
        if check and done.returncode:
            raise AssertionError(f"{node}: {command}: exit {done.returncode}: {done.stdout}{done.stderr}")
        return done

    def both(self, command: str, timeout: float = 60) -> list[str]:
        """Run a command on both nodes at the same time, and return their output."""
        with ThreadPoolExecutor(len(NODES)) as pool:
            return [done.stdout for done in pool.map(lambda node: self.run(node, command, timeout), self.nodes)]

    def write(self, node: str, path: str, text: str, mode: int = 0o644) -> None:
        """Write a file inside a node."""
        done = self.machines[node].run(f"mkdir -p $(dirname {path}); umask 077; cat > {path} && chmod {mode:o} {path}",
                                       30 * self.slowdown, text)
        if done.returncode:
            raise AssertionError(f"{node}: cannot write {path}: {done.stderr}")

    def read(self, node: str, path: str) -> str:
        """Read a file inside a node."""
        return self.run(node, f"cat {path}").stdout

    def power_off(self, node: str, *more: str) -> None:
        """Pull the plug, of all these nodes at the same moment."""
        machines = {name: self.machines.pop(name) for name in (node, *more)}
        for machine in machines.values():
            machine.cut_power()
        for name, machine in machines.items():
            machine.close()
            self.paused.discard(name)
            self.started[name] += machine.resets
            if name in self.caches:
                self.forgotten.update(self.caches.pop(name).lose_power())

    def power_on(self, node: str) -> None:
        """Boot again; returns when commands can be run."""
        self.switch_on(node)
        self._wait_for_agent(node)

    def switch_on(self, node: str) -> None:
        """Begin to boot, and return at once."""
        if node in self.machines:  # it has switched itself off
            self.power_off(node)
        self._start(node)

    def is_on(self, node: str) -> bool:
        """Has it power?"""
        return node in self.machines and self.machines[node].process.poll() is None

    def boots(self, node: str) -> int:
        """How often the node began to boot since this pair was created."""
        return self.started[node] + (self.machines[node].resets if node in self.machines else 0)

    def pause(self, node: str) -> None:
        """The whole node stands still."""
        self.paused.add(node)
        self.machines[node].pause(True)

    def resume(self, node: str) -> None:
        """End a pause."""
        self.machines[node].pause(False)
        self.paused.discard(node)

    def cable(self, node: str, network: Network, up: bool) -> None:
        """Pull a cable out (the node sees its carrier go) or put it back; a node that is off finds it so."""
        (self.unplugged.discard if up else self.unplugged.add)((node, network))
        if self.is_on(node):
            self._qemu(node).qmp("set_link", name=f"nic-{network}", up=up)

    def silence(self, node: str, network: Network, on: bool) -> None:
        """Drop the packets of that link while its carrier stays up, or stop doing so."""
        self.net.silence(node, network, on)

    def switch(self, up: bool) -> None:
        """Switch the LAN's switch off or on."""
        self.net.switch(up)

    def fail_disk(self, node: str, vm: str, failed: bool, empty: bool = False) -> None:
        """Make every read and write of the guest's disk fail, or attach the disk again."""
        attaches = not failed and self.is_on(node)
        if attaches:
            self.booted(node)
        if empty:
            self.run(node, f"drbdadm detach {vm}", check=False)  # it may be down
            with (self.directory / node / f"{vm}.raw").open("r+b") as disk:
                disk.seek(VOLUME_OFFSET)
                disk.write(bytes(self.volumes * GUEST_MIB << 20))
        self._set_errors(node, vm, failed)
        if attaches:
            create = f"drbdadm create-md --force {vm} && " if empty else ""
            # All under the lock: kc-adjust could attach the disk first, and a second attach then fails
            self.run(node, f"flock /run/kisscluster/lock/{vm} sh -c 'vgchange --activate y vg0 && "
                     f"lvchange --refresh /dev/vg0/{vm}* && {create}drbdadm adjust {vm}'", BOOT)
            self.wait(lambda: "Negotiating" not in self.read(node, "/proc/drbd"), BOOT, "all volumes are attached")

    def repair_disk(self, node: str, vm: str) -> None:
        """The guest's disk works again, but is not attached."""
        self._set_errors(node, vm, False)
        self.run(node, f"vgchange --activate y vg0 && lvchange --refresh /dev/vg0/{vm}*", BOOT)

    def install_empty_disks(self, node: str) -> None:
        """While that node is off."""
        for vm in VMS:
            self._set_errors(node, vm, False)
            self._make_disk(self.directory / node / f"{vm}.raw")

    def _set_errors(self, node: str, vm: str, failed: bool) -> None:
        """All volumes of the guest fail. DRBD notices that only for those that are used."""
        if self.is_on(node) and failed != ((node, vm) in self.failed):
            self._qemu(node).fail_disk(vm, failed)
        (self.failed.add if failed else self.failed.discard)((node, vm))

    def hang_disks(self, node: str, vm: str, hang: bool) -> None:
        """The guest's disk, or without `vm` all disks of the node, stop answering or answer again."""
        for position, name in enumerate(("root", *self.disks)):
            if vm in ("", name):
                self._qemu(node).hang_disk(position, hang)

    def console(self, node: str) -> str:
        """What its kernel has printed since the power came on."""
        return (self.directory / node / "console.log").read_text(errors="replace")

    def dots(self, vm: str) -> Dots:
        """What a guest printed so far."""
        return self.printed[vm]

    def acknowledged(self, vm: str) -> int:
        """How many writes the guest has seen confirmed. No copy in use may have fewer."""
        return self.before[vm] + len(self.printed[vm])

    def files(self, node: str, paths: Sequence[str]) -> dict[str, str] | None:
        """Read files without starting a process. None if the node does not answer soon."""
        if node in self.machines:
            self.machines[node].check_crash()
        if not self.is_on(node) or node in self.paused:
            return None
        return self.machines[node].files(paths, 2 * self.slowdown)

    def restart_count(self, vm: str, writes: int) -> None:
        """The guest is stopped, and its disk has gone back to so many writes."""
        self.before[vm] = writes - len(self.printed[vm])

    def data(self, node: str, vm: str, volume: int, size: int = (GUEST_MIB << 20) - METADATA) -> bytes:
        """The start of that node's copy of a volume, in whatever state the node is."""
        with (self.directory / node / f"{vm}.raw").open("rb") as disk:
            disk.seek(VOLUME_OFFSET + (volume * GUEST_MIB << 20))
            return disk.read(size)

    def counters(self, node: str, vm: str) -> list[int]:
        """On that node's copies of the volumes that the guest writes. They differ between two of its writes."""
        return [setup.count_on(self.data(node, vm, volume, 1024)) for volume in range(self.written)]

    def counter(self, node: str, vm: str) -> int:
        """The lowest of them."""
        return min(self.counters(node, vm))

    def has_equal_copies(self, vm: str) -> bool:
        """A running guest's copies differ while a write is on its way."""
        return all(len({self.data(node, vm, volume) for node in NODES}) == 1 for volume in range(self.volumes))

    def wait(self, predicate: Callable[[], object], timeout: float, what: str) -> float:
        """Wait until a predicate holds. The timeout grows if the machine has become slower since the pair's start."""
        return pair.wait(predicate, timeout * self.slowdown, what, factor=lambda: speed.slowdown() / self.slowdown)

    def close(self) -> None:
        """Leave nothing behind."""
        isolate.forget(self.close)
        while self.caches:
            self.caches.popitem()[1].close()
        for node in list(self.machines):
            self.power_off(node)
        for taps in self.taps.values():
            for tap in taps.values():
                net.ip("link", "delete", tap, netns=self.net.netns, check=False)
        self.net.close()
        if self.directory.is_mount():
            run("umount", "-l", self.directory)


def _memory_disk() -> Path:
    """A directory in memory that only this process sees: it dies with us, and fsync costs nothing."""
    isolate.enter()
    directory = Path("/run/kisscluster-lab")  # short, because a socket's path has at most 107 bytes
    directory.mkdir(exist_ok=True)
    run("mount", "-t", "tmpfs", "-o", "mode=0700,size=75%", "lab", directory)
    return directory


REHEARSAL = "/usr/local/lib/rehearsal.py"
REHEARSED = f"""\
[Service]
Environment=PYTHONPATH=/usr/share/kisscluster/lib
ExecStart=
ExecStart=/usr/bin/python3 {REHEARSAL}
"""


def make_volumes(nodes: VirtualPair, guest: bytes = b"", mebibytes: int = GUEST_MIB) -> None:
    """Create each guest's logical volumes as the playbook `vms` does. Each begins with the guest, so none is empty."""
    physical = {vm: nodes.disk_prefix + "bcdefg"[position] for position, vm in enumerate(VMS)}
    sector = base64.b64encode(guest or setup.guest(TICKS, nodes.written)).decode()
    lines = [f"vgcreate vg0 {' '.join(physical.values())}"]
    for vm in VMS:
        for name in (setup.backing_disk(vm, number) for number in range(nodes.volumes)):
            lines += [f"lvcreate --yes --wipesignatures=y --addtag=kisscluster --size={mebibytes}m --name={name} vg0 "
                      f"{physical[vm]}", f"echo {sector} | base64 -d | dd of=/dev/vg0/{name} conv=fsync status=none"]
    nodes.both(" && ".join(lines), BOOT)


def write_config(nodes: VirtualPair, guest: Mapping[str, object] = {}, /, **changes: object) -> None:
    """Write the configuration for scenarios. No rehearsal runs on that pair."""
    setup.write_config(nodes, DISKS, {**nodes.guests, **guest}, volumes=nodes.volumes, **changes)
    skip_rehearsals(nodes)


def skip_rehearsals(nodes: VirtualPair) -> None:
    for node in NODES:
        nodes.write(node, "/etc/systemd/system/kc-rehearse.service.d/lab.conf", REHEARSED)
        nodes.write(node, REHEARSAL, Path(__file__).with_name("virtual_rehearsal.py").read_text())
    nodes.both("systemctl daemon-reload")


def mirror(nodes: VirtualPair, disks: Sequence[str] = ()) -> None:
    """Bring DRBD up, and declare both copies of these volumes equal, by default of all."""
    disks = disks or [f"{vm}/{number}" for vm in VMS for number in range(nodes.volumes)]
    names = " ".join(sorted({disk.partition("/")[0] for disk in disks}))

    def all_are(state: str) -> bool:
        return all(nodes.read(node, "/proc/drbd").count(state) == len(disks) for node in NODES)

    nodes.both(f"drbdadm create-md --force {names} && drbdadm up {names}")
    nodes.wait(partial(all_are, "cs:Connected ro:Secondary/Secondary ds:Inconsistent/Inc"), 30, "DRBD connected")
    nodes.run(NODES[0], f"drbdadm new-current-uuid --clear-bitmap {' '.join(disks)}")
    nodes.wait(partial(all_are, "ds:UpToDate/"), 20, "each copy UpToDate")
    if not all_are("ds:UpToDate/UpToDate"):  # docs/dev/drbd.md, "Meta-data"
        nodes.run(NODES[0], f"drbdadm disconnect {names} && drbdadm connect {names}")
        nodes.wait(partial(all_are, "ds:UpToDate/UpToDate"), 30, "both copies UpToDate")


def all_up_to_date(nodes: VirtualPair, node: str) -> bool:
    """Does DRBD on that node see every guest's two copies good and connected?"""
    text = nodes.read(node, "/proc/drbd")
    return text.count("cs:Connected") == len(VMS) * nodes.volumes == text.count("ds:UpToDate/UpToDate")


def start(nodes: VirtualPair) -> None:
    """Start the cluster on both nodes and wait until every guest counts at home."""
    nodes.both("systemctl enable --now kisscluster.target")
    for vm in VMS:
        nodes.wait(partial(counts, nodes, vm, VMS[vm].home), 90 * nodes.slower, f"{vm} counts on {VMS[vm].home}")


def counts(nodes: VirtualPair, vm: str, node: str) -> bool:
    """Did that guest print something on that node within its last two seconds?"""
    return bool(nodes.dots(vm).after(time.monotonic() - 2 * nodes.slower, node))


def settled(nodes: VirtualPair) -> bool:
    """Does every guest write at home, and is each node ready for a failover?"""
    even, yields = ([f"/run/kisscluster/{folder}/{vm}" for vm in VMS] for folder in ("even", "yields"))
    return all(counts(nodes, vm, VMS[vm].home) for vm in VMS) and all(
        is_steady(nodes, node) and list(nodes.files(node, even + yields) or ()) == even and all_up_to_date(nodes, node)
        for node in NODES)


def _forget_old(used: Path) -> None:
    """Each state of the sources costs a gigabyte: keep what was used within a day."""
    now = time.time()
    os.utime(used)
    for path in build.lab_dir().glob("virtual-r*-*"):
        if path.stat().st_mtime < now - KEEP:
            shutil.rmtree(path, ignore_errors=True)


def steady(nodes: VirtualPair) -> None:
    """Wait until both nodes report all links as up and steady."""
    for node in NODES:
        nodes.wait(partial(is_steady, nodes, node), 120 * nodes.slower, f"{node} sees everything up and steady")


def is_steady(nodes: VirtualPair, node: str) -> bool:
    """Does that node see every link up, for long enough?"""
    found = nodes.files(node, ["/run/kisscluster/links"]) or {}
    return any(set(links.split()) >= STEADY for links in found.values())


def prepare(nodes: VirtualPair) -> None:
    """Wait for the boot of both nodes, and create the guests' volumes."""
    _forget_old(nodes.roots[NODES[0]].parent)
    for node in NODES:
        nodes.booted(node)
    report_progress(f"both nodes booted in {time.monotonic() - nodes.created:.0f} s")
    make_volumes(nodes)


@contextlib.contextmanager
def booted_pair(deb: Path | None, more: Sequence[str] = (), report: Callable[[str], object] = report_progress,
                slower: int = 1, forgets: int | None = None, suite: str = SUITE, volumes: int = 1
                ) -> Iterator[VirtualPair]:
    """Both nodes booted from nothing. They have the guests' volumes, and no configuration.

    `report` gets the nodes' story if something fails.
    """
    nodes = VirtualPair(deb, more, slower, forgets, suite, volumes)
    try:
        prepare(nodes)
        yield nodes
    except (AssertionError, subprocess.TimeoutExpired):
        report(story(nodes))
        raise
    finally:
        nodes.close()


def story(nodes: VirtualPair) -> str:
    """Both nodes' status and journal, for the report of a failure."""
    reports = []
    for node, machine in nodes.machines.items():
        try:
            done = machine.run(DIAGNOSIS, 30 * nodes.slowdown)
            reports.append(f"--- {node}\n{done.stdout}{done.stderr}")
        except (subprocess.TimeoutExpired, OSError):
            reports.append(f"--- {node} does not answer; the end of its console:\n{nodes.console(node)[-2000:]}")
    return "\n".join(reports)
