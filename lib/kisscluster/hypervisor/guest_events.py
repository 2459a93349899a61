"""The crashes of a guest that do not end its QEMU (docs/dev/platform.md, "Events without a client").

A second monitor writes QEMU's events to a file beside the console's log, on the small tmpfs of the guest's unit.
"""

import os
from collections import Counter
from contextlib import suppress

from kisscluster.base.state import RunState
from kisscluster.base.state_names import Run
from kisscluster.hypervisor import qemu

CRASHES = {"GUEST_CRASHLOADED": "it has crashed, and writes a dump", "WATCHDOG": "its watchdog has reset it"}
HELLO = b'{"execute": "qmp_capabilities"}\n'  # a monitor reports no event before that
MAX_BYTES = 8 << 20  # more than the tmpfs holds


def _stem(run_dir: str) -> str:
    return f"{run_dir}/{Run.CONSOLE}/events"


def record(run_dir: str, owner: str) -> list[str]:
    """Create the monitor's files, and return QEMU's arguments. Raises OSError. The caller must become QEMU."""
    stem = _stem(run_dir)
    with suppress(FileExistsError):  # a delayed start comes here again
        os.mkfifo(f"{stem}.in", 0o600)
        os.close(os.open(f"{stem}.out", os.O_CREAT, 0o600))
        pipe = os.open(f"{stem}.in", os.O_RDWR)
        os.write(pipe, HELLO)
        os.set_inheritable(pipe, True)  # a pipe that nobody has open loses its content
    for file in (f"{stem}.in", f"{stem}.out"):
        qemu.chown(owner, file)
    return ["-chardev", f"pipe,id=kc-events,path={stem}", "-mon", "chardev=kc-events,mode=control"]


def take_crashes(run: RunState, name: str) -> Counter[str]:
    """How often each has occurred since the last call. A QEMU that an older release has started records none."""
    from kisscluster.hypervisor import console_log  # not needed to start a guest

    text = b""
    with suppress(OSError), console_log.opened(run, name, f"{_stem(run.root)}.out") as fd:
        text = os.pread(fd, MAX_BYTES, os.lseek(fd, 0, os.SEEK_DATA))
        os.ftruncate(fd, 0)  # QEMU continues at its old offset, behind a hole
    return +Counter({words: text.count(f'"event": "{event}"'.encode()) for event, words in CRASHES.items()})
