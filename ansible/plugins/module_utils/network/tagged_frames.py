"""Listen for the VLANs that guests use. Neither their configuration nor a bridge records those."""

from __future__ import annotations

import ctypes
import select
import socket
import struct
import time
from collections.abc import Collection, Sequence
from contextlib import ExitStack

SECONDS = 10
ALL_PROTOCOLS, SO_ATTACH_FILTER = 3, 26
LOAD, AND, IF_EQUAL, RETURN = 0x20, 0x54, 0x15, 0x06  # from linux/filter.h
ACCEPT, DROP = (RETURN, 0, 0, 1), (RETURN, 0, 0, 0)
# The kernel has already moved the tag from the frame into these fields
PACKET_TYPE, TAG, HAS_TAG = (0xFFFFF000 + offset for offset in (4, 44, 48))


def listen(tags: Collection[int]) -> set[tuple[str, int]]:
    """The interfaces through which frames with these tags have entered the node, each with the tag."""
    heard: set[tuple[str, int]] = set()
    with ExitStack() as stack:
        listeners = {stack.enter_context(listener(tag)): tag for tag in tags}
        deadline = time.monotonic() + SECONDS
        while listeners and (left := deadline - time.monotonic()) > 0:
            for ready in select.select(list(listeners), [], [], left)[0]:
                heard.add((ready.recvfrom(1)[1][0], listeners[ready]))
    return heard


def listener(tag: int) -> socket.socket:
    """The kernel filters, because Python could not keep up with all frames of a node."""
    result = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL_PROTOCOLS))
    set_filter(result, [DROP])
    while select.select([result], [], [], 0)[0]:  # these came before any filter
        result.recv(1)
    set_filter(result, [(LOAD, 0, 0, PACKET_TYPE), (IF_EQUAL, 6, 0, socket.PACKET_OUTGOING),
                        (LOAD, 0, 0, HAS_TAG), (IF_EQUAL, 4, 0, 0),
                        (LOAD, 0, 0, TAG), (AND, 0, 0, 0xFFF), (IF_EQUAL, 0, 1, tag), ACCEPT, DROP])
    return result


def set_filter(target: socket.socket, program: Sequence[tuple[int, int, int, int]]) -> None:
    """Each instruction has its code, how many others it skips if equal and if not, and its value."""
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in program))
    target.setsockopt(socket.SOL_SOCKET, SO_ATTACH_FILTER, struct.pack("HP", len(program), ctypes.addressof(code)))
