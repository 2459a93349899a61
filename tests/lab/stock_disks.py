"""Stock nodes whose guests' disks are encrypted, are a RAID, or appear late. Only udev activates their volumes."""

from __future__ import annotations

import base64
import subprocess
import time
from collections.abc import Callable, Sequence

from tests.lab import setup, stock_image, stock_mirror, virtual
from tests.lab.pair import NODES, VMS
from tests.lab.stock import StockPair

MEMBERS = {"left": "11", "right": "12"}  # of a RAID, with their PCI slots
MEMBER_MIB = 64
PATIENCE = 900.0


class PairWithMembers(StockPair):
    """Each node has two further disks, which a test can plug in at any time."""

    def __init__(self, slower: int) -> None:
        self.plugged: dict[str, set[str]] = {node: set() for node in NODES}
        super().__init__(more=(*stock_mirror.ON_NODES, "mdadm", "cryptsetup"), slower=slower)
        self.volumes, self.written = virtual.SEVERAL, virtual.WRITTEN

    def _machine(self, node: str) -> list[str]:
        words = super()._machine(node)
        for name, slot in MEMBERS.items():
            file = self.directory / node / f"{name}.raw"
            with file.open("ab") as disk:
                disk.truncate(MEMBER_MIB << 20)
            words += ["-blockdev", f"driver=raw,node-name={name},file.driver=file,file.filename={file}"]
            if name in self.plugged[node]:
                words += ["-device", f"virtio-blk-pci,drive={name},serial={name},addr={slot}"]
        return words

    def play(self, acts: Sequence[Callable[..., None]], *more: object) -> None:
        """Call each act with this pair and `more`."""
        for act in acts:
            began = time.monotonic()
            try:
                act(self, *more)
            except (AssertionError, subprocess.TimeoutExpired):
                print(virtual.story(self))
                raise
            print(f"{act.__name__}: passed in {time.monotonic() - began:.0f} s", flush=True)

    def plug(self, node: str) -> None:
        for name in sorted(MEMBERS.keys() - self.plugged[node]):
            self._qemu(node).qmp("device_add", driver="virtio-blk-pci", drive=name, serial=name, addr=MEMBERS[name])
        self.plugged[node] = set(MEMBERS)

    def add_guests(self, guest: bytes = b"") -> None:
        """By hand, in the playbook's volume group. From now on the agent reports their dots."""
        sector = base64.b64encode(guest or setup.guest(virtual.TICKS, self.written)).decode()
        names = [setup.backing_disk(vm, number) for vm in VMS for number in range(self.volumes)]
        self.both(f"for name in {' '.join(names)}; do lvcreate --yes --size={virtual.GUEST_MIB}m --name=$name vg0 && "
                  f"(echo {sector} | base64 -d; head -c 4k /dev/zero) | dd of=/dev/vg0/$name conv=fsync || exit; done",
                  PATIENCE)
        setup.write_resources(self, virtual.DISKS, volumes=self.volumes)
        virtual.mirror(self)
        for node in NODES:
            self.write(node, "/etc/systemd/system/lab-agent.service", stock_image.AGENT_UNIT.replace(" --no-dots", ""))
            for vm in VMS:
                self.write(node, f"/etc/kisscluster/vm/{vm}.conf", setup.vm_conf(vm, **self.guests))
        self.both("systemctl daemon-reload; sync; systemd-run --on-active=1 systemctl restart lab-agent", PATIENCE)
        self.wait_for_writes(*NODES)  # a restart would lose a command's answer

    def counter(self, node: str, vm: str) -> int:
        """Only the node can read its volumes."""
        disks = (setup.backing_disk(virtual.DISKS[vm], number) for number in range(self.written))
        lines = (f"dd if={disk} bs=4k count=1 iflag=direct status=none | od -An -tu4 -j512 -N4" for disk in disks)
        return min(map(int, self.run(node, "; ".join(lines), PATIENCE).stdout.split()))

    def wait_until(self, node: str, line: str) -> None:
        """Seldom, because each command slows an emulated node."""
        self.run(node, f"until {line}; do sleep 5; done > /dev/null 2>&1", PATIENCE * self.slower)

    def wait_for_writes(self, *places: str) -> None:
        """Every guest has new writes confirmed on one of these nodes."""
        now = time.monotonic()
        self.wait(lambda: all(any(len(self.dots(vm).after(now, node)) > 2 for node in places) for vm in VMS),
                  PATIENCE, f"all guests write on {' or '.join(places)}")

    def uptime(self, node: str) -> int:
        return int(float(self.read(node, "/proc/uptime").split()[0]))

    def let_pass(self, node: str, seconds: int) -> None:
        """By that node's clock."""
        self.run(node, f"sleep {seconds}", 2 * seconds * self.slower)
