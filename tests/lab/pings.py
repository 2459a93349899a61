"""Ping from the switch, also with a VLAN tag. The frames are built here, because this machine may lack VLANs."""

from __future__ import annotations

import os
import select
import socket
import struct
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager

from tests.lab import net
from tests.lab.pair import SWITCH, wait
from tests.net.raw_socket import packet_socket

INTERVAL = 0.1  # seconds
SO_RCVBUFFORCE = 33
ICMP = 34  # its place in a frame; the kernel has removed a tag


def with_checksum(data: bytes, place: int) -> bytes:
    total = -sum(struct.unpack(f"!{len(data) // 2}H", data)) % 0xFFFF
    return data[:place] + struct.pack("!H", total) + data[place + 2:]


class Pings:
    """Numbered pings to one machine."""

    def __init__(self, mac: str, address: str, tag: int) -> None:
        self.address, self.mark = address, os.urandom(16)
        self.header = bytes.fromhex((mac + net.mac("switch", "production")).replace(":", ""))
        self.header += (struct.pack("!HH", 0x8100, tag) if tag else b"") + b"\x08\x00"
        self.sent, self.answered = 0, set[int]()
        self.stopped = threading.Event()

    def frame(self) -> bytes:
        icmp = with_checksum(struct.pack("!BBHI", 8, 0, 0, self.sent) + self.mark, 2)
        ip = struct.pack("!BBHIBBH4s4s", 0x45, 0, 20 + len(icmp), 0, 64, socket.IPPROTO_ICMP, 0,
                         socket.inet_aton(SWITCH), socket.inet_aton(self.address))
        return self.header + with_checksum(ip, 10) + icmp

    def run(self, port: socket.socket) -> None:
        while not self.stopped.is_set():
            port.send(self.frame())
            self.sent += 1
            due = time.monotonic() + INTERVAL
            while (left := due - time.monotonic()) > 0 and select.select([port], [], [], left)[0]:
                reply = port.recv(100)[ICMP:]
                if reply[8:24] == self.mark and reply[0] == 0:
                    self.answered.add(int.from_bytes(reply[4:8], "big"))

    def wait_for_answer(self, seconds: float) -> int:
        """To a ping that is sent from now on. Return how many were sent before."""
        before = self.sent
        wait(lambda: max(self.answered.copy(), default=-1) >= before, seconds, f"{self.address} answers a ping")
        return before

    def assert_none_is_lost(self, seconds: float) -> None:
        count = self.wait_for_answer(seconds)
        lost = sorted(set(range(count)) - self.answered.copy())
        print(f"{self.address}: {len(lost)} of {count} pings lost")
        assert not lost


@contextmanager
def pinging(lan: net.Net, mac: str, address: str, tag: int = 0) -> Iterator[Pings]:
    pings = Pings(mac, address, tag)
    with packet_socket(f"/run/netns/{lan.netns}", "prod") as port:
        port.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 64 << 20)  # it also gets Ansible's traffic
        thread = threading.Thread(target=pings.run, args=[port])
        thread.start()
        try:
            yield pings
        finally:
            pings.stopped.set()
            thread.join()
