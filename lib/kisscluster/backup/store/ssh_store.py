"""A folder on another machine as the store, reached by ssh. Each backup is an archive in it, NAME.tar.zst."""

import os
import re
import shlex
from collections.abc import Sequence
from contextlib import ExitStack, suppress

from kisscluster.backup.store import reader, untrusted
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Store
from kisscluster.backup.store.mounts import MOUNTED
from kisscluster.backup.store.names import ARCHIVE, DATE, by_age, guest, is_of
from kisscluster.backup.store.writer import Pipe, Target
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed, Running, run
from kisscluster.base.ssh import SSH, STREAM, ask
from kisscluster.hypervisor.block_filters import Disk

ODD_NAME = "*[!A-Za-z0-9._/-]*"  # a shell pattern; a newline in a name would look like another backup
# needs bash for pipefail, so that a failed zstd is noticed; prints the number of bytes sent
SEND = 'set -o pipefail; { zstd -q | tee /dev/fd/3 | "$@" > /dev/null; } 3>&1 | wc -c'
HEX = 'set -o pipefail; "$@" | od -An -vtx1'
ZSTD, END = bytes.fromhex("28b52ffd"), 4096  # an archive's magic number; bytes that are read back from each end
# prints the size of each archive, and of each folder that has its definition
SIZES = f"""\
for one in *_????-??-??_??????*; do case $one in {ODD_NAME}) continue ;; esac; test ! -L "$one" || continue; \
if test -f "$one" || test -f "$one/${{one%_????-??-??_??????}}.yml"; then du -sk "./$one"; fi; done"""


def parse_sizes(lines: str) -> dict[str, int]:
    found = re.findall(rf"^(\d{{1,15}})\s+\./(\S+_{DATE}(?:{re.escape(ARCHIVE)})?)$", lines, re.M)
    return {name: int(size) << 10 for size, name in found}


class SshStore(Store):
    """`advice` is added to an error."""

    def __init__(self, host: str, folder: str, advice: str = "") -> None:
        super().__init__(f"{host}:{folder}")
        self.host, self.folder, self.advice = host, folder, advice

    def line(self, script: str) -> list[str]:
        return [*SSH, self.host, f"cd {shlex.quote(self.folder)} && {script}"]

    def ask(self, script: str, timeout: float = COMMAND_TIMEOUT) -> Completed:
        done = ask(self.line(script), timeout)
        if done.status:
            raise Failure(Exit.UNAVAILABLE, f"{self}: {done.message or f'ssh exited with {done.status}'}{self.advice}")
        return done

    def check(self, timeout: float = COMMAND_TIMEOUT) -> None:
        why = "not writable: expected a folder in which this user can create files"
        self.ask(f"if test ! -w .; then echo {why} >&2; false; fi", timeout)

    def names(self, vm: str) -> list[str]:
        return by_age(name for name in self.ask("ls -1q").stdout.splitlines() if is_of(vm, name, ARCHIVE))

    def sizes(self) -> dict[str, int]:
        return parse_sizes(self.ask(shlex.join(["sh", "-c", SIZES])).stdout)

    def target(self, vm: str) -> Target:
        return Archive(self, vm)

    def source(self, name: str, scratch: str) -> reader.Source:
        return reader.opened(self.address(name), scratch, guest(name))

    def remove(self, names: Sequence[str]) -> bool:
        for name in names:
            self.ask(f"rm -f {shlex.quote(name)}")
        return True


class PeerFolder(SshStore):
    """The other node's local store, whose backups are folders."""

    def names(self, vm: str) -> list[str]:
        each = f'case $file in {ODD_NAME}) ;; *) test ! -f "$file" || dirname "$file" ;; esac'
        script = f"{MOUNTED} && for file in {vm}_*/{vm}.yml; do {each}; done"
        return by_age(name for name in self.ask(script).stdout.splitlines() if is_of(vm, name))


class Archive(Pipe):
    """A backup that is sent to another machine. It gets its final name only when it is complete."""

    out = -1  # until the first write

    def __init__(self, store: SshStore, vm: str) -> None:
        super().__init__(vm)
        self.store, self.vm = store, vm
        self.file = f"{self.name}{ARCHIVE}"
        self.part = f".{self.file}.part"
        self.made = store.address(self.file)
        self.sender: Running | None = None
        self.opened = ExitStack()

    def make(self) -> None:
        mine = re.compile(rf"\.{re.escape(self.vm)}_{DATE}{re.escape(ARCHIVE)}\.part")
        if left := [name for name in self.store.ask("ls -1A").stdout.splitlines() if mine.fullmatch(name)]:
            self.store.ask(f"rm -f {shlex.join(left)}")

    def commands(self, disk: Disk, path: str) -> list[list[str]]:
        return [self._line()]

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
        source, self.out = os.pipe2(os.O_CLOEXEC)
        os.set_blocking(self.out, False)  # a hung server costs one backup, not the whole night
        self.pipe = self.opened.enter_context(os.fdopen(self.out, "wb", buffering=0))
        try:
            return self.opened.enter_context(Running(["bash", "-c", SEND, "bash", *self._line()], source=source))
        finally:
            os.close(source)

    def explain(self, why: str) -> str:
        """Prefer the message of ssh to "Broken pipe"."""
        if self.sender and self.sender.ended(1):
            why = self.sender.result().message or why
        return f"{self.store}: {why}"

    def finish(self) -> None:
        super().finish()
        self.pipe.close()
        if not self.sender or not self.sender.ended(untrusted.STALL_TIMEOUT) or self.sender.result().status:
            raise Failure(Exit.UNAVAILABLE, self.explain(f"no answer for {untrusted.STALL_TIMEOUT:g} s"))
        self._read_back(self.sender.result().stdout.strip())
        part, file = shlex.quote(self.part), shlex.quote(self.file)
        # mv would follow a link to a folder, and not every server has mv -T
        self.store.ask(f"rm -f {file} && mv {part} {file} && test -f {file}")
        self.part = ""

    def _read_back(self, sent: str) -> None:
        """Compare the length, and fetch both ends the way a restore does."""
        part = shlex.quote(self.part)
        there = self.store.ask(f"sync && wc -c < {part}", untrusted.STALL_TIMEOUT).stdout.split()[:1]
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
