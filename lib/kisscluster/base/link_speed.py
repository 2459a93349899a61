"""How fast the way to an IPv4 address is: by the network card, or by a short TCP stream."""

import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from kisscluster.base import clock
from kisscluster.base.config_text import contents
from kisscluster.base.state import State, system_path

if TYPE_CHECKING:
    from socket import socket as Socket

WARM_UP, SPAN = 0.1, 0.2  # seconds: TCP's slow start and a shaper's burst do not count; then the bytes are counted
TIMEOUT = 1.0  # seconds without progress
BLOCK = 1 << 20


def card_speed(address: str) -> int:
    """Mbit/s that one connection to this address can get, by the cards' reports. 0 if unknown."""
    wanted, routes = int.from_bytes(bytes(map(int, address.split("."))), sys.byteorder), []
    with suppress(OSError), open(system_path("/proc/net/route"), encoding="ascii", errors="replace") as stream:
        for line in list(stream)[1:]:
            interface, network, *_, metric, mask = line.split()[:8]
            if wanted & int(mask, 16) == int(network, 16):
                routes.append((-int(mask, 16).bit_count(), int(metric), interface))
    return _speed_of(min(routes)[2]) if routes else 0


def _speed_of(interface: str) -> int:
    """A bond reports the sum of its cards, and a bridge its fastest port. So take the slowest card below them."""
    files = State(system_path(f"/sys/class/net/{interface}"))
    try:
        if files.has("tun_flags"):  # a guest's port
            return 0
        below = [name.removeprefix("lower_") for name in files.names(".") if name.startswith("lower_")]
        if active := files.read("bonding/active_slave"):
            below = [active]
        if below:
            return min(filter(None, map(_speed_of, below)), default=0)
        return max(0, int(contents(files.path("speed"))))
    except (OSError, ValueError):  # it is down, or virtual
        return 0


@contextmanager
def serving(address: str, port: int, client: str) -> Iterator[bool]:
    """Let `client` call measure() meanwhile. Yields False if the port cannot be opened."""
    import socket
    import threading

    try:
        listener = socket.create_server((address, port))
    except OSError:
        yield False
        return
    with listener:
        threading.Thread(target=_serve, args=(listener, client), daemon=True).start()
        try:
            yield True
        finally:
            listener.shutdown(socket.SHUT_RDWR)  # ends the thread's accept()


def _serve(listener: "Socket", client: str) -> None:
    block = os.urandom(BLOCK)  # a tunnel might compress zeroes
    with suppress(OSError):
        while True:
            connection, (address, _) = listener.accept()
            with connection, suppress(OSError):
                connection.settimeout(2 * TIMEOUT)
                end = clock.monotonic() + TIMEOUT
                while address == client and clock.monotonic() < end:
                    connection.send(block)


def measure(address: str, port: int, own_address: str) -> float:
    """MiB/s that arrive from serving() on another machine. 0 if that fails."""
    import socket

    buffer, count = bytearray(BLOCK), 0
    try:
        with socket.create_connection((address, port), TIMEOUT, (own_address, 0)) as connection:
            connection.recv_into(buffer)
            warm = clock.monotonic() + WARM_UP
            while (begun := clock.monotonic()) < warm:
                connection.recv_into(buffer)
            while (seconds := clock.monotonic() - begun) < SPAN:
                if not (size := connection.recv_into(buffer)):
                    return 0.0
                count += size
    except OSError:
        return 0.0
    return count / seconds / (1 << 20)
