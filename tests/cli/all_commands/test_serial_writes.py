"""How many writes and flushes wait for each other (docs/dev/benchmarks.md, "Writes that wait"). -s prints them."""

import os
import re
import subprocess
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

import pytest

from kisscluster.base.definition_text import MIB
from kisscluster.images.api import Request, examine, pieces
from tests.cli.drbd_states import DISCONNECTED
from tests.cli.node import BIN, DEAD, FakeNode

pytestmark = [pytest.mark.long, pytest.mark.needs("strace", "qemu-img")]

BLOCKING = "fsync,fdatasync,msync,sync,syncfs,sync_file_range,fallocate"
WRITES = "pwrite64,pwritev,pwritev2"
DATA = (b"x" * (28 << 10) + bytes(4 << 10)) * 128  # 4 MiB, with short runs of zeroes as in a file system
PYTHON = ["env", f"PYTHONPATH={BIN.with_name('lib')}", sys.executable, "-c"]
RESTORE = """
import sys
from kisscluster.backup.store.disk_image import Image
Image(open(sys.argv[1], "rb"), "disk0", "qcow2").convert(sys.argv[2], int)
"""
STREAM = """
import os, sys
from kisscluster.backup.store.write_image import copy_to_disk
copy_to_disk(open(sys.argv[1], "rb"), os.path.getsize(sys.argv[1]), os.open(sys.argv[2], os.O_RDWR))
"""
ROLLBACK = """
import sys, types
from kisscluster.backup.snapshot.kc_rollback import write_back
from kisscluster.hypervisor.flushing import flush_both_copies
write_back(types.SimpleNamespace(progress=lambda *_: None), "web1", sys.argv[1], {0: sys.argv[2]})
flush_both_copies(sys.argv[2:])
"""
NEW_DISK = """
import sys
from kisscluster.configure import zeroing
zeroing.PIECE = 8 << 20
zeroing.zero_backwards(None, sys.argv[1], 0, 32 << 20, float("inf"))
"""


def waits(folder: Path, argv: Sequence[object], direct: bool = False, status: int = 0,
          environment: Mapping[str, str] | None = None) -> int:
    """The longest chain of calls that do not overlap. Only a `direct` write waits; others go to the page cache.

    strace delays those writes, so that they also overlap on a busy machine if they can.
    """
    calls = f"{BLOCKING},{WRITES}" if direct else BLOCKING
    strace = ["strace", "--seccomp-bpf", "-ff", "-ttt", "-T", "-o", f"{folder}/trace", f"--trace=openat,{calls}"]
    delay = [f"--inject={WRITES}:delay_enter=400ms"] if direct else []
    assert subprocess.run([*strace, *delay, *map(str, argv)], env=environment, timeout=100).returncode == status
    trace = ""
    for file in folder.glob("trace.*"):
        trace += file.read_text()
        file.unlink()
    assert bool(re.search(r"O_(DIRECT|D?SYNC)\b", trace)) == direct
    spans = re.findall(r"^([\d.]+) (?!openat).* <([\d.]+)>$", trace, re.M)
    count, free = 0, 0.0
    for end, start in sorted((float(start) + float(length), float(start)) for start, length in spans):
        if start >= free:
            count, free = count + 1, end
    print(f"{len(spans)} calls, {count} waits")
    return count


@pytest.fixture
def disk(tmp_path: Path) -> Path:
    """A disk with old data. The file `0` beside it has the new data."""
    (tmp_path / "0").write_bytes(DATA)
    (tmp_path / "disk").write_bytes(b"!" * len(DATA))
    return tmp_path / "disk"


@pytest.mark.parametrize("options", [[], ["-c"]], ids=["plain", "compressed"])
@pytest.mark.parametrize("job", ["import", "restore"])
def test_copy_of_an_image_waits_about_once_for_each_mib(disk: Path, job: str, options: list[str]) -> None:
    image = disk.with_name("image.qcow2")
    subprocess.run(["qemu-img", "convert", *options, "-O", "qcow2", disk.with_name("0"), image], check=True)
    (piece,) = pieces(examine(Request(str(image))), str(disk))
    argv = piece.argv if job == "import" else [*PYTHON, RESTORE, str(image), str(disk)]
    assert 2 <= waits(disk.parent, argv, direct=True) <= 2 * len(DATA) // MIB
    assert disk.read_bytes() == DATA


def test_restore_of_a_stream_waits_only_for_its_flush(disk: Path) -> None:
    assert waits(disk.parent, [*PYTHON, STREAM, disk.with_name("0"), disk]) == 1
    assert disk.read_bytes() == DATA


def test_rollback_of_scattered_blocks_waits_only_for_its_flushes(disk: Path) -> None:
    disk.with_name("0.pieces").write_bytes(b"\1\0" * 32)
    assert waits(disk.parent, [*PYTHON, ROLLBACK, disk.parent, disk]) == 2
    assert disk.read_bytes().count(b"!") == len(DATA) // 2


def test_zeroing_a_hard_disk_waits_for_one_write_of_each_8_mib_and_one_flush(disk: Path) -> None:
    os.truncate(disk, 32 << 20)
    assert waits(disk.parent, [*PYTHON, NEW_DISK, disk], direct=True) == 4 + 1


def test_failover_syncs_three_times_for_each_guest(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web2", DISCONNECTED)
    node.facts({"even/web2": ""})
    node.answer("drbdadm", "get-gi", "echo 0000000000002000:0:0:0:1:1:0:0:0:0")
    chain = [("kc-quorum", 0), ("kc-failover", 0), ("kc-promote web2", 0), ("kc-fence-peer web2", 5)]
    with node.beating():
        counts = [waits(node.base, node.unit(*line.split()), status=status, environment=node.environment())
                  for line, status in chain]
    assert counts == [0, 0, 2, 1] and node.ahead("web2").exists()
