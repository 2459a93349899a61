"""A local or mounted folder as the store. Each backup is a folder in it (writer.Folder)."""

import os
from collections.abc import Callable, Sequence
from contextlib import closing, suppress

from kisscluster.backup.store import label, mounts, reader, untrusted, writer
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Entry, Store
from kisscluster.backup.store.names import PLAIN, guest
from kisscluster.backup.store.ssh_store import SIZES, PeerFolder, parse_sizes
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import run
from kisscluster.base.state import State


class FolderStore(Store):
    def check(self, timeout: float = COMMAND_TIMEOUT) -> None:
        mounts.check(self.text, timeout)
        if not os.access(self.text, os.W_OK):
            raise Failure(Exit.UNAVAILABLE, f"{self}: not writable: expected a folder in which root can create files")

    def remember_mount(self) -> None:
        mounts.remember(self.text)

    def entries(self) -> dict[str, Entry]:
        mounts.check(self.text, COMMAND_TIMEOUT)
        return {name: found for name in filter(PLAIN.fullmatch, os.listdir(self.text)) if (found := self._entry(name))}

    def _entry(self, name: str) -> Entry | None:
        """A backup that cannot be read is listed, too. Otherwise the one before it would pass for the newest."""
        with suppress(OSError, untrusted.BadFile), closing(untrusted.Directory(self.address(name))) as folder:
            for file in [one for one in folder.names() if one.endswith(".yml") and one != writer.DEFAULTS][:1]:
                with folder.open(file) as stream:
                    if label.Label.find(head := stream.read(label.SIZE).decode("ascii", "replace")):
                        return Entry.of(name, head)
        return Entry.of(name, "") if os.path.isfile(f"{self.address(name)}/{guest(name)}.yml") else None

    def sizes(self, names: Sequence[str]) -> dict[str, int]:
        done = run(["env", "-C", self.text, "sh", "-c", SIZES], untrusted.STALL_TIMEOUT, "\n".join(names), group=True)
        return parse_sizes(done.checked(self.text))

    def target(self, vm: str) -> writer.Target:
        mounts.check(self.text, COMMAND_TIMEOUT)
        return writer.Folder(self.text, vm)

    def source(self, name: str, scratch: str, vm: str) -> reader.Source:
        return reader.opened(self.address(name), scratch, vm)

    def remove(self, names: Sequence[str], deleted: Callable[[str], object]) -> bool:
        """Rename a folder first, so that a kill leaves no partial backup. The next backup removes the rest."""
        for name in names:
            mounts.check(self.text, COMMAND_TIMEOUT)
            part = self.address(f".{name}.part")
            os.rename(self.address(name), part)
            deleted(name)
            State.sync(self.text)
            untrusted.remove(part)
        return True

    def on_peer(self, address: str) -> Store:
        return PeerFolder(address, self.text)

    def hangs(self) -> bool:
        return mounts.hangs(self.text)

    def damage(self, name: str) -> str:
        if os.path.lexists(self.address(name)) and not self._entry(name):
            return f"{self.address(name)} lacks {guest(name)}.yml"
        return super().damage(name)
