"""A virtual pair whose clocks count a nanosecond for each instruction.

A busy node is then one processor of 1 GIPS, whatever this machine's speed. An idle node's clock follows ours, slowed.
The two nodes' clocks drift apart, so take both ends of an interval from one node.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from tests.lab import setup
from tests.lab.pair import NODES, VMS
from tests.lab.virtual import GUEST_MIB, SEVERAL, VOLUME_OFFSET, VirtualPair

MEMORY = 3072  # MiB
SLOWER = 12  # of an idle node's clock. A busy one is about as slow, so the nodes hear each other in time
LATE = 900.0  # seconds of a node's clock
LOOK = 0.25  # seconds of this machine's clock
ONE_WRITE_A_SECOND = 18  # ticks


def backing_disk(vm: str) -> str:
    return f"/dev/vg0/{vm}"


class CountedPair(VirtualPair):
    """Each guest of VMS has three volumes, all on one disk."""

    always_emulated = True
    boot_seconds = LATE

    def __init__(self, deb: Path | None, more: Sequence[str] = ()) -> None:
        self.disks = {"pv": (len(VMS) * SEVERAL + 2) * GUEST_MIB}
        super().__init__(deb, more, SLOWER, volumes=SEVERAL)
        self.slowdown *= SLOWER

    def _machine(self, node: str) -> list[str]:
        return [*super()._machine(node), "-m", str(MEMORY), "-icount", "shift=0,sleep=on"]

    def now(self, node: str) -> float:
        """Seconds since that node's boot, by its clock. Reading it starts no process."""
        found: Mapping[str, str] | None = self.files(node, ["/proc/uptime"])
        assert found, f"{node} does not answer"
        return float(found["/proc/uptime"].split()[0])

    def until(self, node: str, holds: Callable[[], object], what: str) -> float:
        """Wait for a condition, and return the time by that node's clock."""
        end = self.now(node) + LATE
        asked = time.monotonic()
        while not holds():
            time.sleep(LOOK)
            if time.monotonic() > asked + SLOWER:  # each question costs the node some instructions
                asked = time.monotonic()
                assert self.now(node) < end, f"not within {LATE:.0f} s: {what}"
        return self.now(node)

    def make_volumes(self) -> None:
        """One call of lvm creates them in a row. The guests are written from outside, which costs the nodes nothing."""
        names = [setup.backing_disk(vm, number) for vm in VMS for number in range(self.volumes)]
        lines = [f"vgcreate vg0 {self.disk_prefix}b"]
        lines += [f"lvcreate -y -an -Zn -Wn -L {GUEST_MIB}m -n {name} vg0" for name in names]
        for node in NODES:
            self.booted(node)
            self.write(node, "/root/volumes", "\n".join(lines) + "\n")
            with (self.directory / node / "pv.raw").open("r+b") as disk:
                for position in range(len(names)):
                    disk.seek(VOLUME_OFFSET + (position * GUEST_MIB << 20))
                    disk.write(setup.guest(ONE_WRITE_A_SECOND, self.written))
        self.both("lvm < /root/volumes && vgchange -ay vg0", LATE)
