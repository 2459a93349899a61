"""The types of the names in state_names.py. Each is its relative path as a str, so heartbeats carry it as it is."""

from collections.abc import Callable
from enum import StrEnum
from functools import cached_property, lru_cache
from typing import Self, TypeVar, cast

Method = TypeVar("Method", bound=Callable[..., str])


def _cached(method: Method) -> Method:
    """kc-heartbeat and the simulator build the same names in every round. The limit is for names from the peer."""
    return cast(Method, lru_cache(maxsize=4096)(method))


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
    @cached_property
    def peer(self) -> Self:
        """The peer's, as of its last heartbeat."""
        return type(self)("peer/" + self)

    def at(self, whose: Whose) -> Self:
        return self.peer if whose else self


class Folder(Name):
    @cached_property
    def prefix(self) -> str:
        """What the names of its files begin with."""
        return self + "/"


class RunFile(RunName):
    """A file below /run/kisscluster."""


class RunFolder(RunName, Folder):
    @_cached
    def __truediv__(self, name: str) -> RunFile:
        return RunFile(self + "/" + name)

    def folder(self, name: str) -> "RunFolder":
        return RunFolder(self / name)


class RunPattern(Name):
    """Files whose names hold a guest's name in place of {}."""

    @_cached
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


class RecordName(str):
    """KIND/VM, below past/. The nodes exchange records by these names."""


class RecordKind(Name):
    """A folder below past/, with one record for each guest."""

    def __truediv__(self, vm: str) -> RecordName:
        return RecordName(self + "/" + vm)


class FlagName(Name):
    """A flag has two files: below words/ for the next boot, and below local/ for the peer."""


class FlagFolder(Folder):
    @_cached
    def __truediv__(self, vm: str) -> FlagName:
        return FlagName(self + "/" + vm)


def is_durable(name: str) -> bool:
    return isinstance(name, Name) and name.durable
