"""A restic repository as the store. Each backup is a snapshot of one file, the archive /VM.tar.

A snapshot has the host `kisscluster` and two tags: the backup's name, and the size of its disks. Anyone with the
password can add a snapshot with the same tags, so our name for it ends with its ID.
"""

import hashlib
import json
import os
import re
import socket
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from typing import NamedTuple

from kisscluster.backup.store import mounts, reader, untrusted
from kisscluster.backup.store.disk_image import Progress
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Locked, Store
from kisscluster.backup.store.names import DATE, by_age, guest
from kisscluster.backup.store.restic import LOCKED, STALE_AFTER, Process, Restic, summary, without_password
from kisscluster.backup.store.untrusted import BadFile
from kisscluster.backup.store.writer import Pipe, Target
from kisscluster.base import clock
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import is_vm_name
from kisscluster.hypervisor.block_filters import Disk

PREFIX, HOST = "restic:", "kisscluster"
EMPTY = hashlib.sha256(b'{"nodes":[]}\n').hexdigest()  # the tree that restic 0.18 saves after an error in its input
SHORT = 8  # digits of an ID, as restic shows them
LOCK_TIMEOUT = STALE_AFTER + 300.0  # outlasts the lock of a node that has just died
FIRST_PAUSE, MAX_PAUSE = 1.0, 60.0  # seconds between two tries of a locked repository
BATCH = 1000  # snapshots on one command line
BUFFER = 8 << 20  # bytes that QEMU may read ahead of restic
SO_SNDBUFFORCE = 32  # socket(7)
REFUSED = re.compile(r"Remove\(<snapshot/|unable to remove")  # restic retries for a minute, and then exits with 0


class Snapshot(NamedTuple):
    id: str
    size: int
    kept: bool  # a person has given it a further tag


def parse_snapshots(text: str) -> dict[str, Snapshot]:
    """Return our snapshots by name, and ignore all others. Raises ValueError if the text is no list."""
    entries, found = json.loads(text) or [], list[tuple[str, Snapshot]]()
    if not isinstance(entries, list):
        raise ValueError("expected a list")
    for entry in entries:
        with suppress(KeyError, TypeError, ValueError):
            if entry["tree"] == EMPTY:
                continue
            tags = [tag for tag in entry["tags"] if isinstance(tag, str)]
            [name] = [tag for tag in tags if re.fullmatch(rf".+_{DATE}", tag) and is_vm_name(guest(tag))]
            [size] = [int(tag[6:]) for tag in tags if re.fullmatch(r"bytes=[0-9]{1,18}", tag)]
            if re.fullmatch(r"[0-9a-f]{64}", entry["id"]) and entry["paths"] == [f"/{guest(name)}.tar"]:
                found.append((name, Snapshot(entry["id"], size, len(tags) > 2)))
    uses = Counter(one.id[:SHORT] for _, one in found)
    return {f"{name}.{one.id if uses[one.id[:SHORT]] > 1 else one.id[:SHORT]}": one for name, one in found}


class ResticStore(Store):
    needs_pruning = True

    def __init__(self, text: str, etc: str) -> None:
        super().__init__(without_password(text))
        repository = text.removeprefix(PREFIX)
        self.restic = Restic(repository, self.text, etc)
        self.folder = repository.removeprefix("local:") if repository.startswith(("/", "local:")) else ""
        self.listed: dict[str, Snapshot] | None = None  # each call of restic costs half a second

    def address(self, name: str) -> str:
        return f"{self.text}/{name}"

    def check(self, timeout: float = COMMAND_TIMEOUT) -> None:
        self._check_folder(timeout)
        self.restic.checked(self.restic.run(["--no-lock", "--no-cache", "cat", "config"], timeout))
        for file in (self.restic.password, self.restic.settings):
            if os.path.exists(file) and os.stat(file).st_mode & 0o077:
                raise Failure(Exit.CONFIG, f"{file}: other users can read it: chmod 600 {file}")

    def _check_folder(self, timeout: float = COMMAND_TIMEOUT) -> None:
        if self.folder:
            mounts.check(self.folder if os.path.lexists(self.folder) else os.path.dirname(self.folder), timeout)

    def _list(self, locking: bool) -> dict[str, Snapshot]:
        self._check_folder()
        arguments = ["snapshots", "--json", "--host", HOST]
        done = self.restic.run_locking(arguments) if locking else self.restic.run(["--no-lock", *arguments])
        try:
            return parse_snapshots(self.restic.checked(done))
        except ValueError as error:
            raise Failure(Exit.UNAVAILABLE, f"{self}: restic's list of snapshots is not understood: {error}") from None

    def _snapshots(self) -> dict[str, Snapshot]:
        """Readers take no lock, so that neither a full store nor a dead node's lock prevents a restore."""
        if self.listed is None:
            self.listed = self._list(locking=False)
        return self.listed

    def wait_until_free(self, waiting: Callable[[str], object]) -> None:
        end, pause = clock.monotonic() + LOCK_TIMEOUT, FIRST_PAUSE
        while True:
            try:
                self.listed = self._list(locking=True)
                return
            except Locked as locked:
                if clock.monotonic() > end:
                    advice = f"if no restic is running anywhere: {self.restic.typed('unlock', '--remove-all')}"
                    raise Locked(Exit.AGAIN, f"{locked}; {advice}") from None
                if pause == FIRST_PAUSE:
                    waiting(str(locked))
            clock.sleep(pause)
            pause = min(2 * pause, MAX_PAUSE)

    def names(self, vm: str) -> list[str]:
        return by_age(name for name in self._snapshots() if guest(name) == vm)

    def sizes(self) -> dict[str, int]:
        return {name: snapshot.size for name, snapshot in self._snapshots().items()}

    def target(self, vm: str) -> Target:
        return Upload(self, vm)

    def source(self, name: str, scratch: str) -> reader.Source:
        return Download(self, name, self._snapshots()[name].id, scratch)

    def remove(self, names: Sequence[str]) -> bool:
        snapshots = self._snapshots()
        ids = [snapshots[name].id for name in names if not snapshots[name].kept]
        for first in range(0, len(ids), BATCH):
            self.listed = None
            done = self.restic.run_locking(["forget", "--quiet", *ids[first : first + BATCH]], until=REFUSED)
            if REFUSED.search(done.stderr):
                return False
            self.restic.checked(done)
        return True

    def prune(self) -> None:
        self.restic.checked(self.restic.run_locking(["prune", "--quiet"]))

    def hangs(self) -> bool:
        return bool(self.folder) and mounts.hangs(self.folder)

    def damage(self, name: str) -> str:
        return "restic lists neither deleted nor damaged snapshots: name the backup that you want"


class Upload(Pipe):
    """A backup on its way to restic.

    restic saves a snapshot when its input ends, and a pipe also ends when we are killed. So its input is a socket, in
    which one byte waits for us. If we close it with that byte unread, the kernel gives restic an error instead.
    """

    out = -1  # until the first write
    has_checksums = False  # restic has its own

    def __init__(self, store: ResticStore, vm: str) -> None:
        super().__init__(vm)
        self.store, self.vm, self.where = store, vm, store.folder
        self.process: Process | None = None
        self.opened = ExitStack()

    def _arguments(self) -> list[str]:
        about = ["--host", HOST, "--tag", self.name, "--tag", f"bytes={self.size}"]
        return ["backup", "--quiet", "--json", "--force", *about, "--stdin", "--stdin-filename", f"{self.vm}.tar"]

    def commands(self, disk: Disk, path: str) -> list[list[str]]:
        return [self.store.restic.call(*self._arguments())[0]]

    def write(self, data: bytes) -> None:
        if self.process is None:
            self._start()
        try:
            super().write(data)
        except OSError as error:
            raise Failure(Exit.UNAVAILABLE, self.explain(error.strerror or str(error))) from None

    def _start(self) -> None:
        """Start with the first byte: the cleanup child of base/cleanup.py must not inherit the socket."""
        self.socket, theirs = socket.socketpair()
        self.opened.enter_context(self.socket)
        with suppress(PermissionError):
            self.socket.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, BUFFER)
        self.socket.setblocking(False)  # a hung server costs one backup, not the whole night
        with theirs:
            theirs.send(b"?")
            self.process = Process(*self.store.restic.call(*self._arguments()), theirs.fileno())
        self.opened.callback(self.process.close)
        self.out = self.socket.fileno()

    def explain(self, why: str) -> str:
        """Prefer the message of restic to "Broken pipe"."""
        assert self.process
        self.process.ended(1)
        self.was_locked = LOCKED in self.process.stderr
        return f"{self.store}: {summary(self.process.stderr) or why}"

    def finish(self) -> None:
        super().finish()
        assert self.process
        with suppress(OSError):  # restic has exited, and its message follows
            self.socket.recv(1)
        self.socket.close()
        done = self.process.wait(untrusted.STALL_TIMEOUT)
        self.was_locked = LOCKED in done.stderr
        saved = re.search(r'"snapshot_id":"([0-9a-f]{8,64})"', self.store.restic.checked(done))
        if not saved:
            raise Failure(Exit.UNAVAILABLE, f"{self.store}: restic has saved no snapshot")
        self.made = self.store.address(f"{self.name}.{saved[1][:SHORT]}")

    def undo(self) -> None:
        """The next prune deletes what was uploaded."""
        self.opened.close()


class Download(reader.Archive):
    """A snapshot's archive. restic verifies each piece before it prints it; its cache would hide damage."""

    needs_sums = False

    def __init__(self, store: ResticStore, name: str, snapshot: str, scratch: str) -> None:
        vm = guest(name)
        command, variables = store.restic.call("--no-lock", "--no-cache", "dump", snapshot, f"/{vm}.tar")
        super().__init__(store.address(name), vm, command, scratch)
        self.restic, self.environment, self.checks_itself = store.restic, variables, True

    def _indexes(self) -> set[str]:
        return set(self.restic.checked(self.restic.run(["--no-lock", "list", "index"])).split())

    def open(self, limits: reader.Sizes, progress: Progress, unpack: bool) -> reader.Found:
        before = self._indexes()
        try:
            return super().open(limits, progress, unpack)
        except BadFile:
            if before <= self._indexes():
                raise
            raise Failure(Exit.AGAIN, f"{self.name}: the repository was pruned while it was read: try again") from None

    def _failure(self, stderr: str, why: str) -> Failure:
        return BadFile(f"{self.name}: it is damaged or cannot be read: {summary(stderr) or why}")
