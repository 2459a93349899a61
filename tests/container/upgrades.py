"""Run the playbook `upgrade` against the container pair."""

from __future__ import annotations

from pathlib import Path

from tests.lab import container_root, setup
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_12, Site
from tests.lab.pair import NODES

LATE = 500  # seconds
QUICK: dict[str, object] = {"upgrade_return_seconds": 120, "upgrade_boot_seconds": 60}


def reached(pair: ContainerPair, top: Path) -> Site:
    """By ssh, with the laboratory's stand-ins; one package of theirs is as new as can be."""
    site = Site(pair, top, {})
    for node in NODES:
        lines = "".join(f"{key}={value}\n" for key, value in container_root.ENVIRONMENT.items())
        pair.write(node, "/etc/environment", lines)
        pair.write(node, *setup.LOSETUP)
        site.offer(node, "1")
        pair.run(node, "dpkg -i /srv/debs/kc-lab.deb", timeout=60)
    return site


def upgrade(site: Site, *options: str, expect: int = 0, program: str = DEBIAN_12, **variables: object) -> str:
    variables = {"upgrade_deb": "", **QUICK, **variables}
    return site.play(*options, playbook="upgrade", variables=variables, expect=expect, program=program, timeout=LATE)


def version(site: Site, node: str, name: str) -> str:
    return site.pair.run(node, f"dpkg-query -W -f '${{Version}}' {name}").stdout


def boots(site: Site) -> list[int]:
    return [site.pair.boots(node) for node in NODES]
