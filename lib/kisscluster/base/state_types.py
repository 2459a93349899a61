"""The types of the names in state_names.py. Each is its relative path as a str, so heartbeats carry it as it is."""

from enum import StrEnum
from typing import Self


class Whose(StrEnum):
    """kc-heartbeat keeps its copies of the peer's files below peer/."""

    MINE = ""
    PEERS = "peer/"


class Name(str):
    """A state file, or a folder of them."""

    writers = ""
    durable = False

    def by(self, writers: str, durable: bool = False) -> Self:
        """`writers`: the modules that create it. `durable`: each change of it is synced to the disk."""
        self.writers, self.durable = writers, durable
        return self


class RunName(Name):
    @property
    def peer(self) -> Self:
        """The peer's, as of its last heartbeat."""
        return type(self)("peer/" + self)

    def at(self, whose: Whose) -> Self:
        return type(self)(whose + self) if whose else self


class Folder(Name):
    @property
    def prefix(self) -> str:
        """What the names of its files begin with."""
        return self + "/"


class RunFile(RunName):
    """A file below /run/kisscluster."""


class RunFolder(RunName, Folder):
    def __truediv__(self, name: str) -> RunFile:
        return RunFile(self + "/" + name)

    def folder(self, name: str) -> "RunFolder":
        return RunFolder(self / name)


class RunPattern(Name):
    """Files whose names hold a guest's name in place of {}."""

    def of(self, vm: str) -> RunFile:
        return RunFile(self.format(vm))

    def matches(self, file: RunFile) -> bool:
        start, _, end = self.partition("{}")
        return file.startswith(start) and file.endswith(end)


class VarFile(Name):
    """A file below /var/lib/kisscluster."""


class VarFolder(Folder):
    def __truediv__(self, name: str) -> VarFile:
        return VarFile(self + "/" + name).by(self.writers, self.durable)

    def folder(self, name: str) -> "VarFolder":
        return VarFolder(self / name).by(self.writers, self.durable)


class VarPrefix(Name):
    """Files whose names are this text and a guest's name."""

    def of(self, vm: str) -> VarFile:
        return VarFile(self + vm).by(self.writers, self.durable)


class FlagName(Name):
    """A flag has two files: below words/ for the next boot, and below local/ for the peer."""


class FlagFolder(Folder):
    def __truediv__(self, vm: str) -> FlagName:
        return FlagName(self + "/" + vm)


def is_durable(name: str) -> bool:
    return isinstance(name, Name) and name.durable
