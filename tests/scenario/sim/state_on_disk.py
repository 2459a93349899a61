"""A simulated /var/lib/kisscluster. At a power loss it forgets what was neither synced nor written back."""

from __future__ import annotations

import random
from collections.abc import Callable
from dataclasses import dataclass

from kisscluster.base.state_types import is_durable
from tests.scenario.sim.state_in_memory import Entry, Moment, StateInMemory

WRITEBACK = 35.0  # seconds: Linux's dirty_expire_centisecs plus dirty_writeback_centisecs


@dataclass(eq=False)
class Change:
    """One that may not be on the disk yet."""

    time: float
    before: Entry | None
    after: Entry | None
    has_synced_text: bool  # then only its name can get lost


class StateOnDisk(StateInMemory):
    """`clock` is the wall clock, which may jump; `now` does not."""

    def __init__(self, clock: Moment, now: Moment, sleep: Callable[[float], None],
                 changed: Callable[[str], None]) -> None:
        super().__init__("/var/lib/kisscluster", clock, sleep, changed)
        self.now = now
        self.sync_seconds = 0.0
        self.chance: random.Random | None = None  # draws what a power loss leaves; without it, no change is left
        self.unsynced: dict[str, list[Change]] = {}

    def write(self, name: str, text: str) -> bool:
        if changed := super().write(name, text):
            self.make_durable(name)
        return changed

    def remove(self, name: str) -> bool:
        if changed := super().remove(name):
            self.make_durable(name)
        return changed

    def make_durable(self, name: str) -> None:
        """Others see the change meanwhile. It stays unsynced if this process is killed."""
        if is_durable(name) and (covered := self._young(name)):
            if self.sync_seconds:
                self.pause_for(self.sync_seconds)
            self.unsynced[name] = [change for change in self._young(name) if change not in covered]

    def sync_all(self) -> None:
        self.unsynced.clear()

    def lose_power(self) -> list[str]:
        """Return the files that have changed by it."""
        lost = []
        for name in self.unsynced:
            if changes := self._young(name):
                left = self.chance.choice(_outcomes(changes)) if self.chance else changes[0].before
                if left != changes[-1].after:
                    super()._put(name, left)
                    lost.append(name)
        self.unsynced.clear()
        return lost

    def _young(self, name: str) -> list[Change]:
        return [change for change in self.unsynced.get(name, []) if self.now() - change.time < WRITEBACK]

    def _put(self, name: str, entry: Entry | None) -> None:
        folder, _, base = name.rpartition("/")
        change = Change(self.now(), self.folders.get(folder, {}).get(base), entry, is_durable(name))
        self.unsynced[name] = [*self._young(name), change]
        super()._put(name, entry)


def _outcomes(changes: list[Change]) -> list[Entry | None]:
    """Any version of the file, or an empty one: a rename can reach the disk before the text."""
    empty = [("", change.after[1]) for change in changes if change.after and not change.has_synced_text]
    return [changes[0].before, *(change.after for change in changes), *empty]
