"""Run one job beside guests that write: `jobs.py CASE.json`. It prints the result as JSON. See ../guest_latency.py."""

import atexit
import json
import mmap
import os
import random
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path
from types import SimpleNamespace

import mirror
from mirror import MIB

case = SimpleNamespace(**json.loads(Path(sys.argv[1]).read_text()))
concerned = range(case.concerned)
writes = []  # the guest, the start, and the seconds


def in_background(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


def guest(number):
    """The pauses are random, or the writes would fall into step with DRBD's ten turns a second."""
    disk, block = os.open(f"/dev/drbd{number}", os.O_WRONLY | os.O_DIRECT), mmap.mmap(-1, 4096)
    dice = random.Random(f"{case.seed} {number}")
    while True:
        time.sleep(dice.uniform(0, 2 * case.pause))
        start = time.monotonic()
        os.pwrite(disk, block, case.sizes[number] * MIB - dice.randrange(1, 1024) * 4096)
        writes.append((number, start, time.monotonic() - start))


# Each job starts its work, and returns a counter of its MiB.


def quiet():
    return lambda: 0


def resync():
    mirror.drbdsetup("invalidate-remote", concerned)
    return lambda: -mirror.counter("oos", concerned)


def checksums():
    """A quarter of the extents differ."""
    block, dice = mmap.mmap(-1, 4 * MIB), random.Random(1)
    block.write(b"x" * len(block))
    for number in concerned:
        disk, extents = os.open(mirror.volume(number), os.O_WRONLY | os.O_DIRECT), case.sizes[number] // 4
        for extent in dice.sample(range(extents), extents // 4):
            os.pwrite(disk, block, extent * len(block))
    return resync()


def comparison():
    mirror.drbdsetup("verify", concerned)
    return lambda: mirror.counter("dr", concerned)


def stream():
    received, buffer = [], bytearray(MIB)
    server = socket.create_server((mirror.ADDRESSES[1], 0))
    sender = socket.create_connection(server.getsockname(), source_address=(mirror.ADDRESSES[0], 0))

    def send():
        while True:
            sender.sendall(buffer)

    def receive(connection):
        while True:
            received.append(connection.recv_into(buffer, MIB, socket.MSG_WAITALL))

    in_background(send)
    in_background(receive, server.accept()[0])
    return lambda: sum(received) / MIB


def from_image():
    """/dev/mapper/image repeats one MiB without zeroes."""
    Path("table").write_text("".join(f"{mib * 2048} 2048 linear /dev/loop0 0\n" for mib in range(case.sizes[0])))
    Path("data").write_bytes(b"x" * MIB)
    mirror.shell("modprobe loop; losetup /dev/loop0 data; dmsetup --noudevsync create image table; dmsetup mknodes")
    return program()


def program():
    """It reads or writes the first guest's disk."""
    running = subprocess.Popen(case.command, stdout=subprocess.DEVNULL)
    atexit.register(running.wait)
    atexit.register(running.kill)

    def done():
        assert running.poll() is None, f"{case.command} has ended"
        return mirror.counter("ns", concerned) + mirror.counter("dr", concerned)

    before = done()
    while done() < before + 8:  # until the program is loaded
        time.sleep(0.1)
    return done


def idle_seconds():
    """Including the waits for disks."""
    return sum(map(int, Path("/proc/stat").read_text().split()[4:6])) / 100


def main():
    if not os.path.exists("/proc/drbd"):
        disks = mirror.hard_disks() if case.rotating else mirror.ssds(case.job in ("checksums", "comparison"))
        mirror.set_up(disks, case.sizes, case.options)
    mirror.shell("dmesg --clear")
    for number in range(len(case.sizes) if case.pause else 0):
        in_background(guest, number)
    counter = globals()[case.job]()
    time.sleep(case.warm_up)
    begin, before, idle = time.monotonic(), counter(), idle_seconds()
    if case.seconds:
        time.sleep(case.seconds)
    else:
        mirror.until("cs:Connected ro:Secondary", len(case.sizes))  # the targets: a source can miss the end
    seconds = time.monotonic() - begin
    load = 1 - (idle_seconds() - idle) / seconds
    result = {"seconds": seconds, "speed": (counter() - before) / seconds, "load": load}
    while case.pause and len({number for number, start, _ in writes if start > begin + seconds}) < len(case.sizes):
        time.sleep(0.1)  # a write that is still open may be the slowest
    for name, wanted in (("concerned", True), ("others", False)):
        result[name] = [round(took * 1000, 1) for number, start, took in writes
                        if begin <= start <= begin + seconds and (number in concerned) == wanted]
    mirror.shell("! dmesg | grep -E 'Connection closed|Out of sync'")
    print(json.dumps(result), flush=True)


main()
