"""The store: a local folder, or a folder on another machine that is reached by ssh.

A local backup is a folder (writer.Folder). A remote backup is an archive, NAME.tar.zst (Archive).
"""

import os
import re
import shlex
from collections.abc import Iterable
from contextlib import ExitStack, suppress
from typing import NamedTuple

from kisscluster.backup.store import untrusted
from kisscluster.backup.store.writer import CLOSE_TIMEOUT, TIME, Pipe
from kisscluster.base import clock
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed, Running, run
from kisscluster.base.ssh import SSH, STREAM, ask
from kisscluster.base.state import State, system_path
from kisscluster.hypervisor.block_filters import Disk

ENDING = ".tar.zst"
DATE = r"\d{4}-\d\d-\d\d_\d{6}"
ODD_NAME = "*[!A-Za-z0-9._/-]*"  # a shell pattern; a newline in a name would look like another backup
COMMAND_TIMEOUT = 60.0  # seconds for a short command; a sleeping disk has to spin up
# needs bash for pipefail, so that a failed zstd is noticed; prints the number of bytes sent
SEND = 'set -o pipefail; { zstd -q | tee /dev/fd/3 | "$@" > /dev/null; } 3>&1 | wc -c'
HEX = 'set -o pipefail; "$@" | od -An -vtx1'
ZSTD, END = bytes.fromhex("28b52ffd"), 4096  # an archive's magic number; bytes that are read back from each end
# unmounted() as a shell script, for the peer
MOUNTED = """\
awk '$1 !~ /^#/ { print $2 }' /etc/fstab | while read -r point; do case $(pwd -P)/ in "$point"/*) \
mountpoint -q "$point" || { echo "$point is not mounted" >&2; exit 1; } ;; esac; done"""


class Store(NamedTuple):
    """`host`: an ssh destination, or "" for a local folder."""

    host: str
    folder: str

    @classmethod
    def parse(cls, text: str) -> "Store":
        host, colon, folder = text.partition(":")
        return cls("", text) if text.startswith("/") or not colon else cls(host, folder)

    def __str__(self) -> str:
        return f"{self.host}:{self.folder}" if self.host else self.folder

    def place(self, name: str) -> str:
        return f"{self.folder.rstrip('/')}/{name}"

    def address(self, name: str) -> str:
        """Return the location of a backup in the form that kc-restore accepts."""
        return f"{self.host}:" * bool(self.host) + self.place(name)

    def line(self, script: str) -> list[str]:
        return [*SSH, self.host, f"cd {shlex.quote(self.folder)} && {script}"]

    def ask(self, script: str, timeout: float = COMMAND_TIMEOUT) -> Completed:
        done = ask(self.line(script), timeout)
        if done.status:
            raise Failure(Exit.UNAVAILABLE, f"{self}: {done.message or f'ssh exited with {done.status}'}")
        return done


def listed(store: Store, vm: str) -> list[str]:
    """List a guest's complete backups, oldest first. Files with other names are ignored."""
    if store.host:
        found = [name for name in store.ask("ls -1q").stdout.splitlines() if _is_of(vm, name, ENDING)]
    else:
        check(store)
        found = [name for name in os.listdir(store.folder) if _is_of(vm, name)]
        found = [name for name in found if os.path.isfile(f"{store.folder}/{name}/{vm}.yml")]
    return by_age(found)


def folders(store: Store, vm: str) -> list[str]:
    """Like listed(), for the peer's folder."""
    each = f'case $file in {ODD_NAME}) ;; *) test ! -f "$file" || dirname "$file" ;; esac'
    script = f"{MOUNTED} && for file in {vm}_*/{vm}.yml; do {each}; done"
    return by_age(name for name in store.ask(script).stdout.splitlines() if _is_of(vm, name))


def by_age(names: Iterable[str]) -> list[str]:
    """Sort oldest first. A backup dated more than a day ahead comes from a wrong clock, and counts as the oldest."""
    tomorrow = clock.format_time(clock.wall() + 86400, TIME)
    return sorted(names, key=lambda name: (date(name) <= tomorrow, name))


def _is_of(vm: str, name: str, ending: str = "") -> bool:
    """Match the whole name: backups of `mail-01` or `mail_2` are not those of `mail`."""
    return bool(re.fullmatch(rf"{re.escape(vm)}_{DATE}{re.escape(ending)}", name))


def date(name: str) -> str:
    return name.removesuffix(ENDING)[-17:]


def remove(store: Store, vm: str, name: str) -> None:
    """Rename a folder first, so that a kill leaves no partial backup. The next backup removes the rest."""
    if not _is_of(vm, name, ENDING * bool(store.host)):
        raise Failure(Exit.USAGE, f"{store.place(name)}: expected a backup of {vm}")
    if store.host:
        store.ask(f"rm -f {shlex.quote(name)}")
        return
    check(store)
    part = store.place(f".{name}.part")
    os.rename(store.place(name), part)
    State.sync(store.folder)
    untrusted.remove(part)


def sizes(store: Store) -> dict[str, int]:
    wanted = f"-maxdepth 1 ( -type d -o -type f ) -name *_[0-9][0-9][0-9][0-9]-* ! -name {ODD_NAME}".split()
    script = ["find", ".", *wanted, "-exec", "du", "-sk", "{}", "+"]
    if store.host:
        lines = store.ask(shlex.join(script)).stdout
    else:
        check(store)
        lines = run(["env", "-C", store.folder, *script], COMMAND_TIMEOUT, group=True).stdout
    found = re.findall(rf"^(\d{{1,15}})\s+\./(\S+_{DATE}(?:{re.escape(ENDING)})?)$", lines, re.M)
    return {name: int(size) << 10 for size, name in found}


def probe(store: Store, timeout: float) -> Completed:
    """Ask a local folder's file system in a child process, which may hang instead of us. This triggers autofs."""
    return run(["stat", "--file-system", f"{store.folder}/."], timeout, group=True)


def check(store: Store) -> None:
    asked = probe(store, COMMAND_TIMEOUT)
    if asked.status == Exit.TIMEOUT:
        raise Failure(Exit.UNAVAILABLE, f"{store.folder}: does not answer: is its server on?")
    if point := unmounted(store.folder):
        raise Failure(Exit.UNAVAILABLE, f"{point} is not mounted: mount {shlex.quote(point)}")
    if asked.status or not os.path.isdir(store.folder):
        why = asked.message.rpartition(": ")[2] if asked.status else "not a folder"
        raise Failure(Exit.UNAVAILABLE, f"{store.folder}: {why}: expected an existing folder")


def unmounted(folder: str) -> str:
    """Return the mount point of /etc/fstab at or above the folder that is not mounted, or ""."""
    real, mounted = f"{os.path.realpath(folder)}/", set(_points("/proc/self/mounts"))
    above = (os.path.realpath(point) for point in _points(system_path("/etc/fstab")))
    return next((point for point in above if real.startswith(f"{point}/") and point not in mounted), "")


def _points(file: str) -> list[str]:
    """List the mount points of a file in fstab(5) format, where a space is written as \\040."""
    try:
        with open(file, encoding="utf-8", errors="surrogateescape") as stream:
            lines = [line.split() for line in stream if not line.lstrip().startswith("#")]
    except FileNotFoundError:
        return []
    points = [line[1] for line in lines if len(line) > 2 and line[1].startswith("/")]
    return [re.sub(r"\\([0-7]{3})", lambda found: chr(int(found[1], 8)), point) for point in points]


class Archive(Pipe):
    """A backup that is sent to another machine. It gets its final name only when it is complete."""

    out = -1  # until the first write

    def __init__(self, store: Store, vm: str) -> None:
        super().__init__(vm)
        self.store, self.vm = store, vm
        self.file = f"{self.name}{ENDING}"
        self.part = f".{self.file}.part"
        self.made = store.address(self.file)
        self.sender: Running | None = None
        self.opened = ExitStack()

    def make(self) -> None:
        mine = re.compile(rf"\.{re.escape(self.vm)}_{DATE}{re.escape(ENDING)}\.part")
        if left := [name for name in self.store.ask("ls -1A").stdout.splitlines() if mine.fullmatch(name)]:
            self.store.ask(f"rm -f {shlex.join(left)}")

    def commands(self, disk: Disk, path: str) -> list[list[str]]:
        return [] if disk.number else [self._line()]

    def _line(self) -> list[str]:
        return self.store.line(f"umask 077 && set -C && cat > {shlex.quote(self.part)}")

    def write(self, data: bytes) -> None:
        if self.sender is None:
            self.sender = self._start()
        try:
            super().write(data)
        except OSError as error:
            raise Failure(Exit.UNAVAILABLE, self.explain(error.strerror or str(error))) from None

    def _start(self) -> Running:
        """Start with the first byte: the cleanup child of base/cleanup.py must not inherit the pipe."""
        reader, self.out = os.pipe2(os.O_CLOEXEC)
        os.set_blocking(self.out, False)  # a hung server costs one backup, not the whole night
        self.pipe = self.opened.enter_context(os.fdopen(self.out, "wb", buffering=0))
        try:
            return self.opened.enter_context(Running(["bash", "-c", SEND, "bash", *self._line()], source=reader))
        finally:
            os.close(reader)

    def explain(self, why: str) -> str:
        """Prefer the message of ssh to "Broken pipe"."""
        ended = self.sender is not None and self.sender.ended(1)
        return f"{self.store}: {ended and self.sender and self.sender.result().message or why}"

    def finish(self) -> None:
        super().finish()
        self.pipe.close()
        if not self.sender or not self.sender.ended(CLOSE_TIMEOUT) or self.sender.result().status:
            raise Failure(Exit.UNAVAILABLE, self.explain("the transfer does not finish"))
        self._read_back(self.sender.result().stdout.strip())
        part, file = shlex.quote(self.part), shlex.quote(self.file)
        # mv would follow a link to a folder, and not every server has mv -T
        self.store.ask(f"rm -f {file} && mv {part} {file} && test -f {file}")
        self.part = ""

    def _read_back(self, sent: str) -> None:
        """Compare the length, and fetch both ends the way a restore does."""
        part = shlex.quote(self.part)
        there = self.store.ask(f"sync && wc -c < {part}", CLOSE_TIMEOUT).stdout.split()[:1]
        if there != [sent]:
            why = f"{sent} bytes were sent, but {''.join(there)} arrived"
            raise Failure(Exit.UNAVAILABLE, f"{self.store}: {why}: does a login script there read its input?")
        ends = self.store.line(f"head -c {END} {part} && tail -c {END} {part}")
        back = run(["bash", "-c", HEX, "bash", *STREAM, *ends], COMMAND_TIMEOUT, group=True)
        found = b"" if back.status else bytes.fromhex(back.stdout)
        if not found.startswith(ZSTD) or len(found) != 2 * min(END, int(sent)):
            why = back.stderr.strip() if back.status else "does a logout script there print something?"
            raise Failure(Exit.UNAVAILABLE, f"{self.store}: the backup cannot be read back: {why}")

    def undo(self) -> None:
        """If this fails, the next backup removes the partial file."""
        self.opened.close()
        if self.part:
            with suppress(Failure):
                self.store.ask(f"rm -f {shlex.quote(self.part)}")
