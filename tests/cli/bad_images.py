"""Tools that damage or forge the files of a backup."""

import os
import struct
from pathlib import Path

SECRET = b"root's own" * 1000


def flip(file: Path, at: int, bit: int = 4) -> None:
    data = bytearray(file.read_bytes())
    data[at] ^= bit
    file.write_bytes(data)


def files(folder: Path) -> list[Path]:
    """All files, by size. Their names differ from run to run."""
    return sorted((path for path in folder.rglob("*") if path.is_file()), key=lambda path: path.stat().st_size)


def name_data_file(image: Path, data: Path) -> None:
    """Edit the image's header, as the administrator of a NAS can, so that QEMU reads the disk's data from `data`."""
    name = os.fsencode(data)
    with image.open("r+b") as file:
        length = struct.unpack(">I", file.read(104)[100:])[0]
        file.seek(79)
        features = file.read(1)[0]
        file.seek(79)
        file.write(bytes([features | 4]))
        file.seek(length)
        file.write(b"DATA" + struct.pack(">I", len(name)) + name + bytes(16))
