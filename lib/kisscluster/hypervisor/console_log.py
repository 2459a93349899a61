"""What a guest has last printed on its serial console (docs/dev/platform.md, "The console's log").

QEMU appends it to a file on a small tmpfs that only the guest's unit has. The tick frees all but the file's end.
"""

import mmap
import os
import re
import stat
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from kisscluster.base.state import RunState, printable
from kisscluster.hypervisor import qemu

KEPT, LINES = 64 << 10, 200  # bytes that stay in the file; lines that are shown
LOST = b"\n[the guest printed too much: output is missing here]\n"
TO_OTHER_LINE = r"\x1b\[[0-9;]*[Hf]"
ESCAPE = r"\x1b(?:\[[0-?]*[ -/]*[@-~]|[\]P][^\a\x1b\n]*\a?|[ -/]*[0-~])|[\0\a\b\x0e\x0f]"


@contextmanager
def opened(run: RunState, name: str, file: str) -> Iterator[int]:
    """Raises OSError if it is missing. The guest may have compromised QEMU, so only a file of its user passes."""
    path = f"/proc/{qemu.Process(run, name).pid}/root{file}"
    fd = os.open(path, os.O_RDWR | os.O_APPEND | os.O_NOFOLLOW | os.O_NONBLOCK)
    try:
        found = os.fstat(fd)
        if not stat.S_ISREG(found.st_mode) or found.st_uid != os.stat(qemu.folder(run.root, name)).st_uid:
            raise FileNotFoundError(path)
        yield fd
    finally:
        os.close(fd)


def _loss_note(fd: int) -> bytes:
    return b"" if os.fstatvfs(fd).f_bavail else LOST


def trim(run: RunState, name: str) -> None:
    """Turn the older output into a hole. Unlike a rotation, that loses nothing that QEMU writes meanwhile."""
    with suppress(OSError, ValueError), opened(run, name, qemu.console_file(run.root)) as fd:  # ValueError: it shrank
        start = os.lseek(fd, 0, os.SEEK_DATA)
        length = os.fstat(fd).st_size - KEPT - start
        if length >= mmap.PAGESIZE:
            note = _loss_note(fd)
            with mmap.mmap(fd, length - length % mmap.PAGESIZE, offset=start) as older:
                older.madvise(mmap.MADV_REMOVE)
            os.write(fd, note)


def read(run: RunState, name: str) -> bytes:
    """The end of the log. A QEMU that an older release has started has none."""
    with suppress(OSError), opened(run, name, qemu.console_file(run.root)) as fd:
        return os.pread(fd, KEPT, max(0, os.fstat(fd).st_size - KEPT)) + _loss_note(fd)
    return b""


def last_lines(output: bytes) -> str:
    """As plain text: old escape sequences would clear the screen, or make the terminal type answers into the guest."""
    text = re.sub(ESCAPE, "", re.sub(TO_OTHER_LINE, "\n", output.decode("utf-8", "replace")))
    *lines, prompt = re.split(r"[\r\n]", text)
    filled = [line.rstrip() for line in lines if line.strip()]
    return printable("\n".join([*filled[-LINES:], prompt]))
