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

REPORT_TIME, REPAIR_TIME = 30, 90  # seconds until a fault is reported, and until it is repaired
SETTLE_TIME = 6.0  # seconds until kc-status shows the effect of a command
WRITES_PER_SECOND = 9  # writes of a guest


class Problem(NamedTuple):
    """A problem that kc-status reports, with the suggested command and the node to type it on."""

    node: str
    text: str
    command: str


def read_status(pair: ContainerPair) -> tuple[bool, list[Problem]]:
    """Does kc-status exit with 0 on all nodes that are on, and which problems does it report?"""
    is_healthy, problems = True, []
    for node in filter(pair.is_on, NODES):
        done = pair.run(node, "kc-status --json", check=False)
        is_healthy &= done.returncode == 0
        for item in json.loads(done.stdout).get("problems", ()) if done.stdout else ():
            there = re.search(r"type on (\S+)$", item["text"])
            problems.append(Problem(there[1] if there else node, f"{item['about']}: {item['text']}", item["command"]))
    return is_healthy, problems


def has_no_problem(pair: ContainerPair) -> bool:
    return read_status(pair)[0]


def wait_for_mirrored_writes(pair: ContainerPair) -> None:
    """Wait until every guest writes, and all disks are mirrored."""
    moment = time.monotonic()
    for vm in VMS:
        pair.wait(lambda vm=vm: pair.dots(vm).after(moment), REPORT_TIME, f"{vm} writes")
    wait(lambda: connected(pair), REPORT_TIME, "all disks are mirrored")


def missing_writes(pair: ContainerPair) -> dict[str, int]:
    """For each guest, the confirmed writes that its older copy lacks. Only a split brain leaves some."""
    return {vm: pair.acknowledged(vm) - min(pair.counter(node, vm) for node in NODES) for vm in VMS}


def assert_no_further_loss(pair: ContainerPair, before: dict[str, int]) -> None:
    """No more writes are missing than before, apart from those in flight."""
    now = missing_writes(pair)
    assert all(now[vm] <= before[vm] + WRITES_PER_SECOND for vm in VMS), (before, now)


def runs_on(pair: ContainerPair, vm: str) -> str:
    last = pair.dots(vm).last()
    assert last
    return last.node


SSH_FILES = ("/root/.ssh/id_ed25519", "/root/.ssh/authorized_keys", "/root/.ssh/config")


def replace_node2(pair: ContainerPair, *files: str) -> None:
    """Replace node2 by a new machine that has the package, root's ssh keys, a folder for disks, and these files."""
    kept = {file: (pair.read("node2", file), pair.run("node2", f"stat -c %a {file}").stdout)
            for file in SSH_FILES + files}
    pair.power_off("node2")
    pair.wait(lambda: all(runs_on(pair, vm) == "node1" for vm in VMS), REPORT_TIME, "all guests run on node1")
    pair.nodes["node2"].renew()
    pair.power_on("node2")
    for file, (text, mode) in kept.items():
        pair.write("node2", file, text, int(mode, 8))
    pair.run("node2", f"install -d {container_root.DISKS}")
