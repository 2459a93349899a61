"""Helpers for migrations on containers: narrow the link, and fill or compare a guest's memory."""

from __future__ import annotations

import shlex

from kisscluster.hypervisor.qmp import Qmp
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

SPARE = 8  # MiB at the start of its memory, which belong to the guest of one sector; its BIOS has the last below 2 GiB
# Runs on a node, with the guest's name and MiB as arguments
MEMORY = f"""
import hashlib, os, sys
pid, size = int(open(f"/run/kisscluster/vm/{{sys.argv[1]}}/pid").read()), int(sys.argv[2]) << 20
spans = ([int(end, 16) for end in line.split()[0].split("-")] for line in open(f"/proc/{{pid}}/maps") if "rw-" in line)
start = next(start for start, end in spans if end - start == size)
memory = os.open(f"/proc/{{pid}}/mem", os.O_RDWR)
places = [start + (at << 20) for at in range({SPARE}, (size >> 20) - 1) if at != 2047]
"""
TEXT, RANDOM = "os.urandom(1 << 17).hex().encode().replace(b'', b' ' * 3)[:1 << 20]", "os.urandom(1 << 20)"


def narrow(pair: ContainerPair, mbit: int) -> None:
    """Limit the storage link in both directions; 0 removes the limit. The cards still report 10 Gbit/s."""
    limit = f"tc qdisc replace dev stor root tbf rate {mbit}mbit burst 128kb latency 20ms"
    for node in NODES:
        pair.run(node, limit if mbit else "tc qdisc delete dev stor root || true")


def _with_memory(pair: ContainerPair, node: str, vm: str, memory: int, code: str) -> str:
    return pair.run(node, shlex.join(["python3", "-c", MEMORY + code, vm, str(memory)]), 120).stdout


def fill(pair: ContainerPair, node: str, vm: str, memory: int, block: str = TEXT) -> None:
    """Write into all memory that the guest of one sector does not use. A block is larger than zstd's window."""
    _with_memory(pair, node, vm, memory, f"block = {block}\nfor at in places: os.pwrite(memory, block, at)")


def digest(pair: ContainerPair, node: str, vm: str, memory: int) -> str:
    """A checksum of the memory that fill() writes."""
    code = "print(hashlib.md5(b''.join(os.pread(memory, 1 << 20, at) for at in places)).hexdigest())"
    return _with_memory(pair, node, vm, memory, code)


def sent(pair: ContainerPair, node: str) -> float:
    """MiB that the node has sent over the storage link."""
    return int(pair.read(node, "/sys/class/net/stor/statistics/tx_bytes")) / (1 << 20)


def monitor(pair: ContainerPair, node: str, vm: str, folder: str = "/run/kisscluster/vm") -> Qmp:
    """QEMU's second socket, which the cluster does not use."""
    return Qmp(str(pair.nodes[node].root_path(f"{folder}/{vm}/monitor")), 600)
