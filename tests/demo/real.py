"""The demo's real stage: KVM guests on the kernel's DRBD, inside two virtual machines."""

from __future__ import annotations

import math
import time
from concurrent.futures import ThreadPoolExecutor

from kisscluster.base.config import HARDWARE
from tests.demo import events
from tests.demo.events import Files
from tests.demo.story import Write
from tests.lab import setup, speed, virtual
from tests.lab.pair import NODES, VMS, command_seconds, other
from tests.lab.virtual import VirtualPair

RUN = "/run/kisscluster/"
PATIENCE = 120.0  # seconds without an event, and for one command, on a quick and idle machine
DEADTIME, LONGEST_DEADTIME = 3, 60  # the default and the limit in kisscluster.conf(5)
COMMANDS_PER_DEADTIME = 5
PROBE = "kc-status --help"  # its duration is that of a command's start
# web1 has its node's processor, and web2 a level and Windows' clock
GUESTS: dict[str, dict[str, object]] = {"web1": {}, "web2": {"clock": "localtime", "cpu": "x86-64-v2"}}
ZONE = "Europe/Berlin"  # in UTC, kc-status would warn about Windows' clock


def deadtime_for(command: float) -> int:
    """A slow node needs longer to be heard, so it may be silent for longer."""
    return min(max(DEADTIME, math.ceil(COMMANDS_PER_DEADTIME * command)), LONGEST_DEADTIME)


def settings(deadtime: int) -> dict[str, object]:
    """The keys of kisscluster.conf. `interval` keeps its default ratio to `deadtime`."""
    return {"cluster": "demo", "hardware": HARDWARE, "deadtime": deadtime, "interval": round(deadtime / 6, 1),
            "settle": deadtime}


def prepare(nodes: VirtualPair, **changes: object) -> RealStage:
    """Set the pair up for this machine's speed, with the default disk controller and the newest hardware."""
    nodes.both(PROBE, PATIENCE)  # the first start also reads the disk
    with ThreadPoolExecutor(len(NODES)) as pool:  # both nodes work, as they will later
        command = max(pool.map(lambda node: command_seconds(nodes, node, PROBE, PATIENCE), NODES)) / nodes.slower
    deadtime = deadtime_for(command)
    print(f"Speed:     A command takes {command:.1f} s on the nodes' clocks.")
    print(f"           So a silent node counts as dead after {deadtime} s (deadtime; default: {DEADTIME}).")
    if nodes.slower > 1:
        print(f"           One second on the nodes lasts {nodes.slower} of yours. The times of events are yours.")
    print("Configuring both nodes, and mirroring the guests' disks", flush=True)
    nodes.both(f"ln -sf /usr/share/zoneinfo/{ZONE} /etc/localtime", PATIENCE)
    common = {**setup.KVM_GUESTS, "disk": "scsi"}
    setup.write_config(nodes, virtual.DISKS, common, GUESTS, volumes=nodes.volumes, **settings(deadtime) | changes)
    virtual.mirror(nodes)
    return RealStage(nodes)


class RealStage:
    """See story.Stage."""

    rehearses = True

    def __init__(self, nodes: VirtualPair) -> None:
        self.nodes = nodes
        self.lost: list[str] = []

    def now(self) -> float:
        return time.monotonic()

    def idle(self, seconds: float) -> None:
        time.sleep(seconds * self.nodes.slowdown)

    def patience(self) -> float:
        self.nodes.slowdown = max(self.nodes.slowdown, speed.slowdown())
        return PATIENCE * self.nodes.slowdown

    def start(self) -> None:
        # without the sync, the power loss could take the new files
        self.nodes.both("systemctl enable --now --no-block kisscluster.target && sync", PATIENCE)

    def power(self, node: str, on: bool) -> None:
        if on:
            self.nodes.switch_on(node)
        else:
            self.nodes.power_off(node)
            self.compare_with_peer(node)

    def compare_with_peer(self, node: str) -> None:
        """The node has just stopped. Its guests had seen all writes on its disks confirmed, but perhaps the last."""
        for vm in VMS:
            write = self.last_write(vm)
            if write and write.node == node:
                self._expect(other(node), vm, max(self.nodes.acknowledged(vm), self.nodes.counter(node, vm) - 1))

    def _expect(self, node: str, vm: str, confirmed: int) -> None:
        found = self.nodes.counter(node, vm)
        if found < confirmed:
            self.lost.append(f"{vm} saw {confirmed} writes confirmed, and {node} has {found}")

    def resets(self, node: str) -> int:
        return self.nodes.machines[node].resets if self.nodes.is_on(node) else 0

    def files(self, node: str) -> Files | None:
        found = self.nodes.files(node, [RUN + name for name in events.WATCHED])
        return None if found is None else {path.removeprefix(RUN): text.strip() for path, text in found.items()}

    def status(self, node: str) -> tuple[bool, str]:
        done = self.nodes.run(node, "kc-status", PATIENCE, check=False)
        return done.returncode == 0, done.stdout + done.stderr

    def last_write(self, vm: str) -> Write | None:
        dot = self.nodes.dots(vm).last()
        return Write(dot.time, dot.node) if dot else None

    def first_write(self, vm: str, node: str, since: float) -> Write | None:
        return next((Write(dot.time, node) for dot in self.nodes.dots(vm).after(since, node)), None)

    def lost_writes(self) -> list[str]:
        for vm in VMS:
            for node in filter(self.nodes.is_on, NODES):
                self._expect(node, vm, self.nodes.acknowledged(vm))
        return self.lost
