"""What every kind of store offers. stores.open_store() chooses the kind; the commands use only this interface."""

from abc import ABC, abstractmethod
from collections.abc import Callable, Sequence
from typing import NamedTuple

from kisscluster.backup.store.label import Label
from kisscluster.backup.store.names import guest, has_ending
from kisscluster.backup.store.reader import Source
from kisscluster.backup.store.writer import Target
from kisscluster.base.exits import Failure

COMMAND_TIMEOUT = 60.0  # seconds for a short command; a sleeping disk has to spin up


class Locked(Failure):
    """Another program has locked the store."""


class Entry(NamedTuple):
    label: Label | None
    protected: bool  # an administrator has renamed or tagged it

    @classmethod
    def of(cls, name: str, text: str, ending: str = "") -> "Entry | None":
        """`text`: where the label would be. Return None for a file that is not known to be a backup."""
        label = Label.find(text)
        is_redated = label and has_ending(name, ending) and guest(name) == guest(label.name) and label.name not in name
        if label and not is_redated:
            return cls(label, name != f"{label.name}{ending}")
        return cls(None, False) if has_ending(name, ending) else None


class Store(ABC):
    """`text`: the store as it is shown. A method raises Failure or OSError if the store cannot be reached."""

    needs_pruning = False  # remove() frees no space until prune() has run
    is_encrypted = False

    def __init__(self, text: str) -> None:
        self.text = text

    def __str__(self) -> str:
        return self.text

    def address(self, name: str) -> str:
        """Return the location of a backup in the form that kc-restore accepts."""
        return f"{self.text.rstrip('/')}/{name}"

    @abstractmethod
    def check(self, timeout: float = COMMAND_TIMEOUT) -> None:
        """Raise Failure unless this node can use the store. Change nothing."""

    def try_writing(self, timeout: float) -> None:
        """Like check(), for a store that only a write can prove writable. Leave nothing in it."""
        self.check(timeout)

    def remember_mount(self) -> None:
        """If the store lies on a mount, refuse it in future while that is not mounted."""
        return

    def secrets(self) -> list[str]:
        """The files that only root may read."""
        return []

    def current(self, name: str) -> str:
        """Return the name that a backup has now. Some stores rename a backup when an administrator marks it."""
        return name

    @abstractmethod
    def entries(self) -> dict[str, Entry]:
        """List the complete backups, by name."""

    @abstractmethod
    def sizes(self, names: Sequence[str]) -> dict[str, int]:
        """Return the bytes of these backups."""

    @abstractmethod
    def target(self, vm: str) -> Target:
        """Name a new backup. Nothing is written before its make()."""

    @abstractmethod
    def source(self, name: str, scratch: str, vm: str) -> Source:
        """Open a backup of that guest. `scratch`: the value of --scratch, for images that have to be unpacked."""

    @abstractmethod
    def remove(self, names: Sequence[str], deleted: Callable[[str], object]) -> bool:
        """Delete these backups, and call `deleted` for each. Return False if the store refuses that by design."""

    def prune(self) -> None:
        """Free the space of deleted backups."""
        return

    def wait_until_free(self, waiting: Callable[[str], object]) -> None:
        """Wait until the store accepts a new backup. `waiting` is called with the reason for a delay."""
        return

    def on_peer(self, address: str) -> "Store | None":
        """Return what the node at that address has in the store's place, or None if both nodes share the store."""
        return None

    @property
    def is_shared(self) -> bool:
        return self.on_peer("") is None

    def hangs(self) -> bool:
        """Whether a job that uses the store is stuck in the kernel, where it cannot time out by itself."""
        return False

    def damage(self, name: str) -> str:
        """Return why a backup that was made is not listed, if the store can tell."""
        return ""
