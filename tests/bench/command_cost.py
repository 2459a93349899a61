"""What our programs take of a processor, on a node made of files: a failover's four, and a look at very many guests."""

from __future__ import annotations

import os
import re
import subprocess
import time
from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.cli.node import DEAD, FakeNode

GUESTS = 500
COUNTED = ("valgrind", "--tool=callgrind", "--callgrind-out-file=/dev/null")


def chain() -> Iterator[float]:
    """Millions of instructions of each program that a failover waits for: a busy or slow machine needs as many."""
    with TemporaryDirectory() as base:
        node = FakeNode(Path(base))
        node.settle()
        node.links(DEAD)
        # whoever is woken by a change leaves to its next run what nobody waits for
        node.facts({"even/web2": "", "peer/local/lan": None, "wake/failover": ""})
        node.drbd("web2", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
        later = time.time() + 3600  # on a busy machine it would be overdue to write the decision down, too
        os.utime(node.run / "last/kc-quorum", (later, later))
        yield _instructions(node, 0, "kc-failover")
        yield _instructions(node, 0, "kc-promote", "web2")
        yield _instructions(node, 5, "kc-fence-peer", "web2")
        node.drbd("web2", "WFConnection Primary/Unknown UpToDate/Outdated r")
        # -n: it would become QEMU, and nobody could tell what it took until then
        yield _instructions(node, 0, "kc-vm-start", "-n", "--direct", "web2")


def _instructions(node: FakeNode, status: int, command: str, *arguments: str) -> float:
    _run(node, [*node.argv(command), "--help"])  # Python keeps what it has compiled
    done = _run(node, [*COUNTED, *node.argv(command, *arguments)])
    assert done.returncode == status, done.stderr
    return int(re.findall(r"Collected : (\d+)", done.stderr)[-1]) / 1e6


def _run(node: FakeNode, argv: list[str]) -> subprocess.CompletedProcess[str]:
    with node.beating():
        return subprocess.run(argv, env=node.environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True)


def doctor() -> float:
    """Seconds of one processor for kc-doctor, with all that it starts."""
    with TemporaryDirectory() as base:
        node = FakeNode(Path(base))
        node.add_guests(GUESTS)
        node.settle()
        before = os.times()
        done = _run(node, node.argv("kc-doctor"))
        after = os.times()
    assert re.search(rf"\bweb{GUESTS}\b", done.stdout), done.stderr
    return after.children_user + after.children_system - before.children_user - before.children_system
