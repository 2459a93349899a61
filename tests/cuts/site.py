"""The pair for power cuts: two guests that number their blocks, on disks that forget."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Iterator

from tests.cuts import judge
from tests.demo import real
from tests.lab import drbd_common, package, pair, setup, speed, virtual
from tests.lab.pair import NODES, VMS
from tests.lab.progress import report_progress
from tests.lab.virtual import VirtualPair

VOLUME_MIB = 16
DATA = (VOLUME_MIB << 20) - 80 * setup.SECTOR  # without DRBD's meta-data (docs/dev/drbd.md, "Meta-data")
TICKS = 9  # between a guest's writes and their flush
PATIENCE = 600.0  # seconds
PACKAGES = ("ansible-core", "git")  # for kc-configure
POOL = "vg1"  # for new guests
DEADTIME = 4


class CutPair(VirtualPair):
    disks = {**dict.fromkeys(VMS, (virtual.SEVERAL + 1) * VOLUME_MIB), "spare": 64}


class Finding(AssertionError):
    """A promise about the data is broken."""


class Site:
    def __init__(self, nodes: VirtualPair) -> None:
        self.nodes = nodes

    def run(self, node: str, command: str) -> str:
        return self.nodes.run(node, command, PATIENCE).stdout

    def wait(self, predicate: Callable[[], object], what: str, every: float = 1.5) -> None:
        pair.wait(predicate, PATIENCE, what, every, speed.slowdown)

    def text(self, node: str, path: str) -> str:
        """Empty if the file is missing, or the node does not answer."""
        return (self.nodes.files(node, [path]) or {}).get(path, "")

    def copy(self, node: str, vm: str, start: int = 0, size: int = DATA) -> bytes:
        """Read from outside, so the node may be off."""
        with (self.nodes.directory / node / f"{vm}.raw").open("rb") as disk:
            disk.seek(virtual.VOLUME_OFFSET + start)
            return disk.read(size)

    def differences(self, vm: str) -> set[int]:
        return judge.differing_blocks(*(self.copy(node, vm) for node in NODES))

    def place(self, vm: str) -> str:
        dot = self.nodes.dots(vm).last()
        assert dot
        return dot.node

    def wait_for_flushes(self, *vms: str) -> None:
        """Two of each guest, because the first report may be incomplete."""
        now = time.monotonic()
        self.wait(lambda: all(len(self.nodes.dots(vm).after(now)) >= 2 for vm in vms), f"flushes of {vms}", 0.05)

    def wait_until_mirrored(self, *vms: str) -> None:
        """Until both nodes say that either could take these guests over."""
        marks = [f"{real.RUN}even/{vm}" for vm in vms]
        hindrances = [f"{folder}/{vm}" for vm in vms for folder in (f"{real.RUN}yields", "/var/lib/kisscluster/ahead")]

        def is_ready(node: str) -> bool:
            found = self.nodes.files(node, [*marks, *hindrances]) or {}
            return set(found) == set(marks) and set(self.text(node, f"{real.RUN}links").split()) >= virtual.STEADY

        self.wait(lambda: all(map(is_ready, NODES)), f"two good copies of {vms}")

    def check_flushed(self, node: str, vm: str) -> None:
        boots = judge.flushes(list(self.nodes.reports[vm]))  # before the disk: the guest still writes
        assert boots, f"{vm} has reported no flush"
        if lost := judge.lost_blocks(self.copy(node, vm), boots):
            raise Finding(f"{vm} has lost {len(lost)} flushed blocks on {node}: {lost[:10]}")

    def check_kernel(self, node: str) -> None:
        if faults := judge.kernel_faults(self.nodes.console(node)):
            raise Finding(f"the kernel of {node} logs: {faults[0]}")

    def check(self) -> None:
        """The pair must recover by itself. Then both copies are judged."""
        self.wait_until_mirrored(*VMS)
        self.wait_for_flushes(*VMS)
        for node in NODES:
            self.check_kernel(node)
            for vm in VMS:
                self.check_flushed(node, vm)
        for vm in VMS:
            if differing := self.differences(vm):
                self.wait_for_flushes(vm)  # writes may have been on their way
                if lasting := sorted(differing & self.differences(vm)):
                    raise Finding(f"the copies of {vm} differ in {len(lasting)} blocks: {lasting[:10]}")


@contextlib.contextmanager
def running_site(seed: int, plant: str = "true", volumes: int = 1) -> Iterator[Site]:
    """With an odd seed, resyncs use checksums. `plant`: a command for both nodes, before DRBD and the cluster start."""
    nodes = CutPair(deb=package.deb(), more=PACKAGES, slower=virtual.clock_factor(), forgets=seed, volumes=volumes)
    try:
        for node in NODES:
            nodes.booted(node)
            nodes.write(node, drbd_common.PATH, drbd_common.with_checksums() if seed % 2 else drbd_common.installed())
        guest = setup.boot_sector("numbering_guest.s", blocks=judge.BLOCKS, stride=judge.STRIDE, ticks=TICKS)
        virtual.make_volumes(nodes, guest, VOLUME_MIB)
        virtual.write_config(nodes, {"disk": "virtio"}, **real.settings(DEADTIME), failback="manual")
        nodes.both(f"vgcreate -s 1M {POOL} /dev/vdd && sync /dev/vdd && {plant}", PATIENCE)  # LVM does not flush
        virtual.mirror(nodes)
        nodes.both("systemctl mask --no-reload kc-notify.timer kc-night.timer", PATIENCE)  # they slow each recovery
        nodes.both("systemctl enable --now --no-block kisscluster.target && sync", PATIENCE)
        site = Site(nodes)
        site.check()
        yield site
    except AssertionError:
        report_progress(virtual.story(nodes))
        raise
    finally:
        nodes.close()
