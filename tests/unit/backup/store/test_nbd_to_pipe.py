"""Blocks that QEMU sends out of order reach the pipe in order."""

import random
import select
import socket
import struct

import pytest

from kisscluster.backup.store import nbd, nbd_to_pipe
from kisscluster.backup.store.nbd_to_pipe import PipeServer

BLOCK, BLOCKS = 512, 8
DISK = random.Random(1).randbytes(BLOCK * BLOCKS)


class Client:
    def __init__(self, path, seen):
        self.pipe, self.out = socket.socketpair()
        self.server = PipeServer(path, len(DISK), self.out.fileno(), seen)
        self.server.start()
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.settimeout(30)
        self.socket.connect(path)
        nbd.receive(self.socket, 18)
        self.socket.sendall(bytes(4) + nbd.OPTION.pack(nbd.OPTION_MAGIC, nbd.GO, 6) + bytes(6))
        nbd.receive(self.socket, 2 * nbd.OPTION_REPLY.size + struct.calcsize(">HQH"))

    def send(self, number, kind=nbd.WRITE):
        data = DISK[number * BLOCK :][:BLOCK] if kind == nbd.WRITE else b""
        self.socket.sendall(nbd.REQUEST.pack(nbd.REQUEST_MAGIC, 0, kind, number, number * BLOCK, BLOCK) + data)

    def answered(self):
        return nbd.REPLY.unpack(nbd.receive(self.socket, nbd.REPLY.size))[2]

    def close(self):
        for one in (self.socket, self.server.listener):
            one.close()
        self.server.join()
        for one in (self.pipe, self.out):
            one.close()


@pytest.fixture(params=[None, len], ids=["spliced", "with a checksum"])
def client(request, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    made = Client("socket", request.param)
    yield made
    made.close()


@pytest.mark.parametrize("seed", range(5))
def test_disk_blocks_sent_in_any_order_reach_the_pipe_in_order(client, seed):
    for number in random.Random(seed).sample(range(BLOCKS), BLOCKS):
        client.send(number, nbd.ZEROES if number == 3 else nbd.WRITE)
    assert sorted(client.answered() for _ in range(BLOCKS)) == list(range(BLOCKS))
    assert nbd.receive(client.pipe, len(DISK)) == DISK[: 3 * BLOCK] + bytes(BLOCK) + DISK[4 * BLOCK :]
    assert client.server.complete.wait(30)


def test_block_sent_out_of_order_is_acknowledged_but_not_yet_written_to_the_pipe(client, monkeypatch):
    monkeypatch.setattr(nbd_to_pipe, "PATIENCE", 0.01)
    client.send(1)
    assert client.answered() == 1
    assert client.server.missing == len(DISK) and not select.select([client.pipe], [], [], 0)[0]


@pytest.mark.parametrize("numbers", [(0, 0), (2, 2), (BLOCKS,), (1, 2, 3, 4)], ids=str)
def test_backup_to_a_pipe_fails_if_a_block_repeats_or_too_many_arrive_out_of_order(client, monkeypatch, numbers):
    monkeypatch.setattr(nbd_to_pipe, "MAX_EARLY", 3)
    for number in numbers:
        client.send(number, nbd.ZEROES)
    client.server.join(30)
    assert client.server.error and client.server.missing
