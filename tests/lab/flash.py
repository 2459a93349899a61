"""Program and read a guest's UEFI flash through QEMU's test interface, as OVMF does it: byte by byte."""

from __future__ import annotations

from pathlib import Path

from kisscluster.hypervisor.hardware import FIRMWARE, VARIABLES

SIZE = 4 << 20  # the variables, and then the firmware's code
CODE = SIZE - VARIABLES
START = (1 << 32) - SIZE
PROGRAM, READ = 0x10, 0xFF  # commands of the chip
HALT = 0xF4
MAKE_FIRMWARE = f"""\
open("{FIRMWARE}CODE_4M.fd", "wb").write(bytes([{HALT}]) * {CODE})
open("{FIRMWARE}VARS_4M.fd", "wb").write((bytes(40) + b"_FVH").ljust({VARIABLES}, bytes([255])))
"""
INSTALL_FIRMWARE = f"mkdir -p {Path(FIRMWARE).parent} && python3 -c '{MAKE_FIRMWARE}'"  # one that only halts


def options(socket: str) -> str:
    """For a guest's `extra`."""
    return f"-qtest unix:{socket},server=on,wait=off -qtest-log none"


def client(socket: str) -> str:
    """A command that sends the requests on its standard input, and prints the replies."""
    return f"socat -t 600 - UNIX-CONNECT:{socket}"


def programming(offset: int, data: bytes) -> str:
    lines = [f"writeb {at} {value}\n" for at, byte in enumerate(data, START + offset) for value in (PROGRAM, byte)]
    return "".join(lines) + f"writeb {START} {READ}\n"


def reading(offset: int, size: int) -> str:
    return f"read {START + offset} {size}\n"


def parse(reply: str) -> bytes:
    return bytes.fromhex(reply.removeprefix("OK 0x"))
