"""Saving the blocks that a guest overwrites after its snapshot."""

import os
import socket
import struct
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.backup.snapshot.old_blocks import BLOCK_SIZE, MAX_REQUEST, BlockServer, Disk
from kisscluster.backup.store import nbd
from tests.cli.node import until


def send(path: str, length: int) -> socket.socket:
    """Send a block of the first disk, as QEMU's filter does."""
    client = socket.socket(socket.AF_UNIX)
    client.connect(path)
    name = struct.pack(">I", 1) + b"0" + struct.pack(">H", 0)
    client.sendall(struct.pack(">I", 3) + nbd.OPTION.pack(nbd.OPTION_MAGIC, nbd.GO, len(name)) + name)
    client.sendall(nbd.REQUEST.pack(nbd.REQUEST_MAGIC, 0, nbd.WRITE, 1, 0, length) + bytes(min(length, BLOCK_SIZE)))
    return client


@pytest.mark.parametrize(("length", "why"), [(BLOCK_SIZE, "MemoryError"), (MAX_REQUEST + 1, "bytes in one request")])
def test_block_server_of_a_guest_snapshot_records_an_error_at_once_if_it_cannot_save_a_block(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch, length: int, why: str) -> None:
    """QEMU continues without that block, and the same lack of memory may kill QEMU before it reports this."""
    (tmp_path / "0").write_bytes(bytes(4 * BLOCK_SIZE))
    disk = Disk(str(tmp_path / "0"), str(tmp_path))

    def put(*_: object) -> None:
        raise MemoryError

    monkeypatch.setattr(disk, "put", put)
    keeper = BlockServer(str(tmp_path / "saved"), [disk], lambda: [0])
    unused = socket.socket(socket.AF_UNIX)
    with unused, send(str(tmp_path / "saved"), length):
        keeper.poll(5, keeper.listener)
        until(lambda: not keeper.clients)
        error = keeper.error
    keeper.close()
    os.close(disk.fd)
    os.close(keeper.qemu)
    assert why in error


@pytest.fixture
def disk(tmp_path: Path) -> Iterator[Disk]:
    """Two blocks and a sector."""
    (tmp_path / "0").write_bytes(bytes(2 * BLOCK_SIZE + 512))
    made = Disk(str(tmp_path / "0"), str(tmp_path))
    yield made
    os.close(made.fd)


def test_block_that_the_guest_overwrites_twice_keeps_its_first_saved_version(disk: Disk) -> None:
    """That holds for a block of zeroes too, which is not written to the file."""
    first = b"a" * BLOCK_SIZE + bytes(BLOCK_SIZE)
    disk.put(0, bytearray(first))
    disk.put(0, bytearray(b"b" * disk.size))
    assert os.pread(disk.fd, disk.size, 0) == first + b"b" * 512


@pytest.mark.parametrize(("offset", "length"), [(512, BLOCK_SIZE - 512), (0, 512), (2 * BLOCK_SIZE, BLOCK_SIZE)])
def test_saving_a_partial_block_or_one_beyond_the_disks_end_raises_an_error(
        disk: Disk, offset: int, length: int) -> None:
    with pytest.raises(OSError, match=f"QEMU sent {length} bytes at {offset}"):
        disk.put(offset, bytearray(b"a" * length))
    assert not any(disk.known)


@pytest.mark.parametrize(("before", "is_void"), [(8, False), (12, True)], ids=["untouched", "written before"])
def test_only_the_flush_at_a_guests_stop_may_write_beside_its_snapshot(tmp_path, monkeypatch, before, is_void) -> None:
    monkeypatch.chdir(tmp_path)
    counts = [before]
    server = BlockServer("socket", [], lambda: counts[-1:])
    server.final_counts = [8]
    server.excuse(lambda: counts.append(before + 4))
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as idle:
        server.poll(0, idle)
    server.close()
    assert (len(counts), bool(server.error)) == (2, is_void)
