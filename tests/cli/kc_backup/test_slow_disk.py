"""The backup of a guest that keeps a disk of 20 MB/s busy. QEMU throttles the disk, below the backup's filter."""

import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import IO, Any

import pytest

from kisscluster.backup.disk_copy import explain_lost
from kisscluster.hypervisor import block_filters
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, until
from tests.cli.qemu_guest import HALT, MIB, Guest, start_backup

pytestmark = [pytest.mark.hours, needs_root]
REQUEST, DEPTH = MIB // 4, 4  # bytes of one request, and the number of requests in flight
THROTTLE = '{"qom-type":"throttle-group","id":"slow","limits":{"bps-total":20000000}}'


class SlowGuest(Guest):
    """Its first disk has `size` bytes and no holes. This test makes its requests: emulated code would be too slow."""

    more = ("-object", THROTTLE)

    def __init__(self, node: FakeNode, size: int) -> None:
        self.size, self.over = size, threading.Event()
        self.turn = threading.Lock()  # QEMU refuses a third client that would wait for its socket
        super().__init__(node)

    def ask(self, command: str, **arguments: object) -> Any:
        with self.turn:
            return super().ask(command, **arguments)

    def fill(self, disk: IO[bytes], size: int) -> None:
        disk.write(HALT.ljust(self.size if disk.name.endswith("0") else MIB, b"x"))

    def work(self, verb: str, span: int) -> None:
        """Read or write through the device, scattered over `span` bytes.

        It shares kc-backup's socket, so no request begins while kc-backup has paused the guest.
        """
        key, first, begun = {"read": "rd_operations", "write": "wr_operations"}[verb], None, 0
        device = self.ask("query-block")[0]["qdev"]
        while not self.over.wait(0.02):
            with self.turn, Qmp(f"{self.where}/qmp", 60) as qmp:
                ended = sum(block["stats"][key] for block in qmp.items("query-blockstats"))
                first = ended if first is None else first
                while begun < ended - first + DEPTH:
                    begun += 1
                    line = f'qemu-io -d {device} "aio_{verb} -q {begun * 1237 * REQUEST % span} {REQUEST}"'
                    qmp.request("human-monitor-command", {"command-line": line})

    def adapt_argument(self, argument: str) -> str:
        if "node-name=disk0," not in argument:
            return argument
        return argument.replace(",file.", ",file.file.") + ",file.driver=throttle,file.throttle-group=slow"

    def done(self) -> tuple[int, float]:
        """The bytes transferred so far, and the time. No request may have failed."""
        stats = [block["stats"] for block in self.ask("query-blockstats")]
        assert not sum(one["failed_rd_operations"] + one["failed_wr_operations"] for one in stats)
        return sum(one["rd_bytes"] + one["wr_bytes"] for one in stats), time.monotonic()

    def speed(self, since: tuple[int, float]) -> float:
        """MB a second."""
        now = self.done()
        return (now[0] - since[0]) / (now[1] - since[1]) / 1e6


@contextmanager
def busy(node: FakeNode, verb: str, span: int, size: int) -> Iterator[SlowGuest]:
    guest = SlowGuest(node, size)
    worker = threading.Thread(target=guest.work, args=(verb, span))
    try:
        until(lambda: guest.done()[0])  # its BIOS has read the boot sector
        worker.start()
        until(lambda: guest.done()[0] > 4 * MIB)
        yield guest
    finally:
        guest.over.set()
        if worker.ident:
            worker.join()
        guest.process.kill()
        guest.process.wait()


def test_backup_of_a_guest_that_keeps_a_slow_disk_busy_succeeds_and_the_guest_keeps_writing(
        node: FakeNode, target: Path) -> None:
    with busy(node, "write", 128 * MIB, 128 * MIB) as guest:
        done = node.call("kc-backup", "web1", str(target))
        assert done.returncode == 0, done.stderr
        before = guest.done()[0]
        until(lambda: guest.done()[0] > before)


def test_timeout_of_qemus_backup_filter_fits_into_32_bits_of_nanoseconds() -> None:
    assert block_filters.COPY_TIMEOUT * 10**9 < 1 << 32


def test_backup_error_blames_a_slow_disk_and_not_a_full_one_if_the_scratch_folder_has_space(tmp_path: Path) -> None:
    assert "too slow" in explain_lost(str(tmp_path)) and "is full" not in explain_lost(str(tmp_path))


@pytest.mark.rare
@pytest.mark.parametrize(("verb", "span", "share"), [("write", 512, 0.4), ("read", 512, 0.7), ("write", 16, 0.7)])
def test_guest_keeps_its_share_of_the_disk_during_a_backup(
        node: FakeNode, target: Path, verb: str, span: int, share: float) -> None:
    """The figures of docs/dev/benchmarks.md. The first write to a block also costs a read, which halves its speed."""
    with busy(node, verb, span * MIB, 512 * MIB) as guest:
        since = guest.done()
        until(lambda: time.monotonic() > since[1] + 10)
        usual = guest.speed(since)
        with start_backup(node, str(target)) as process:
            until(lambda: process.poll() is not None or guest.ask("query-jobs"))
            since = guest.done()
            _, err = process.communicate(timeout=600)
        during = guest.speed(since)
        seconds = time.monotonic() - since[1]
        print(f"{verb} in {span} MiB: {usual:.1f} MB/s, and {during:.1f} MB/s during a backup of {seconds:.0f} s")
        assert process.returncode == 0, err
        assert during >= usual * share
