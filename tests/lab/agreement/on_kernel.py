"""Both ends of a resource in one kernel. This runs inside the counted machine, and prints what each step shows."""

from __future__ import annotations

import fcntl
import json
import mmap
import os
import signal
import socket
import struct
import subprocess
import sys
import termios
import time
import traceback
from pathlib import Path
from random import Random
from threading import Thread

from kisscluster.base.run import Completed
from kisscluster.cluster.act import drbd
from kisscluster.cluster.decide.drbd_config import OPTIONS
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.observe import kernel
from tests.lab.agreement.steps import REFUSAL, WAITS, Node, Pair

SIZE, SECTOR, SUPERBLOCK = 1 << 20, 512, 4096  # bytes
NOTICE, MOMENT = 4.0, 0.2  # seconds. They pass at once while the machine is idle
STALLED = "1k"  # DRBD rounds this rate down to no block at all
SEEKING = "Unconnected WFReportParams NetworkFailure BrokenPipe ProtocolError Timeout TearDown".split()
STEP_TIMEOUT = 600  # seconds
STUCK = f"Diskless/Diskless r write={WAITS}"
SIOCSIFFLAGS = 0x8914


def run(*argv: str) -> Completed:
    done = subprocess.run(argv, input="", capture_output=True, text=True, timeout=60)
    return Completed(done.returncode, done.stdout, done.stderr)


def read(path: str, size: int, offset: int = 0) -> bytes:
    with open(os.open(path, os.O_RDONLY | os.O_DIRECT), "rb", 0) as disk, mmap.mmap(-1, size) as block:
        os.preadv(disk.fileno(), [block], offset)
        return block[:]


def write(path: str, data: bytes) -> None:
    with open(os.open(path, os.O_WRONLY | os.O_DIRECT), "wb", 0) as disk, mmap.mmap(-1, len(data)) as block:
        block.write(data)
        disk.write(block)


class KernelNode(Node):
    """Minor N lies on /dev/dm-N, which passes requests to /dev/ramN or fails them."""

    def __init__(self, number: int, volumes: int) -> None:
        super().__init__(f"r{number}", volumes)
        self.number, self.minors = number, range(number, 2 * volumes, 2)
        self.failing: list[int] = []
        self.waiting: list[int] = []  # the process IDs of handlers

    def resource(self) -> str:
        volumes = "".join(f"volume {volume} {{ device minor {minor}; disk /dev/dm-{minor}; meta-disk internal; }}\n"
                          for volume, minor in enumerate(self.minors))
        options = OPTIONS.replace("disk {", f"disk {{ c-plan-ahead 0; resync-rate {STALLED}; al-extents 67;")
        return (f"resource {self.name} {{ protocol C; {options} {volumes}"
                f" on here {{ address 127.0.0.1:700{self.number}; }}"
                f" on there {{ address 127.0.0.1:700{1 - self.number}; }} }}\n")

    def do(self, *argv: str) -> Completed:
        return run("/lib/drbd/drbdadm-84", *argv[1:])

    def state(self) -> Drbd | None:
        devices = kernel.parse(kernel.text_of("/proc/drbd"))
        if not devices.keys() >= set(self.minors):
            return None
        volumes = [devices[minor] for minor in self.minors]
        return Drbd.worst([one._replace(connection="WFConnection") if one.connection in SEEKING else one
                           for one in volumes])

    def data(self) -> str:
        """The superblock has the fields of get-gi, without the time for two programs."""
        disks = [f"/dev/ram{minor}" for minor in self.minors]
        numbers = dict.fromkeys(str(read(disk, SECTOR)[0]) for disk in disks)
        shared = any(any(read(disk, SECTOR, SIZE - SUPERBLOCK)[16:24]) for disk in disks)
        return f"data={'+'.join(numbers)}" + (" diverged" if shared else "")

    def write(self, number: int) -> None:
        """Less than a block of DRBD's bitmap, so that it cannot end a resync."""
        results: list[str] = []

        def to(minor: int) -> None:
            try:
                write(f"/dev/drbd{minor}", bytes([number]) * SECTOR)
                results.append("done")
            except OSError:
                results.append("failed")
            if len(results) == self.volumes:
                self.written = max(results)

        for minor in self.minors:
            Thread(target=to, args=(minor,), daemon=True).start()
        time.sleep(MOMENT)

    def handle(self, handler: str, pid: int) -> None:
        self.called.add(handler)
        if handler != "fence-peer":
            reply(pid, int(handler == "before-resync-target" and self.ahead))
        elif self.promotion_answer:
            reply(pid, self.promotion_answer)
        else:
            self.waiting.append(pid)

    def is_asked(self) -> bool:
        return bool(self.waiting)

    def answer(self, code: int) -> None:
        while self.waiting:
            reply(self.waiting.pop(0), code)

    def lose_power(self) -> None:
        """The link is down. The disks get back what they had before the resource went down."""
        images = self.images()
        self.remove()
        self.restore(images)

    def images(self) -> list[bytes]:
        return [read(f"/dev/ram{minor}", SIZE) for minor in self.minors]

    def restore(self, images: list[bytes]) -> None:
        for minor, image in zip(self.minors, images, strict=True):
            write(f"/dev/ram{minor}", image)

    def remove(self) -> None:
        self.promotion_answer = REFUSAL
        self.answer(REFUSAL)
        time.sleep(NOTICE)
        if (state := self.state()) and state.frozen:
            self.do("drbdadm", "resume-io", self.name)
            time.sleep(MOMENT)
        done = run("drbdsetup-84", "down", self.name)
        assert self.written != WAITS and f" {self.number}: " not in kernel.text_of("/proc/drbd"), done
        self.promotion_answer = 0

    def _load(self, minor: int, target: str) -> None:
        run("dmsetup", "load", f"d{minor}", "--table", f"0 {SIZE // SECTOR} {target}").checked("dmsetup")
        run("dmsetup", "resume", "--noudevsync", "--nolockfs", f"d{minor}").checked("dmsetup")

    def break_disk(self) -> None:
        """Only the last volume fails, if the product then detaches the others."""
        state = self.state()
        is_covered = state is None or (state.connected and state.peer_disk == "UpToDate" and not state.frozen)
        self.failing = list(self.minors[-1:] if is_covered else self.minors)
        for minor in self.failing:
            self._load(minor, "error")

    def notice_broken_disk(self) -> None:
        if self.state():
            for minor in self.failing:
                run("drbdsetup-84", "detach", str(minor), "--force")

    def mend_disk(self, empty: bool) -> None:
        while self.failing:
            self._load(minor := self.failing.pop(), f"linear /dev/ram{minor} 0")
        if empty:
            self.restore([bytes(SIZE)] * self.volumes)
            self.do("drbdadm", "create-md", "--force", self.name).checked("create-md")

    def finish_reconnect(self, state: Drbd) -> bool:
        """The calls of cluster/act/reconnected.py."""
        if volumes := kernel.marked_volumes(self.name):
            drbd.resync_marked(self, self.name, volumes)
        elif state.writable and state.connected and state.is_detached:
            for volume in kernel.idle_volumes(self.name):
                drbd.wake_requests(self, volume)
        else:
            return False
        return True

    def set_rate(self, rate: str) -> None:
        for minor in self.minors:
            run("drbdsetup-84", "disk-options", str(minor), f"--resync-rate={rate}")


def reply(pid: int, code: int) -> None:
    Path(f"/proc/{pid}/fd/9").write_text(f"{code}\n")


class KernelPair(Pair):
    nodes: list[KernelNode]

    def __init__(self, volumes: int) -> None:
        super().__init__([KernelNode(number, volumes) for number in (0, 1)], volumes > 1)
        resources = "".join(node.resource() for node in self.nodes)
        Path("/run/drbd.conf").write_text("global { usage-count no; disable-ip-verification; }\n" + resources)
        self.link(True)

    def link(self, up: bool) -> None:
        with socket.socket() as any_socket:
            fcntl.ioctl(any_socket, SIOCSIFFLAGS, struct.pack("16sH22x", b"lo", up))

    def settle(self, slowly: bool) -> None:
        self._wait()
        for node in self.nodes:
            state = node.state()
            if state and self.several and node.finish_reconnect(state):
                self._wait()
        for node in self.nodes:
            state = node.state()
            if state and state.partly_failed and state.connected and state.peer_disk == "UpToDate" and not state.frozen:
                drbd.detach(node, node.name)  # as kc-outdate does
                self._wait()
            elif state and not slowly and (state.connection == "SyncTarget" or kernel.is_verifying(node.number)):
                node.set_rate("10M")
                self._wait()
                node.set_rate(STALLED)

    def _wait(self) -> None:
        """Two nodes that call each other at the same moment need further attempts."""
        before = None
        for _ in range(15):
            time.sleep(NOTICE)
            states = [node.state() for node in self.nodes]
            seek = self.has_cable and all(state and state.connection == "WFConnection" for state in states)
            if states == before and not seek:
                return
            before = states

    def make_equal_disks(self) -> list[list[bytes]]:
        for node in self.nodes:
            node.mend_disk(empty=True)
            drbd.adjust(node, node.name).checked("adjust")
        self._wait()
        for minor in self.nodes[0].minors:
            run("drbdsetup-84", "new-current-uuid", str(minor), "--clear-bitmap").checked("new-current-uuid")
        self._wait()
        self.close()
        return [node.images() for node in self.nodes]

    def close(self) -> None:
        self.link(False)
        for node in self.nodes:
            node.remove()
            node.mend_disk(empty=False)


def give_up(error: BaseException) -> None:
    """Reset the machine. This process cannot end while DRBD holds one of its writes."""
    traceback.print_exception(error)
    termios.tcdrain(sys.stderr)
    Path("sysrq").write_text("b")  # only the counted machine has that link


def main() -> None:
    """The file `wanted` lists the sequences: the volumes of each, its seed, and its steps. An empty step is drawn."""
    def serve_handlers() -> None:
        with open(os.open("calls", os.O_RDWR)) as calls:
            for line in calls:
                handler, what, pid = line.split()  # r0 or minor-2
                pair.nodes[int(what[-1]) % 2].handle(handler, int(pid))

    sys.excepthook = lambda _kind, error, _trace: give_up(error)
    signal.signal(signal.SIGALRM, lambda *_: give_up(TimeoutError("the step does not end")))
    Thread(target=serve_handlers, daemon=True).start()
    log, disks = kernel.Log(), {}
    for volumes, seed, steps in json.loads(Path("wanted").read_text()):
        if volumes not in disks:
            pair = KernelPair(volumes)
            disks[volumes] = pair.make_equal_disks()
        pair, rng = KernelPair(volumes), Random(seed)
        for node, images in zip(pair.nodes, disks[volumes], strict=True):
            node.restore(images)
        pair.begin()
        log.read()
        for given in steps:
            signal.alarm(STEP_TIMEOUT)
            print("STEP", json.dumps([seed, step := given or pair.draw(rng)]), flush=True)
            print("SEEN", json.dumps([seed, seen := pair.play(step), log.read() if given else ""]), flush=True)
            assert not any(STUCK in line for line in seen), "only a reset ends that write"
        pair.close()


if __name__ == "__main__":
    main()
