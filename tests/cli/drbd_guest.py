"""A real QEMU whose disks look like DRBD devices, for snapshots and rollbacks."""

import os
import shlex
import signal
from argparse import Namespace
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from kisscluster.backup.snapshot.kc_rollback import write_back
from kisscluster.base.cli import Call
from kisscluster.base.exits import Failure
from kisscluster.cluster.for_tools import snapshot_control
from tests.cli.node import FakeNode, put, status, until
from tests.cli.qemu_guest import Guest

PROC_LINE = "cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----\n    ns:0 nr:0 dw:{} dr:0 lo:0 oos:0"
# stands in for systemd: the unit is ready once its socket exists
START = """
case $3$2 in *kc-snapshot@web1*)
    rm -f {run}/snapshot/.web1
    setsid {command} --direct web1 < /dev/null > {base}/keeper.log 2>&1 &
    echo $! > {base}/keeper
    until test -S {run}/snapshot/.web1; do kill -0 $! || exit 1; sleep 0.05; done
esac"""
STOP = """
case $2 in kc-vm@web1*)
    rm -f {run}/local/running/web1
    sed -i s,Primary/,Secondary/, {base}/proc.web1 {base}/proc
esac
test $2 = kc-snapshot@web1.service && pid=$(cat {base}/keeper) &&
    while grep -q {run} /proc/$pid/cmdline; do kill $pid; sleep 0.05; done 2> /dev/null"""


class DrbdGuest(Guest):
    """/proc/drbd and by-res/ show its disks as DRBD devices."""

    def __init__(self, node: FakeNode) -> None:
        super().__init__(node)
        for number, disk in enumerate(self.disks):
            link = node.base / f"by-res/web1/{number}"
            link.unlink(missing_ok=True)
            disk.rename(disk.with_name(f"drbd{number + 100}"))
            link.symlink_to(f"../../drbd{number + 100}")
        self.disks = [disk.with_name(f"drbd{number + 100}") for number, disk in enumerate(self.disks)]
        self.set_written(0)
        command = shlex.join(node.unit("kc-snapshot"))
        places = {"base": node.base, "run": node.run, "command": command}
        node.answer("systemctl", "start", START.format(**places))
        node.answer("systemctl", "stop", STOP.format(**places))

    def restart(self, end: int = signal.SIGKILL, disks: int = 2) -> bool:
        """Restart QEMU as kc-vm-start does. Return True if it still saves old blocks for the snapshot."""
        self.process.send_signal(end)
        self.process.wait()
        try:
            snapshot_control.ask(f"{self.node.run}/snapshot/.web1", f"{snapshot_control.ATTACH} {disks}")
            self.start(f"{self.where}/saved")
            return True
        except Failure:
            self.start()
            return False

    def roll_back(self, folder: Path | None = None) -> None:
        """Do to the disks what kc-rollback does."""
        self.process.kill()
        self.process.wait()
        snapshot_control.ask(f"{self.node.run}/snapshot/.web1", snapshot_control.SEAL)
        options = Namespace(run_dir=str(self.node.run), config="", dry_run=False, verbose=False, timeout=60.0)
        devices = {number: str(disk) for number, disk in enumerate(self.disks)}
        folder = folder or self.node.lib / "scratch"
        write_back(Call("kc-rollback", options), "web1", f"{folder}/web1.snapshot", devices)

    def set_written(self, size: int) -> None:
        """Set DRBD's counter of written data."""
        put(self.node.base / "proc.web1", "\n".join(f"{100 + number}: {PROC_LINE.format(size)}" for number in (0, 1)))
        self.node._kernel()


@contextmanager
def drbd_guest(node: FakeNode, kind: type[DrbdGuest] = DrbdGuest) -> Iterator[DrbdGuest]:
    """End the guest and its snapshot's keeper afterwards."""
    guest = kind(node)
    try:
        yield guest
    finally:
        guest.process.kill()
        guest.process.wait()
        with suppress(FileNotFoundError, ProcessLookupError):  # another process may have its pid by now
            pid = int((node.base / "keeper").read_text())
            if str(node.run).encode() in Path(f"/proc/{pid}/cmdline").read_bytes():
                os.kill(pid, signal.SIGTERM)
                os.kill(pid, signal.SIGCONT)  # a test may have suspended it
                until(lambda: not status(pid))  # it writes to the node's folder until it has ended


def take_snapshot(node: FakeNode, *more: str) -> None:
    done = node.call("kc-snapshot", "web1", *more)
    assert done.returncode == 0 and "snapshot=yes" in done.stdout, done.stderr


def fill_file_system(path: Path) -> None:
    """Take all free space of its file system."""
    with suppress(OSError), open(path, "wb", buffering=0) as stream:
        while True:
            stream.write(bytes(4096))
