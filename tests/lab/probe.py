"""TCP sockets in the laboratory's network namespaces."""

import ctypes
import socket
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path


def socket_in(netns: str, address: str, user: int = 0) -> socket.socket:
    """A socket for that kind of address. Only a thread of its own enters the namespace, and acts as the user."""
    def create() -> socket.socket:
        libc = ctypes.CDLL(None)
        with Path("/run/netns", netns).open() as namespace:
            assert libc.setns(namespace.fileno(), 0) == 0
        libc.setfsuid(user)
        return socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET)

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(create).result()


def reached(netns: str, address: str, ports: Iterable[int], seconds: float, source: str = "", user: int = 0
            ) -> dict[int, str]:
    """The ports that answer within that time: "open" or "refused"."""
    def answer(port: int) -> tuple[int, str]:
        with socket_in(netns, address, user) as client:
            client.settimeout(seconds)
            client.bind((source, 0))
            try:
                client.connect((address, port))
            except ConnectionRefusedError:
                return port, "refused"
            except TimeoutError:
                return port, ""
        return port, "open"

    with ThreadPoolExecutor(8) as pool:
        return {port: result for port, result in pool.map(answer, ports) if result}
