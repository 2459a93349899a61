"""A hard disk that holds only zeroes, behind the kernel's NBD. Its head sweeps over the open requests."""

import fcntl
import os
import select
import socket
import struct
import time
from pathlib import Path

SIZE, SPEED, SEEK = 4 << 40, 180 << 20, 0.008  # bytes, bytes a second, seconds
REQUEST, REPLY = struct.Struct(">6xHQQI"), struct.Struct(">I4xQ")
REPLY_MAGIC, READ, WRITE = 0x67446698, 0, 1
SET_SOCK, SET_BLKSIZE, DO_IT, SET_SIZE_BLOCKS = 0xAB00, 0xAB01, 0xAB03, 0xAB07
SO_SNDBUFFORCE, BUFFER = 32, 128 << 20  # room for all open requests


def attach(name):
    device, ends = os.open(f"/dev/{name}", os.O_RDWR), socket.socketpair()
    for end in ends:
        end.setsockopt(socket.SOL_SOCKET, SO_SNDBUFFORCE, BUFFER)
    for request, value in ((SET_BLKSIZE, 4096), (SET_SIZE_BLOCKS, SIZE // 4096), (SET_SOCK, ends[0].fileno())):
        fcntl.ioctl(device, request, value)
    if not os.fork():
        os._exit(fcntl.ioctl(device, DO_IT))
    if not os.fork():
        serve(ends[1])
    while not int(Path(f"/sys/block/{name}/size").read_text()):
        time.sleep(0.01)
    Path(f"/sys/block/{name}/queue/max_sectors_kb").write_text("1024")
    return f"/dev/{name}"


def serve(kernel):
    waiting, head, done, zeroes = [], 0, 0.0, memoryview(bytearray(1 << 20))
    while True:
        while not waiting or select.select([kernel], [], [], 0)[0]:
            kind, handle, offset, length = REQUEST.unpack(kernel.recv(REQUEST.size, socket.MSG_WAITALL))
            if kind == WRITE:
                kernel.recv_into(zeroes, length, socket.MSG_WAITALL)
            waiting.append((offset, length, kind, handle, time.monotonic()))
        request = min([request for request in waiting if request[0] >= head] or waiting)
        waiting.remove(request)
        offset, length, kind, handle, arrived = request
        done, head = max(done, arrived) + (0 if offset == head else SEEK) + length / SPEED, offset + length
        time.sleep(max(0, done - time.monotonic()))
        kernel.sendmsg([REPLY.pack(REPLY_MAGIC, handle), zeroes[:length] if kind == READ else b""])
