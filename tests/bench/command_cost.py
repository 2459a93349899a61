"""The time of kc-doctor and kc-list with very many guests, on a node made of files."""

from __future__ import annotations

import os
import re
import resource
import statistics
import subprocess
import time
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import NamedTuple

from tests.cli.node import FakeNode

GUESTS = 500
CALLS = 15


class Cost(NamedTuple):
    """Seconds."""

    elapsed: float
    processor: float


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


def _children_seconds() -> float:
    """os.times() counts in steps of 10 ms."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def _show_guest(node: FakeNode) -> Cost:
    before, begun = _children_seconds(), time.perf_counter()
    done = _run(node, node.argv("kc-list", "web1"))
    cost = Cost(time.perf_counter() - begun, _children_seconds() - before)
    assert "running on node1" in done.stdout, done.stderr
    return cost


def named_guest() -> tuple[Cost, Cost]:
    """The medians of `kc-list web1` with two guests, and with the most. They take turns, so that load meets both."""
    with TemporaryDirectory() as small, TemporaryDirectory() as large:
        nodes = FakeNode(Path(small)), FakeNode(Path(large))
        for node, guests in zip(nodes, (2, GUESTS), strict=True):
            node.add_guests(guests)
            for number in range(1, guests + 1):  # equal files would share one entry of the configuration's cache
                with (node.etc / f"vm/web{number}.conf").open("a") as file:
                    file.write(f"order = {number}\n")
            node.settle()
        rounds = [[_show_guest(node) for node in nodes] for _ in range(CALLS)]
    few, many = (Cost(*map(statistics.median, zip(*costs, strict=True))) for costs in zip(*rounds, strict=True))
    return few, many
