"""A guest's UEFI variables pass through the page cache, and still reach the peer's disk within a second.

OVMF is too slow in an emulator within an emulator. So the firmware only halts, and the test programs the variables.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from kisscluster.hypervisor.hardware import FIRMWARE_VOLUME
from tests.demo import real
from tests.demo.real import PATIENCE, RUN
from tests.lab import flash, package, pair, speed, virtual
from tests.lab.pair import NODES, VMS, other
from tests.lab.virtual import VirtualPair

VM, SPARE = "web1", "web2"  # the variables take the volume of the spare guest
HOME, PEER = NODES
SOCKET = f"{RUN}vm/{VM}/qtest"
FIRST, SIZE = 4096, 600  # bytes: the place of the first variable, and the size of each
SLOWER, DEADTIME = 6, 9
FEW = 10  # writes; Linux may write a page at any time
MARK = 0x8000  # an address in the guest's memory, which a boot clears
PERIOD, AGE = (f"/proc/sys/vm/dirty_{name}_centisecs" for name in ("writeback", "expire"))


def configure(nodes: VirtualPair) -> None:
    for node in NODES:
        nodes.booted(node)
    virtual.make_volumes(nodes)
    keys = {"accel": "tcg", "firmware": "uefi", "extra": f'"{flash.options(SOCKET)}"'}
    virtual.write_config(nodes, keys, **real.settings(DEADTIME) | {"failback": "manual", "hardware": 9})
    disk = virtual.DISKS[SPARE]
    volume = f"volume {FIRMWARE_VOLUME} {{ device minor {VMS[SPARE].minor}; disk {disk}; meta-disk internal; }}"
    nodes.both(f"rm /etc/drbd.d/{SPARE}.res /etc/kisscluster/vm/{SPARE}.conf && "
               f"sed -i '/volume 0/a {volume}' /etc/drbd.d/{VM}.res && dd if=/dev/zero of={disk} count=1 conv=fsync")
    nodes.both(flash.INSTALL_FIRMWARE)
    virtual.mirror(nodes, [f"{VM}/0", f"{VM}/{FIRMWARE_VOLUME}"])
    nodes.both("systemctl mask --no-reload kc-notify.timer kc-night.timer", PATIENCE)  # they slow the nodes
    nodes.both("systemctl enable --now --no-block kisscluster.target", PATIENCE)


class Guest:
    """It knows where it runs, and which variables it has written."""

    def __init__(self, nodes: VirtualPair) -> None:
        self.nodes, self.node, self.variables = nodes, VMS[VM].home, b""
        self.wait_until_running()

    def run(self, command: str) -> str:
        return self.nodes.run(self.node, command, 2 * PATIENCE).stdout

    def wait_until_running(self) -> None:
        files = [f"{RUN}local/running/{VM}", f"{RUN}vm/{VM}/pid"]

        def runs() -> bool:
            has_started = len(self.nodes.files(self.node, files) or {}) == len(files)
            return has_started and '"status": "running"' in self.run(f"kc-monitor {VM} qmp query-status || true")

        pair.wait(runs, 2 * PATIENCE, f"{VM} runs on {self.node}", 2, speed.slowdown)

    def wait_until_ready(self) -> None:
        """Until either node could take the guest."""
        busy = [f"{RUN}{side}local/{way}/{VM}" for side in ("", "peer/") for way in ("incoming", "outgoing")]
        links, even, decision = needed = [f"{RUN}{name}" for name in ("links", f"even/{VM}", "decision")]

        def is_ready(node: str) -> bool:
            found = self.nodes.files(node, [*needed, *busy]) or {}
            return (set(found) == {links, even, decision} and found[decision].startswith("home")
                    and set(found[links].split()) >= virtual.STEADY)

        pair.wait(lambda: all(map(is_ready, NODES)), 2 * PATIENCE, "both nodes are ready", 1, speed.slowdown)

    def ask(self, requests: str) -> str:
        self.nodes.write(self.node, "/run/requests", requests)
        return self.run(f"{flash.client(SOCKET)} < /run/requests")

    def mirrored_writes(self) -> int:
        return int(self.run(f"cat /sys/block/drbd{VMS[SPARE].minor}/stat").split()[4])

    def add_variable(self, name: str) -> int:
        """Return how many writes DRBD has completed meanwhile."""
        self.wait_until_ready()
        data, before = name.encode().ljust(SIZE), self.mirrored_writes()
        self.ask(flash.programming(FIRST + len(self.variables), data))
        self.variables += data
        writes = self.mirrored_writes() - before
        print(f"{name}, on {self.node}: {writes} mirrored writes for {SIZE} bytes", flush=True)
        return writes

    def copy(self, node: str) -> bytes:
        """Read from outside the node, and so past its page cache."""
        disk = (self.nodes.directory / node / f"{SPARE}.raw").read_bytes()
        return disk[virtual.VOLUME_OFFSET + FIRST :][: len(self.variables)]

    def check_on_peer(self) -> None:
        self.node = other(self.node)
        self.wait_until_running()
        assert flash.parse(self.ask(flash.reading(FIRST, len(self.variables)))) == self.variables
        assert self.copy(self.node) == self.variables

    def migrate(self) -> None:
        self.run(f"kc-migrate {VM}")
        self.check_on_peer()

    def restart_on_peer(self) -> None:
        source, target = self.node, other(self.node)
        self.run(f"kc-vm-stop --now --timeout {PATIENCE} {VM} && kc-standby on")
        self.nodes.wait(lambda: self.nodes.read(target, f"{RUN}decision").startswith("all"), PATIENCE, "the standby")
        self.nodes.run(target, f"kc-vm-start --timeout {PATIENCE} {VM}", 2 * PATIENCE)
        self.check_on_peer()
        self.nodes.run(source, "kc-standby off", PATIENCE)


@pytest.fixture
def guest() -> Iterator[Guest]:
    with closing(VirtualPair(deb=package.deb(), slower=SLOWER)) as nodes:
        try:
            configure(nodes)
            yield Guest(nodes)
        finally:
            print(virtual.story(nodes))


@pytest.mark.hours
def test_uefi_variables_survive_migration_restart_and_failover(guest: Guest) -> None:
    nodes = guest.nodes
    # Writeback could hide a missing flush. The mount keeps the nodes from switching it on again.
    nodes.both(f"mount --bind -o ro {PERIOD} {PERIOD} && unshare -m sh -c 'umount {PERIOD} && echo 0 > {PERIOD}'")
    guest.ask(f"writeb {MARK} 1\n")
    assert guest.add_variable("first migration") < FEW
    guest.migrate()

    assert guest.add_variable("migration back") < FEW
    guest.migrate()
    assert flash.parse(guest.ask(f"read {MARK} 1\n")) == b"\1", "it has booted"

    guest.add_variable("restart on the peer")
    nodes.run(PEER, f"umount {PERIOD} && echo 500 > {PERIOD} && echo 3000 > {AGE}")  # Linux's defaults
    guest.restart_on_peer()

    guest.add_variable("failover")
    took = pair.wait(lambda: guest.copy(HOME) == guest.variables, nodes.slower, "the writeback", 0.1, lambda: 1)
    print(f"the peer had the variable after {took / nodes.slower:.1f} s on the nodes' clocks", flush=True)
    nodes.power_off(PEER)
    guest.check_on_peer()
