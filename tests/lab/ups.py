"""Power cuts for the container pair: UPSes for NUT's dummy-ups, their outlets, firmware and management boards."""

from __future__ import annotations

import threading
import time
from dataclasses import dataclass, field

from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, other

DEVICE = "/lab/ups.seq"  # dummy-ups reads such a file again and again
POWER_ON = "touch /lab/power_on"
OFF_DELAY, FIRMWARE, SWITCH_BOOT = 6.0, 3.0, 25.0  # seconds
# It runs last, beside NUT's own hook. dummy-ups takes no shutdown command, so this tests the same condition.
HOOK = """\
#!/bin/sh
echo "$1 $(/usr/sbin/upsmon -K >/dev/null 2>&1 && echo cut)" > /ending && mv /ending /ended
sleep 60
"""


@dataclass
class Ups:
    """One UPS. The first of its nodes has the data cable."""

    nodes: tuple[str, ...]
    mains: bool = True
    low: bool = False
    outlets: bool = True
    obeys: bool = True  # it cuts its outlets on command
    cycles: bool = True  # and also if the power is back by then
    cuts_at: float = 0.0
    cuts: int = 0
    more: str = ""  # further flags in ups.status
    measures: bool = True  # it reports its runtime and its charge, and never LB; otherwise only LB

    def shown(self) -> str:
        words = ["OL" if self.mains else "OB", *self.more.split(), *(["LB"] if self.low and not self.measures else [])]
        measured = f"battery.charge: 90\nbattery.runtime: {200 if self.low else 2000}\n" if self.measures else ""
        return f"{measured}ups.delay.shutdown: {OFF_DELAY:.0f}\nups.status: {' '.join(words)}\n"


@dataclass
class Mains:
    """A thread that simulates the UPSes. The switch is on the last UPS, and boots more slowly than the nodes."""

    pair: ContainerPair
    upses: list[Ups]
    ends: list[tuple[str, str]] = field(default_factory=list)  # each node that ended, and by reboot or poweroff
    faults: list[str] = field(default_factory=list)
    boots_at: dict[str, float] = field(default_factory=dict)
    switch_at: float = 0.0

    def __post_init__(self) -> None:
        for node in NODES:
            self.pair.write(node, "/usr/lib/systemd/system-shutdown/lab", HOOK, 0o755)
        self._show()
        self.over = threading.Event()
        self.thread = threading.Thread(target=self._play, daemon=True)
        self.thread.start()

    def close(self) -> None:
        self.over.set()
        self.thread.join()

    def _play(self) -> None:
        try:
            while not self.over.wait(0.1):
                self._show()
                for ups in self.upses:
                    self._outlets(ups)
                    for node in ups.nodes:
                        self._machine(node, ups)
                if self.switch_at and time.monotonic() > self.switch_at:
                    self.switch_at = 0.0
                    self.pair.switch(True)
        except Exception as error:
            self.faults.append(f"the laboratory failed: {error!r}")

    def _show(self) -> None:
        for ups in self.upses:
            file = self.pair.nodes[ups.nodes[0]].base / DEVICE.lstrip("/")
            if not file.exists() or file.read_text() != ups.shown():
                file.with_suffix(".new").write_text(ups.shown())
                file.with_suffix(".new").replace(file)

    def empty(self, ups: Ups) -> None:
        """The battery runs out now."""
        ups.cuts_at = time.monotonic()

    def _outlets(self, ups: Ups) -> None:
        now = time.monotonic()
        if ups.cuts_at and now > ups.cuts_at:
            ups.cuts_at = 0.0
            if ups.cycles or not ups.mains:
                self._cut(ups)
        elif ups.mains and not ups.outlets:
            ups.outlets = True
            self.boots_at |= dict.fromkeys(ups.nodes, now + FIRMWARE)
            if ups is self.upses[-1]:
                self.switch_at = now + SWITCH_BOOT

    def _cut(self, ups: Ups) -> None:
        for node in ups.nodes:
            running = self.pair.nodes[node].inside("/run/kisscluster/local/running")
            self.faults += [f"{file.name} lost its power on {node}" for file in (running.iterdir() if running else ())]
            self.boots_at.pop(node, None)
            self.pair.power_off(node)
        if ups is self.upses[-1]:
            self.switch_at = 0.0
            self.pair.switch(False)
        ups.outlets, ups.cuts = False, ups.cuts + 1

    def _machine(self, name: str, ups: Ups) -> None:
        node, now = self.pair.nodes[name], time.monotonic()
        ended, asked = node.root / "ended", self.pair.nodes[other(name)].base / "lab/power_on"
        if ended.exists():
            how, *cut = ended.read_text().split()
            node.kill()
            ended.unlink()
            if cut and ups.obeys and ups.outlets and not ups.cuts_at:
                ups.cuts_at = now + OFF_DELAY
            if how == "reboot" and ups.outlets:
                self.boots_at[name] = now + FIRMWARE
            self.ends.append((name, how))
        if asked.exists():
            asked.unlink()
            if ups.outlets and not node.has_power:
                self.boots_at.setdefault(name, now + FIRMWARE)
        if now > self.boots_at.get(name, now):
            del self.boots_at[name]
            node.boot(whole=False)  # kc-power may hold its boot back
