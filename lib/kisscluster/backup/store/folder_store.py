"""A local or mounted folder as the store. Each backup is a folder in it (writer.Folder)."""

import os
from collections.abc import Sequence

from kisscluster.backup.store import mounts, reader, untrusted, writer
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Store
from kisscluster.backup.store.names import by_age, guest, is_of
from kisscluster.backup.store.ssh_store import SIZES, PeerFolder, parse_sizes
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import run
from kisscluster.base.state import State


class FolderStore(Store):
    def check(self, timeout: float = COMMAND_TIMEOUT) -> None:
        mounts.check(self.text, timeout)
        if not os.access(self.text, os.W_OK):
            raise Failure(Exit.UNAVAILABLE, f"{self}: not writable: expected a folder in which root can create files")

    def names(self, vm: str) -> list[str]:
        mounts.check(self.text, COMMAND_TIMEOUT)
        found = [name for name in os.listdir(self.text) if is_of(vm, name)]
        return by_age(name for name in found if os.path.isfile(f"{self.address(name)}/{vm}.yml"))

    def sizes(self) -> dict[str, int]:
        mounts.check(self.text, COMMAND_TIMEOUT)
        return parse_sizes(run(["env", "-C", self.text, "sh", "-c", SIZES], COMMAND_TIMEOUT, group=True).stdout)

    def target(self, vm: str) -> writer.Target:
        mounts.check(self.text, COMMAND_TIMEOUT)
        return writer.Folder(self.text, vm)

    def source(self, name: str, scratch: str) -> reader.Source:
        return reader.opened(self.address(name), scratch, guest(name))

    def remove(self, names: Sequence[str]) -> bool:
        """Rename a folder first, so that a kill leaves no partial backup. The next backup removes the rest."""
        for name in names:
            mounts.check(self.text, COMMAND_TIMEOUT)
            part = self.address(f".{name}.part")
            os.rename(self.address(name), part)
            State.sync(self.text)
            untrusted.remove(part)
        return True

    def on_peer(self, address: str) -> Store:
        return PeerFolder(address, self.text)

    def hangs(self) -> bool:
        return mounts.hangs(self.text)

    def damage(self, name: str) -> str:
        return f"{self.address(name)} lacks {guest(name)}.yml" if os.path.lexists(self.address(name)) else ""
