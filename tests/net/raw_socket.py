"""Send and receive whole Ethernet frames in another network namespace."""

from __future__ import annotations

import ctypes
import os
import socket
from pathlib import Path

EVERY_TYPE = 3


def packet_socket(netns: str, interface: str = "stor") -> socket.socket:
    """A socket belongs to the network namespace in which it was made."""
    libc = ctypes.CDLL(None, use_errno=True)
    with Path("/proc/thread-self/ns/net").open() as home, Path(netns).open() as there:
        assert not libc.setns(there.fileno(), 0), os.strerror(ctypes.get_errno())
        try:
            made = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(EVERY_TYPE))
            made.bind((interface, EVERY_TYPE))
        finally:
            assert not libc.setns(home.fileno(), 0), os.strerror(ctypes.get_errno())
    made.settimeout(60)
    return made
