"""What a snapshot costs a guest that writes: `PYTHONPATH=lib:. /usr/bin/python3 -m tests.bench.snapshot_cost`.

qemu-img writes to a file with random data in /var/tmp, without and with the filter that a snapshot puts before a disk,
and the real keeper behind it.
"""

from __future__ import annotations

import json
import os
import re
import socket
import subprocess
import threading
from pathlib import Path
from tempfile import TemporaryDirectory

from kisscluster.backup.snapshot.old_blocks import POLL_INTERVAL, BlockServer, Disk
from kisscluster.hypervisor.block_filters import snapshot_nodes

MIB = 1 << 20
SIZE = 1024 * MIB
# bytes of each write, bytes from one to the next, number of writes, writes in flight
CASES = {"4 KiB, each to another piece": (4096, 65536, 8000, 1), "4 KiB, one after the other": (4096, 4096, 32000, 1),
         "1 MiB": (MIB, MIB, 800, 4)}


def seconds(node: dict[str, object], case: tuple[int, int, int, int]) -> float:
    """The duration of one run of `qemu-img bench`."""
    size, step, count, depth = map(str, case)
    output = subprocess.run(["qemu-img", "bench", "-w", "--pattern=7", "-t", "none", "-n", "-s", size, "-S", step,
                           "-c", count, "-d", depth, f"json:{json.dumps(node)}"],
                          check=True, text=True, capture_output=True).stdout
    return float(re.findall(r"([\d.]+) seconds", output)[-1])


def with_snapshot(disk: dict[str, object], folder: str, case: tuple[int, int, int, int]) -> float:
    path, over = f"{folder}/socket", threading.Event()
    keeper = BlockServer(path, [Disk(f"{folder}/0", folder)], lambda: [0])
    idle, _other = socket.socketpair()

    def serve() -> None:
        while not over.is_set():
            keeper.poll(POLL_INTERVAL, idle)
    thread = threading.Thread(target=serve)
    thread.start()
    (client, _, server), (driver, _, options) = snapshot_nodes(0, path)
    try:
        return seconds({**options, "driver": driver, "file": disk, "target": {"driver": client, **server}}, case)
    finally:
        over.set()
        thread.join()
        keeper.close()
        os.close(keeper.disks[0].fd)
        Path(path).unlink()


def main() -> None:
    with TemporaryDirectory(dir="/var/tmp") as folder:
        with open(f"{folder}/0", "wb") as stream:
            for _ in range(SIZE // MIB):
                stream.write(os.urandom(MIB))
            os.fsync(stream.fileno())
        direct = {"cache": {"direct": True}}
        file = {"driver": "file", "filename": f"{folder}/0", "aio": "native", **direct}
        disk: dict[str, object] = {"driver": "raw", "file": file, **direct}
        for name, case in CASES.items():
            before, after = seconds(disk, case), with_snapshot(disk, folder, case)
            rate = [f"{case[0] * case[2] / MIB / one:.0f}" for one in (before, after)]
            print(f"{name}: {before / case[2] * 1e3:.2f} ms, with a snapshot {after / case[2] * 1e3:.2f} ms; "
                  f"{' and '.join(rate)} MiB/s")


if __name__ == "__main__":
    main()
