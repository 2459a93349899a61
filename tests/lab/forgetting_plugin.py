"""A plugin of nbdkit: a disk with a write cache, which loses power when its client hangs up.

    nbdkit python forgetting_plugin.py folder=FOLDER seed=TEXT

Each file of the folder is an export. Writes go to the file at once, so that a test sees what the node sees. At the
power loss, some blocks that were written since the last flush get one of their earlier contents back.

While a file NAME.delay exists, each flush of NAME takes the seconds in that file. Removing it aborts such a flush.
"""

from __future__ import annotations

import importlib
import math
import os
import random
import time
from pathlib import Path

API_VERSION = 2
BLOCK = 4096
SHARES = (0.1, 0.5, 0.9, 1.0)  # of the unflushed blocks; each power loss draws one
options: dict[str, str] = {}


class Disk:
    def __init__(self, name: str) -> None:
        self.name = name
        self.file = os.open(os.path.join(options["folder"], name), os.O_RDWR)
        self.delay = Path(options["folder"], f"{name}.delay")
        self.earlier: dict[int, list[bytes]] = {}  # by block: its contents since the last flush


def config(key: str, value: str) -> None:
    options[key] = value


def thread_model() -> int:
    return int(importlib.import_module("nbdkit").THREAD_MODEL_SERIALIZE_REQUESTS)


def open(readonly: bool) -> Disk:
    return Disk(importlib.import_module("nbdkit").export_name())


def get_size(disk: Disk) -> int:
    return os.fstat(disk.file).st_size


def pread(disk: Disk, buffer: memoryview, offset: int, flags: int) -> None:
    os.preadv(disk.file, [buffer], offset)


def pwrite(disk: Disk, data: memoryview, offset: int, flags: int) -> None:
    for block in range(offset // BLOCK, math.ceil((offset + len(data)) / BLOCK)):
        disk.earlier.setdefault(block, []).append(os.pread(disk.file, BLOCK, block * BLOCK))
    os.pwrite(disk.file, data, offset)


def flush(disk: Disk, flags: int) -> None:
    end = time.monotonic() + (float(disk.delay.read_text()) if disk.delay.exists() else 0)
    while time.monotonic() < end:
        if not disk.delay.exists():
            return
        time.sleep(0.01)
    disk.earlier.clear()


def close(disk: Disk) -> None:
    chance = random.Random(f"{options['seed']} {disk.name}")
    count = math.ceil(chance.choice(SHARES) * len(disk.earlier))
    for block in chance.sample(sorted(disk.earlier), count):
        os.pwrite(disk.file, chance.choice(disk.earlier[block]), block * BLOCK)
    os.close(disk.file)
    os.write(2, f"{disk.name} forgot {count}\n".encode())
