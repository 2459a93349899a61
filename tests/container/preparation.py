"""Prepare the container pair for a test: ssh, a copied package, or no guests."""

from __future__ import annotations

import base64
from pathlib import Path

from tests.lab import container_root, package, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, wait

RIGHT = "/root/right"
# Who is shown a mistake in a file puts the right lines back: into that file, and no other
EDITOR = f'#!/bin/sh\nexec cp "{RIGHT}$1" "$1"\n'


def acquaint(pair: ContainerPair) -> None:
    """Each node's root may log in on the other, and has an editor."""
    key = "/root/.ssh/id_ed25519"
    make = f"test -e {key} || ssh-keygen -q -t ed25519 -N '' -f {key}; cat {key}.pub"
    keys = "".join(pair.run(node, f"install -d -m 0700 /root/.ssh && {make}").stdout for node in NODES)
    stands_in = "".join(f"{key}={value}\n" for key, value in container_root.ENVIRONMENT.items())
    for node in NODES:
        pair.write(node, "/etc/environment", stands_in)  # for who comes by ssh
        pair.write(node, "/root/.ssh/authorized_keys", keys, 0o600)
        pair.write(node, "/root/.ssh/config", "StrictHostKeyChecking accept-new\nLogLevel ERROR\n")
        pair.write(node, "/usr/local/bin/editor", EDITOR, 0o755)
        pair.run(node, f"mkdir -p {RIGHT} && cp -a --parents /etc/kisscluster /etc/drbd.d {RIGHT}")


def unpack(pair: ContainerPair, node: str, deb: Path | None = None, path: str = "/tmp/new.deb") -> None:
    """A package's file, as an administrator would have copied it."""
    pair.write(node, "/tmp/deb.b64", base64.b64encode((deb or package.deb()).read_bytes()).decode())
    pair.run(node, f"base64 -d /tmp/deb.b64 > {path} && rm /tmp/deb.b64")


STORE = "/srv/backup"


def new_pair(pair: ContainerPair) -> None:
    """Without any guest."""
    pair.renew()
    setup.write_config(pair, {}, **setup.SETTINGS)
    for node in NODES:
        pair.run(node, f"rm -f {container_root.DISKS}/*; mkdir -p {STORE}")
    acquaint(pair)
    setup.start(pair)
    wait(lambda: not any(pair.run(node, "kc-status -q", check=False).returncode for node in NODES), 60, "both are well")


# what a container cannot: it has the kernel of its host, and its networks are made for it
ELSEWHERE = {f"kisscluster_manage_{part}": False for part in ("kernel", "lvm", "time")}
