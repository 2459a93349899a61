"""The keeper of a snapshot and a QEMU that is this test."""

import os
import socket
import struct
from pathlib import Path

import pytest

from kisscluster.backup.snapshot.old_blocks import BLOCK_SIZE, MAX_REQUEST, BlockServer, Disk
from kisscluster.backup.store import nbd
from kisscluster.cluster.for_tools import snapshots
from tests.cli.node import until


def send(path: str, length: int) -> socket.socket:
    """A piece of the first disk, as QEMU's filter does it."""
    client = socket.socket(socket.AF_UNIX)
    client.connect(path)
    name = struct.pack(">I", 1) + b"0" + struct.pack(">H", 0)
    client.sendall(struct.pack(">I", 3) + nbd.OPTION.pack(nbd.OPTION_MAGIC, nbd.GO, len(name)) + name)
    client.sendall(nbd.REQUEST.pack(nbd.REQUEST_MAGIC, 0, nbd.WRITE, 1, 0, length) + bytes(min(length, BLOCK_SIZE)))
    return client


@pytest.mark.parametrize(("length", "why"), [(BLOCK_SIZE, "MemoryError"), (MAX_REQUEST + 1, "bytes in one request")])
def test_what_it_could_not_take_is_missing_at_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, length: int,
                                                   why: str) -> None:
    """QEMU writes on without it, and may be killed the next moment, by the same lack of memory: nobody else tells."""
    (tmp_path / "0").write_bytes(bytes(4 * BLOCK_SIZE))
    disk = Disk(str(tmp_path / "0"), str(tmp_path))

    def put(*_: object) -> None:
        raise MemoryError

    monkeypatch.setattr(disk, "put", put)
    keeper = BlockServer(str(tmp_path / "saved"), [disk], lambda: [0])
    nobody = socket.socket(socket.AF_UNIX)
    with nobody, send(str(tmp_path / "saved"), length):
        keeper.poll(5, keeper.listener)
        until(lambda: not keeper.clients)
        said = keeper.error
    keeper.close()
    os.close(disk.fd)
    os.close(keeper.qemu)
    assert why in said


def test_a_disk_that_came_after_the_firmware(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Its minor is higher than that of what is no disk; what others write to it counts all the same."""
    (tmp_path / "web1").mkdir()
    for volume, minor in {0: 10, 100: 11, 1: 12}.items():
        (tmp_path / f"web1/{volume}").symlink_to(f"../../../drbd{minor}")
    line = "{}: cs:Connected ro:Secondary/Secondary ds:UpToDate/UpToDate C r-----\n    ns:0 nr:0 dw:{} dr:0 oos:0\n"
    (tmp_path / "proc").write_text("".join(line.format(minor, minor) for minor in (10, 11, 12)))
    monkeypatch.setenv("KC_BY_RES", str(tmp_path))
    monkeypatch.setenv("KC_PROC_DRBD", str(tmp_path / "proc"))
    assert snapshots.written("web1", 2) == [10, 12]
