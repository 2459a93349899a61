"""A folder on another machine as the store, reached by ssh. Each backup is an archive in it, NAME.tar.zst.

Its checksums and its label follow the compressed data as plain text, so that the server needs no zstd to show them.
"""

import os
import re
import shlex
import struct
from collections.abc import Callable, Sequence
from contextlib import ExitStack, suppress

from kisscluster.backup.store import checksums, label, reader, untrusted
from kisscluster.backup.store.interface import COMMAND_TIMEOUT, Entry, Store
from kisscluster.backup.store.mounts import mounted_script
from kisscluster.backup.store.names import ARCHIVE, DATE, PLAIN, guest
from kisscluster.backup.store.writer import Pipe, Target
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Completed, Running, cause_first, run
from kisscluster.base.ssh import SSH, STREAM, ask, in_sh
from kisscluster.hypervisor.block_filters import Disk

ODD_NAME = "*[!A-Za-z0-9._/-]*"  # a shell pattern; a newline in a name would look like another backup
# needs bash for pipefail, so that a failed zstd is noticed; appends the file $0; prints the number of bytes sent
SEND = 'set -o pipefail; { { zstd -q && cat "$0"; } | tee /dev/fd/3 | "$@" > /dev/null; } 3>&1 | wc -c'
HEX = 'set -o pipefail; "$@" | od -An -vtx1'
ZSTD, END = bytes.fromhex("28b52ffd"), 4096  # an archive's magic number; bytes that are read back from each end
SKIPPABLE = 0x184D2A50  # the magic number of a frame that zstd ignores
SIZES = "xargs du -sk 2> /dev/null; true"  # a backup may be deleted meanwhile
# Prints one end of each file, below the line `==> NAME <==`. It starts no program for each file.
ENDS = f"""\
for one in {{files}}; \
do case $one in {ODD_NAME}) ;; *) test -L "$one" || test ! -f "$one" || echo "./$one" ;; esac; done \
| xargs {{end}} -c {label.SIZE} /dev/null /dev/null 2>&1 | LC_ALL=C tr -cd '\\n -~' \
| {{{{ grep -e '^==> ' -e '^{{end}}: ' -e {label.MARK} || test $? = 1; }}}}"""


def parse_sizes(lines: str) -> dict[str, int]:
    return {name: int(size) << 10 for size, name in re.findall(r"^(\d{1,15})\s+(\S+)$", lines, re.M)}


def parse_ends(lines: str) -> dict[str, str]:
    """A file that cannot be read is named by the error, and has no text."""
    parts = re.split(r"^(?:==> |(?:head|tail): .*?)\./([\w./-]+).*$", lines, flags=re.M)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


class SshStore(Store):
    """`advice` is added to an error."""

    ending = ARCHIVE

    def __init__(self, host: str, folder: str, advice: str = "") -> None:
        super().__init__(f"{host}:{folder}")
        self.host, self.folder, self.advice = host, folder, advice

    def _in_folder(self, script: str) -> str:
        return f"cd {shlex.quote(self.folder)} || exit; {script}"

    def line(self, script: str) -> list[str]:
        return [*SSH, self.host, in_sh(self._in_folder(script))]

    def ask(self, script: str, timeout: float = COMMAND_TIMEOUT, given: str = "") -> Completed:
        done = ask([*SSH, self.host], self._in_folder(script), timeout, given).result
        if done.status:
            raise Failure(Exit.UNAVAILABLE, f"{self}: {done.message or f'ssh exited with {done.status}'}{self.advice}")
        return done

    def check(self, timeout: float = COMMAND_TIMEOUT) -> None:
        why = "not writable: expected a folder in which this user can create files"
        self.ask(f"if test ! -w .; then echo {why} >&2; false; fi", timeout)

    def ends(self, script: str) -> dict[str, str]:
        return parse_ends(self.ask(script, untrusted.STALL_TIMEOUT).stdout)

    def entries(self) -> dict[str, Entry]:
        ends = self.ends(ENDS.format(files="*", end="tail"))
        return {name: found for name in filter(PLAIN.fullmatch, ends) if (found := Entry.of(name, ends[name], ARCHIVE))}

    def sizes(self, names: Sequence[str]) -> dict[str, int]:
        return parse_sizes(self.ask(SIZES, untrusted.STALL_TIMEOUT, "\n".join(names)).stdout)

    def target(self, vm: str) -> Target:
        return Archive(self, vm)

    def source(self, name: str, scratch: str, vm: str) -> reader.Source:
        return reader.opened(self.address(name), scratch, vm, self.ending)

    def remove(self, names: Sequence[str], deleted: Callable[[str], object]) -> bool:
        for name in names:
            self.ask(f"rm -f {shlex.quote(name)}")
            deleted(name)
        return True


class PeerFolder(SshStore):
    """The other node's local store, whose backups are folders."""

    ending = ".tar"  # in that form a folder is sent

    def entries(self) -> dict[str, Entry]:
        out = {}
        for path, head in self.ends(f"{mounted_script()} && {ENDS.format(files='*/*.yml', end='head')}").items():
            name, _, file = path.partition("/")
            found = Entry.of(name, head) if PLAIN.fullmatch(name) else None
            if found and (found.label or file == f"{guest(name)}.yml"):
                out[name] = found
        return out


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
        self.last_frame = self.opened.enter_context(os.fdopen(os.memfd_create("frame"), "wb", buffering=0))
        frame = f"/proc/{os.getpid()}/fd/{self.last_frame.fileno()}"
        try:
            return self.opened.enter_context(Running(["bash", "-c", SEND, frame, *self._line()], source=source))
        finally:
            os.close(source)

    def explain(self, why: str) -> str:
        """Prefer the message of ssh to "Broken pipe"."""
        if self.sender and self.sender.ended(1):
            why = self.sender.result().message or why
        return f"{self.store}: {why}"

    def finish(self) -> None:
        text = f"\n{checksums.COPY}\n".encode() + checksums.render(self.sums) + f"\n{self.label}\n".encode()
        super().finish()
        self.last_frame.write(struct.pack("<II", SKIPPABLE, len(text)) + text)
        self.pipe.close()
        if not self.sender or not self.sender.ended(untrusted.STALL_TIMEOUT) or self.sender.result().status:
            raise Failure(Exit.UNAVAILABLE, self.explain(f"no answer for {untrusted.STALL_TIMEOUT:g} s"))
        self._read_back(self.sender.result().stdout.strip())
        part, file = shlex.quote(self.part), shlex.quote(self.file)
        # mv would follow a link to a folder, and not every server has mv -T
        is_free = f"if test -f {file} && test ! -L {file}; then echo {file} exists already >&2; false; fi"
        self.store.ask(f"{is_free} && rm -f {file} && mv {part} {file} && test -f {file}")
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
            why = cause_first(back.stderr.strip()) if back.status else "does a logout script there print something?"
            raise Failure(Exit.UNAVAILABLE, f"{self.store}: the backup cannot be read back: {why}")

    def undo(self) -> None:
        """If this fails, the next backup removes the partial file."""
        self.opened.close()
        if self.part:
            with suppress(Failure):
                self.store.ask(f"rm -f {shlex.quote(self.part)}")
