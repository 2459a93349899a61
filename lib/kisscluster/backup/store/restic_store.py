"""A restic repository as the store. Each backup is a snapshot of one file, the archive /VM.tar.

A snapshot has the host `kisscluster` and three tags: the backup's name, the size of its disks, and its label. Anyone
with the password can add a snapshot with the same tags, so our name for it ends with its ID.
"""

import fcntl
import hashlib
import json
import os
import re
import select
import socket
import tarfile
import termios
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress
from typing import NamedTuple

from kisscluster.backup.store import mounts, reader, untrusted
from kisscluster.backup.store.disk_image import Progress
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Entry, Locked, Store
from kisscluster.backup.store.label import Label
from kisscluster.backup.store.names import guest, has_ending
from kisscluster.backup.store.restic import LOCKED, STALE_AFTER, MayExpire, Process, Restic, summary, without_password
from kisscluster.backup.store.untrusted import BadFile
from kisscluster.backup.store.writer import Pipe, Target
from kisscluster.base import clock
from kisscluster.base.exits import Exit, Failure, is_out_of_space
from kisscluster.base.run import Completed
from kisscluster.hypervisor.block_filters import Disk

PREFIX, HOST = "restic:", "kisscluster"
EMPTY = hashlib.sha256(b'{"nodes":[]}\n').hexdigest()  # the tree that restic 0.18 saves after an error in its input
SHORT = 8  # digits of an ID, as restic shows them
LOCK_TIMEOUT = STALE_AFTER + 300.0  # outlasts the lock of a node that has just died
FIRST_PAUSE, MAX_PAUSE = 1.0, 60.0  # seconds between two tries of a locked repository
BATCH = 1000  # snapshots on one command line
BUFFER = 8 << 20  # bytes that QEMU may read ahead of restic
SO_SNDBUFFORCE = 32  # socket(7)
LIST = ("snapshots", "--json", "--host", HOST)
# restic retries after each of these errors, for a minute or more
REFUSED = re.compile(r"Remove\(<snapshot/.*(403 Forbidden|access denied|permission denied|not permitted)", re.I)
UNWRITABLE = re.compile(r"Save\(<lock/")
NOT_REMOVED = "unable to remove"  # restic can exit with 0 after this


class Snapshot(NamedTuple):
    id: str
    size: int
    kept: bool  # an administrator has given it a further tag
    original: str  # the ID that it claims to have had before `restic tag` or `restic copy`
    empty: bool  # an interrupted backup has left it
    label: Label | None = None


def parse_snapshots(text: str) -> dict[str, Snapshot]:
    """Return our snapshots by name, and ignore all others. Raises ValueError if the text is no list."""
    entries = json.loads(text) or []
    found: list[tuple[str, Snapshot]] = []
    if not isinstance(entries, list):
        raise ValueError("expected a list")
    for entry in entries:
        with suppress(KeyError, TypeError, ValueError):
            tags = [tag for tag in entry["tags"] if isinstance(tag, str)]
            [name] = [tag for tag in tags if has_ending(tag, "")]
            [size] = [int(tag[6:]) for tag in tags if re.fullmatch(r"bytes=[0-9]{1,18}", tag)]
            if re.fullmatch(r"[0-9a-f]{64}", entry["id"]) and entry["paths"] == [f"/{guest(name)}.tar"]:
                original, empty = str(entry.get("original", "")), entry["tree"] == EMPTY
                label = next((one for one in map(Label.find, tags) if one and one.name == name), None)
                kept = len(tags) > (3 if label else 2)
                found.append((name, Snapshot(entry["id"], size, kept, original, empty, label)))
    uses = Counter(one.id[:SHORT] for _, one in found)
    return {f"{name}.{one.id if uses[one.id[:SHORT]] > 1 else one.id[:SHORT]}": one for name, one in found}


class ResticStore(Store):
    needs_pruning = is_encrypted = True

    def __init__(self, text: str, etc: str, may_expire: MayExpire | None = None) -> None:
        super().__init__(without_password(text))
        repository = text.removeprefix(PREFIX)
        self.restic = Restic(repository, self.text, etc, may_expire)
        self.folder = repository.removeprefix("local:") if repository.startswith(("/", "local:")) else ""
        self.listed: dict[str, Snapshot] | None = None  # each call of restic costs half a second

    def address(self, name: str) -> str:
        return f"{self.text}/{name}"

    def check(self, timeout: float = COMMAND_TIMEOUT) -> None:
        self._check_folder(timeout)
        self.restic.checked(self.restic.run(["--no-lock", "--no-cache", "cat", "config"], timeout))

    def try_writing(self, timeout: float) -> None:
        """Without --no-lock, restic writes a lock and removes it."""
        self._check_folder(timeout)
        with suppress(Locked):
            self.restic.checked(self.restic.run(["--no-cache", "cat", "config"], timeout, until=UNWRITABLE))

    def remember_mount(self) -> None:
        if self.folder:
            mounts.remember(self.folder)

    def secrets(self) -> list[str]:
        return [self.restic.password, self.restic.settings]

    def _check_folder(self, timeout: float = COMMAND_TIMEOUT) -> None:
        if self.folder:
            mounts.check(self.folder if os.path.lexists(self.folder) else os.path.dirname(self.folder), timeout)

    def take_list(self, done: Completed) -> dict[str, Snapshot]:
        """`done`: the result of LIST."""
        try:
            self.listed = parse_snapshots(self.restic.checked(done))
        except ValueError as error:
            raise Failure(Exit.UNAVAILABLE, f"{self}: restic's list of snapshots is not understood: {error}") from None
        return self.listed

    def _snapshots(self, empty: bool = False) -> dict[str, Snapshot]:
        """Readers take no lock, so that neither a full store nor a dead node's lock prevents a restore."""
        if (listed := self.listed) is None:
            self._check_folder()
            listed = self.take_list(self.restic.run(["--no-lock", *LIST]))
        return {name: snapshot for name, snapshot in listed.items() if snapshot.empty == empty}

    def current(self, name: str) -> str:
        """Anyone with the password can claim an earlier ID. So a claim counts only if that snapshot is gone."""
        if name in (self.listed or ()):
            return name
        tag, _, digits = name.rpartition(".")
        same = {one: snapshot for one, snapshot in self._snapshots().items() if one.startswith(f"{tag}.")}
        if len(digits) < SHORT or any(one.startswith(name) for one in same):
            return name
        claims = [one for one, snapshot in same.items() if snapshot.original.startswith(digits)]
        return claims[0] if len(claims) == 1 else name

    def wait_until_free(self, waiting: Callable[[str], object]) -> None:
        end, pause = clock.monotonic() + LOCK_TIMEOUT, FIRST_PAUSE
        while True:
            try:
                self.take_list(self.restic.run_locking(LIST))
                return
            except Locked as locked:
                if clock.monotonic() > end:
                    advice = f"if no restic is running anywhere: {self.restic.typed('unlock', '--remove-all')}"
                    raise Locked(Exit.AGAIN, f"{locked}; {advice}") from None
                if pause == FIRST_PAUSE:
                    waiting(str(locked))
            clock.sleep(pause)
            pause = min(2 * pause, MAX_PAUSE)

    def entries(self) -> dict[str, Entry]:
        return {name: Entry(snapshot.label, snapshot.kept) for name, snapshot in self._snapshots().items()}

    def sizes(self, names: Sequence[str]) -> dict[str, int]:
        return {name: snapshot.size for name, snapshot in self._snapshots().items()}

    def target(self, vm: str) -> Target:
        self._check_folder()
        return Upload(self, vm)

    def source(self, name: str, scratch: str, vm: str) -> reader.Source:
        return Download(self, name, self._snapshots()[name].id, scratch)

    def remove(self, names: Sequence[str], deleted: Callable[[str], object]) -> bool:
        snapshots = self._snapshots()
        chosen = {name: snapshots[name] for name in names if name in snapshots} | self._snapshots(empty=True)
        ids = {snapshot.id: name for name, snapshot in chosen.items() if not snapshot.kept}
        for first in range(0, len(ids), BATCH):
            batch = list(ids)[first : first + BATCH]
            self.listed = None
            done = self.restic.run_locking(["forget", "--quiet", *batch], until=REFUSED)
            if REFUSED.search(done.stderr):
                return False
            self._check_deletion(done._replace(status=done.status or int(NOT_REMOVED in done.stderr)))
            for one in batch:
                deleted(ids[one])
        return True

    def prune(self) -> None:
        """restic rewrites partly used files before it deletes any. A full store first loses the unused ones."""
        prune = ["prune", "--quiet"]
        done = self.restic.run_locking(prune)
        if done.status and LOCKED not in done.stderr:  # a server may not say that it is full
            self._check_deletion(self.restic.run_locking([*prune, "--max-repack-size", "0"]))
            done = self.restic.run_locking(prune)
        self._check_deletion(done)

    def _check_deletion(self, done: Completed) -> None:
        if done.status and is_out_of_space(done.stderr):
            advice = "restic needs some room even to delete: enlarge the store or move another file away, and try again"
            raise Failure(Exit.UNAVAILABLE, f"{self}: {summary(done.stderr)}; {advice}")
        self.restic.checked(done)

    def hangs(self) -> bool:
        return bool(self.folder) and mounts.hangs(self.folder)

    def damage(self, name: str) -> str:
        return "restic lists neither deleted nor damaged snapshots"


class Upload(Pipe):
    """A backup on its way to restic.

    restic saves a snapshot when its input ends, and a pipe also ends when we are killed. So its input is a socket, in
    which one byte waits for us. If we close it with that byte unread, the kernel gives restic an error instead.
    """

    out, size = -1, 0  # until begin()
    has_checksums = False  # restic has its own

    def __init__(self, store: ResticStore, vm: str) -> None:
        super().__init__(vm)
        self.store, self.vm, self.where = store, vm, store.folder
        self.process: Process | None = None
        self.opened = ExitStack()

    def _arguments(self) -> list[str]:
        about = ["--host", HOST, "--tag", self.name, "--tag", f"bytes={self.size}"]
        about += ["--tag", self.label] if self.label else []
        return ["backup", "--quiet", "--json", "--force", *about, "--stdin", "--stdin-filename", f"{self.vm}.tar"]

    def commands(self, disk: Disk, path: str) -> list[list[str]]:
        return [self.store.restic.call(*self._arguments())[0]]

    def begin(self, size: int) -> None:
        """Wait until restic reads, so that no guest is frozen for a store that is locked or cannot be reached."""
        self.size = size
        folder = tarfile.TarInfo(self.name)
        folder.type, folder.mode, folder.mtime = tarfile.DIRTYPE, 0o700, int(clock.wall())
        process = self._start(folder.tobuf(tarfile.GNU_FORMAT))
        done = process.wait(untrusted.STALL_TIMEOUT, ready=self._has_read)
        self.was_locked = LOCKED in done.stderr
        self.store.restic.checked(done)

    def _has_read(self) -> bool:
        """The socket is also emptied when restic exits. But then it is hung up."""
        waiting = any(fcntl.ioctl(self.socket, termios.TIOCOUTQ, bytes(4)))
        poll = select.poll()
        poll.register(self.socket, select.POLLHUP)
        return not waiting and not poll.poll(0)

    def write(self, data: bytes) -> None:
        try:
            super().write(data)
        except OSError as error:
            raise Failure(Exit.UNAVAILABLE, self.explain(error.strerror or str(error))) from None

    def _start(self, first: bytes) -> Process:
        """This cannot be part of make(): the cleanup child of base/cleanup.py must not inherit the socket."""
        self.socket, theirs = socket.socketpair()
        self.opened.enter_context(self.socket)
        with suppress(PermissionError):
            self.socket.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, BUFFER)
        self.socket.setblocking(False)  # a hung server costs one backup, not the whole night
        self.socket.send(first)
        with theirs:
            theirs.send(b"?")
            self.process = Process(*self.store.restic.call(*self._arguments()), theirs.fileno())
        self.opened.callback(self.process.close)
        self.out = self.socket.fileno()
        return self.process

    def explain(self, why: str) -> str:
        """Prefer the message of restic to "Broken pipe"."""
        assert self.process
        self.process.ended(1)
        return f"{self.store}: {summary(self.process.stderr) or why}"

    def finish(self) -> None:
        super().finish()
        assert self.process
        with suppress(OSError):  # restic has exited, and its message follows
            self.socket.recv(1)
        self.socket.close()
        done = self.process.wait(untrusted.STALL_TIMEOUT)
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
        command, variables = store.restic.dump(snapshot, f"/{vm}.tar")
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
