"""Helpers for tests that repair a pair: what kc-status reports, and whether a write was lost."""

from __future__ import annotations

import json
import re
import time
from typing import NamedTuple

from tests.container.conftest import connected
from tests.lab import container_root
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, VMS, wait

SOON, LONG = 30, 90  # seconds until a fault is told, and until the program has mended it
SETTLES = 6.0  # seconds in which what was typed shows, before something else is tried
A_SECOND = 9  # writes of a guest


class Line(NamedTuple):
    """A command that was shown: the node that the text names, what it was shown for, and what is typed."""

    node: str
    text: str
    command: str


def screens(pair: ContainerPair) -> tuple[bool, list[Line]]:
    """What kc-status shows on the nodes that have power: is it content, and all that it says is wrong."""
    content, lines = True, []
    for node in filter(pair.is_on, NODES):
        done = pair.run(node, "kc-status --json", check=False)
        content &= done.returncode == 0
        for item in json.loads(done.stdout)["problems"] if done.stdout else ():
            there = re.search(r"type on (\S+)$", item["text"])
            lines.append(Line(there[1] if there else node, f"{item['about']}: {item['text']}", item["command"]))
    return content, lines


def green(pair: ContainerPair) -> bool:
    return screens(pair)[0]


def goes_on(pair: ContainerPair) -> None:
    """Every guest writes, to two copies."""
    moment = time.monotonic()
    for vm in VMS:
        pair.wait(lambda vm=vm: pair.dots(vm).after(moment), SOON, f"{vm} writes")  # type: ignore[misc]
    wait(lambda: connected(pair), SOON, "all disks are mirrored")


def behind(pair: ContainerPair) -> dict[str, int]:
    """How many writes that a guest was told are on disk the worse copy lacks; more than none after a split brain."""
    return {vm: pair.acknowledged(vm) - min(pair.counter(node, vm) for node in NODES) for vm in VMS}


def nothing_lost(pair: ContainerPair, before: dict[str, int]) -> None:
    """But for what is on its way between a guest and its dots."""
    now = behind(pair)
    assert all(now[vm] <= before[vm] + A_SECOND for vm in VMS), (before, now)


def runs_on(pair: ContainerPair, vm: str) -> str:
    last = pair.dots(vm).last()
    assert last
    return last.node


KEYS = ("/root/.ssh/id_ed25519", "/root/.ssh/authorized_keys", "/root/.ssh/config")


def new_machine(pair: ContainerPair, *files: str) -> None:
    """In node2's place, with the package, root's keys, a place for disks, and these files."""
    kept = {file: (pair.read("node2", file), pair.run("node2", f"stat -c %a {file}").stdout) for file in KEYS + files}
    pair.power_off("node2")
    pair.wait(lambda: all(runs_on(pair, vm) == "node1" for vm in VMS), SOON, "all guests run on node1")
    pair.nodes["node2"].renew()
    pair.power_on("node2")
    for file, (text, mode) in kept.items():
        pair.write("node2", file, text, int(mode, 8))
    pair.run("node2", f"install -d {container_root.DISKS}")
