"""State files in memory: a simulated machine's /run/kisscluster and /var/lib/kisscluster."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import State

Moment = Callable[[], float]
Entry = tuple[str, float]  # a file's text, and when it was changed


class StateInMemory(State):
    """The interface of base/state.py's State; another process may come between after a look and before a change."""

    def __init__(self, root: str, clock: Moment, sleep: Callable[[float], None],
                 changed: Callable[[str], None]) -> None:
        super().__init__(root)
        self.folders: dict[str, dict[str, Entry]] = {}
        self.clock, self.pause_for, self.changed = clock, sleep, changed
        self.locks: dict[str, object] = {}
        self.full = False
        self.pause: Callable[[str], None] = lambda name: None
        self.writable: Callable[[], None] = lambda: None  # returns once its disk answers
        self.flagged: Callable[[str], None] = lambda name: None

    def read(self, name: str) -> str | None:
        if name in self.folders:
            raise IsADirectoryError(name)
        found = self.peek(name)
        self.pause(name)
        return found

    def peek(self, name: str) -> str | None:
        """A look from outside, in no time."""
        folder, _, base = name.rpartition("/")
        found = self.folders.get(folder, {}).get(base)
        return found[0] if found else None

    def has(self, name: str) -> bool:
        found = self.peek(name) is not None
        self.pause(name)
        return found

    def names(self, folder: str) -> list[str]:
        # only there does a program look for folders
        inside = {path.split("/")[1] for path in self.folders if path.startswith("local/")} if folder == "local" else ()
        return sorted({*self.folders.get(folder, {}), *inside})

    def below(self, top: str) -> list[str]:
        return [name for name in self.everything() if name.startswith(f"{top}/")]

    def age(self, name: str) -> float | None:
        folder, _, base = name.rpartition("/")
        found = self.folders.get(folder, {}).get(base)
        return max(0.0, self.clock() - found[1]) if found else None

    def write(self, name: str, text: str) -> bool:
        if self.peek(name) == text:
            return False
        if text:  # an empty file needs no room on a tmpfs
            self.need_room(name)
        self.writable()
        self.pause(name)
        self._set(name, text)
        return True

    def touch(self, name: str) -> None:
        if (text := self.peek(name)) is None:
            self.write(name, "")
        else:
            self._put(name, (text, self.clock()))

    def remove(self, name: str) -> bool:
        if self.peek(name) is not None:
            self.writable()
        self.pause(name)
        if self.peek(name) is None:
            return False
        self._put(name, None)
        self.changed(name)
        return True

    def flag(self, name: str) -> None:
        """In one step, as with O_EXCL."""
        self.pause(name)
        if self.peek(name) is None:
            self._set(name, "")
        self.flagged(name)

    def need_room(self, name: str) -> None:
        if self.full:
            raise OSError(28, "No space left on device", self.path(name))

    def _set(self, name: str, text: str) -> None:
        self._put(name, (text, self.clock()))
        self.changed(name)

    def _put(self, name: str, entry: Entry | None) -> None:
        """Every change passes through here. None removes the file."""
        folder, _, base = name.rpartition("/")
        if entry:
            self.folders.setdefault(folder, {})[base] = entry
        else:
            self.folders[folder].pop(base, None)

    def locked(self, name: str) -> bool:
        return name in self.locks

    @contextmanager
    def lock(self, name: str, timeout: float = 0.0) -> Iterator[None]:
        end = self.clock() + timeout
        while name in self.locks:
            if self.clock() >= end:
                raise Failure(Exit.AGAIN, f"{self.path(name)}: held by another command, try again")
            self.pause_for(0.05)
        self.locks[name] = self
        try:
            yield
        finally:
            self.locks.pop(name, None)

    def everything(self) -> dict[str, str]:
        """All facts, for a look from outside."""
        return {f"{folder}/{name}".lstrip("/"): entry[0]
                for folder, files in self.folders.items() for name, entry in files.items()}
