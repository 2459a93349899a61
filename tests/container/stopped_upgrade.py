"""Upgrade a stopped pair to this checkout, with the commands of the manual."""

from __future__ import annotations

from collections.abc import Sequence

from tests.container.preparation import copy_package
from tests.lab import manual_steps
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

PATIENCE = 120.0  # seconds
BY_PREVIOUS, STOPPED = manual_steps.steps(manual_steps.section("upgrade", "From 0.9 or older"))


def upgrade_stopped(pair: ContainerPair, nodes: Sequence[str] = NODES) -> None:
    guests = {node: pair.run(node, "ls /run/kisscluster/local/running").stdout.split() for node in nodes}
    for node in nodes:
        copy_package(pair, node, path="/root/kisscluster.deb")
    for line in STOPPED.lines:
        for node in nodes:
            if line == "reboot":
                reboot(pair, node)
            else:
                for typed in [line.replace("VM", vm) for vm in guests[node]] if "VM" in line else [line]:
                    pair.run(node, f"cd /root && {typed}", PATIENCE)


def reboot(pair: ContainerPair, node: str) -> None:
    boots = pair.boots(node)
    pair.run(node, "reboot", check=False)
    pair.wait(lambda: pair.boots(node) > boots, PATIENCE, f"{node} has booted")
