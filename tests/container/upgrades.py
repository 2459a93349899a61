"""Run the playbook `upgrade` against the container pair."""

from __future__ import annotations

from pathlib import Path

from tests.lab import container_root, setup
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_12, ControlMachine
from tests.lab.pair import NODES

TIMEOUT = 1500  # seconds; a run takes a few minutes, and over eight on a slow and busy machine
SHORT_WAITS: dict[str, object] = {"upgrade_return_seconds": 120, "upgrade_boot_seconds": 60}


def prepare_for_upgrade(pair: ContainerPair, top: Path) -> ControlMachine:
    """Give the pair a control machine, and install version 1 of the dummy package kc-lab on both nodes."""
    control = ControlMachine(pair, top, {})
    for node in NODES:
        lines = "".join(f"{key}={value}\n" for key, value in container_root.ENVIRONMENT.items())
        pair.write(node, "/etc/environment", lines)
        pair.write(node, *setup.LOSETUP)
        control.offer(node, "1")
        pair.run(node, "dpkg -i /srv/debs/kc-lab.deb", timeout=60)
    return control


def upgrade(
        control: ControlMachine, *options: str, expect: int = 0, program: str = DEBIAN_12, **variables: object) -> str:
    """Run the playbook, and return its output."""
    variables = {"upgrade_deb": "", **SHORT_WAITS, **variables}
    return control.play(*options, playbook="upgrade", variables=variables, expect=expect, program=program,
                        timeout=TIMEOUT)


def version(control: ControlMachine, node: str, name: str) -> str:
    return control.pair.run(node, f"dpkg-query -W -f '${{Version}}' {name}").stdout


def boots(control: ControlMachine) -> list[int]:
    return [control.pair.boots(node) for node in NODES]
