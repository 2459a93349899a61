"""The demo's story. It is the same on virtual machines and in the simulator."""

from __future__ import annotations

from collections.abc import Callable
from textwrap import indent
from typing import NamedTuple, Protocol

from tests.demo import events
from tests.demo.events import Files
from tests.lab.pair import NODES, VMS, other

VICTIM, GUEST = "node1", "web1"
LOOK = 0.5  # seconds between two looks at the nodes
REMIND = 60.0  # seconds of silence after which the demo prints what it waits for


class DemoError(AssertionError):
    """The pair did not do what the story promises."""


class Write(NamedTuple):
    """A write that a guest has seen confirmed."""

    time: float
    node: str


class Stage(Protocol):
    """A pair whose nodes are configured."""

    rehearses: bool  # does kc-rehearse run on it?

    def now(self) -> float:
        """Seconds on the nodes' clock."""

    def idle(self, seconds: float) -> None:
        """Let time pass."""

    def patience(self) -> float:
        """For how many seconds a working pair may show nothing new."""

    def start(self) -> None:
        """Start KISScluster on both nodes."""

    def power(self, node: str, on: bool) -> None:
        """Pull the power cord, or put it back. Returns at once."""

    def resets(self, node: str) -> int:
        """How often the node has rebooted by itself."""

    def files(self, node: str) -> Files | None:
        """The node's state files of events.WATCHED. None if it does not answer."""

    def status(self, node: str) -> tuple[bool, str]:
        """Does kc-status report no problem, and what does it print?"""

    def last_write(self, vm: str) -> Write | None:
        """The guest's latest write."""

    def first_write(self, vm: str, node: str, since: float) -> Write | None:
        """The guest's first write on that node after a moment."""

    def lost_writes(self) -> list[str]:
        """A line for each confirmed write that is missing. Both copies must be up to date."""


class Narrator:
    """Watches both nodes, and prints a line for each event."""

    def __init__(self, stage: Stage) -> None:
        self.stage = stage
        self.began = stage.now()
        self.files: dict[str, Files | None] = dict.fromkeys(NODES)
        # the sentences about each node and guest at the last look
        self.true = {node: list(events.sentences(node, {})) for node in NODES}
        self.printed: set[str] = set()
        self.resets = dict.fromkeys(NODES, 0)
        self.screens: list[str] = []  # each kc-status that was shown

    def chapter(self, headline: str) -> None:
        """Its events are timed from now."""
        print(f"\n{headline}", flush=True)
        self.began = self.stage.now()
        self.printed.clear()

    def power(self, node: str, on: bool) -> None:
        self.chapter(f"{node} has power again." if on else f"{node} loses power.")
        self.stage.power(node, on)
        self.true[node] = []

    def look(self, prefix: str = "") -> bool:
        """Print what has become true, once in each chapter. Was there anything?"""
        before = {line for lines in self.true.values() for line in lines}
        for node in NODES:
            self.files[node] = files = self.stage.files(node)
            resets, self.resets[node] = self.resets[node], self.stage.resets(node)
            if self.resets[node] > resets:
                self.true[node] = [f"{node} reboots"]
            elif files is not None:
                self.true[node] = list(events.sentences(node, files))
        for vm in VMS:
            if write := self.stage.last_write(vm):
                self.true[vm] = [f"{vm} runs on {write.node}, and writes to its disk"]
        lines = dict.fromkeys(line for lines in self.true.values() for line in lines)
        new = [line for line in lines if line not in before and line not in self.printed]
        for line in new:
            print(f"{prefix}{self.stage.now() - self.began:7.1f} s  {line}", flush=True)
        self.printed.update(new)
        return bool(new)

    def wait(self, done: Callable[[], object], what: str) -> None:
        """Wait as long as there are new events. The events are few, so every wait ends."""
        progress = shown = self.stage.now()
        patience = self.stage.patience()
        while True:
            if self.look():
                progress = shown = self.stage.now()
            elif self.stage.now() > shown + REMIND:
                shown = self.stage.now()
                print(f"{shown - self.began:7.1f} s  (waiting until {what})", flush=True)
            self._check_guests()
            if done():
                return
            quiet = self.stage.now() - progress
            if quiet > patience:
                patience = self.stage.patience()  # the machine may have become busier
                if quiet > patience:
                    raise DemoError(f"nothing has happened for {quiet:.0f} s; expected: {what}")
            self.stage.idle(LOOK)

    def _check_guests(self) -> None:
        for node, files in self.files.items():
            for vm in VMS:
                if files and f"local/failed/{vm}" in files:
                    raise DemoError(f"{vm}'s QEMU failed again and again on {node}")

    def wait_for_writes(self, places: dict[str, str]) -> None:
        """Wait until each of these guests has written on its node from now on."""
        since = self.stage.now()
        self.wait(lambda: all(self.stage.first_write(vm, node, since) for vm, node in places.items()),
                  ", ".join(f"{vm} runs on {node}" for vm, node in places.items()))

    def wait_until_ready(self) -> None:
        self.wait(self._is_ready, "each node could take over from the other")

    def wait_until_healthy(self) -> None:
        self.wait(self._is_healthy, "kc-status reports no problem on either node")

    def _is_ready(self) -> bool:
        return all(files is not None and events.is_ready(files) for files in self.files.values())

    def _is_healthy(self) -> bool:
        """kc-status is asked last, because it takes an emulated node seconds."""
        rehearsed = not self.stage.rehearses or all("rehearsed" in (files or {}) for files in self.files.values())
        return self._is_ready() and rehearsed and all(self.stage.status(node)[0] for node in NODES)

    def show_status(self, node: str) -> None:
        self.screens.append(self.stage.status(node)[1])
        print(f"\n    {node}# kc-status\n{indent(self.screens[-1].rstrip(), '    ')}", flush=True)


def play(narrator: Narrator) -> float:
    """Play the whole story, and return the seconds of the failover. Raises DemoError."""
    stage, survivor = narrator.stage, other(VICTIM)
    narrator.chapter("KISScluster starts on both nodes.")
    stage.start()
    narrator.wait_for_writes({vm: facts.home for vm, facts in VMS.items()})
    narrator.wait_until_healthy()
    narrator.show_status(survivor)

    narrator.power(VICTIM, False)
    narrator.wait_for_writes(dict.fromkeys(VMS, survivor))
    write = stage.first_write(GUEST, survivor, narrator.began)
    assert write
    seconds = write.time - narrator.began
    narrator.show_status(survivor)

    narrator.power(VICTIM, True)
    narrator.wait_until_healthy()
    narrator.wait_for_writes(dict.fromkeys(VMS, survivor))
    narrator.show_status(VICTIM)

    if lost := stage.lost_writes():
        raise DemoError(f"writes were lost: {'; '.join(lost)}")
    print(f"\nFailover: {GUEST} ran on {survivor} {seconds:.1f} s after the power loss; no write lost.")
    return seconds
