"""The instructions of the five commands of a failover, on a node made of files. They do not depend on the load."""

from __future__ import annotations

import compileall
import os
import re
import shutil
import socket
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.cli.drbd_states import DISCONNECTED, PRIMARY_ALONE
from tests.cli.node import BIN, DEAD, FakeNode

PYTHON = ("/usr/bin/python3", "-IS")
GUEST = "web2"  # at home on the dead peer
# Each command's arguments, the state of the guest's disk meanwhile, and its exit status
CHAIN = {
    "kc-quorum": ([], DISCONNECTED, 0),
    "kc-failover": ([], DISCONNECTED, 0),
    "kc-promote": ([GUEST], DISCONNECTED, 0),
    "kc-fence-peer": ([GUEST], DISCONNECTED, 5),
    "kc-vm-start": (["--direct", GUEST], PRIMARY_ALONE, 0),
}


def install(folder: Path) -> Path:
    """Copy and compile the code, as the package does. Return the folder of the commands."""
    for name in ("bin", "lib"):
        shutil.copytree(BIN.with_name(name), folder / name, ignore=shutil.ignore_patterns("__pycache__"))
    compileall.compile_dir(folder / "lib", quiet=1)
    return folder / "bin"


@contextmanager
def survivor(base: Path) -> Iterator[FakeNode]:
    """A node whose peer has just died. Its journal accepts lines, and never reads them."""
    node = FakeNode(base)
    node.settle()
    node.links(DEAD)
    node.facts({f"even/{GUEST}": ""})
    (base / "by-res" / GUEST / "0").unlink()
    (base / "by-res" / GUEST / "0").symlink_to(base / "drbd12")
    (base / "drbd12").touch()
    with ExitStack() as stack:
        for path, kind in (("run/systemd/journal/stdout", socket.SOCK_STREAM), ("dev/log", socket.SOCK_DGRAM)):
            (base / "root" / path).parent.mkdir(parents=True)
            journal = stack.enter_context(socket.socket(socket.AF_UNIX, kind))
            journal.bind(str(base / "root" / path))
            if kind == socket.SOCK_STREAM:
                journal.listen()
        yield node


def run(node: FakeNode, commands: Path, name: str, python: Sequence[str]) -> None:
    """Run one command of the chain as its unit does, or as the kernel does."""
    arguments, disk, status = CHAIN[name]
    node.drbd(GUEST, disk)
    shell, options = node.unit(name, *arguments)[:3], node.argv(name, *arguments)[1:]
    given = {"KC_VM_USER": str(os.geteuid())}
    if name != "kc-fence-peer":
        given["JOURNAL_AS"] = f"{name} {name}.service"
    with node.beating():
        ended = subprocess.call([*shell, *python, str(commands / name), *options], env=node.environment() | given,
                                stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    assert ended == status, f"{name} has exited with {ended}"


def millions() -> Iterator[tuple[str, float]]:
    """Each command's whole run, without the kernel's work and without the programs that it starts."""
    with TemporaryDirectory() as base, survivor(Path(base, "node")) as node:
        commands = install(Path(base))
        for name in CHAIN:
            out = Path(base, f"{name}.out")
            # cachegrind would report nothing for a process that becomes QEMU
            counter = ["valgrind", "--tool=callgrind", "--dump-before=execve", f"--callgrind-out-file={out}.%p"]
            run(node, commands, name, [*counter, *PYTHON])
            # each child also has a count, which ends at its exec and is smaller
            counts = [re.findall(r"(?m)^totals: (\d+)", dump.read_text()) for dump in out.parent.glob(f"{out.name}.*")]
            yield name, max(int(count) for found in counts for count in found) / 1e6
