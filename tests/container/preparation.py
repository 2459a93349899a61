"""Prepare the container pair for a test: ssh, a copied package, a changed unit, or no guests."""

from __future__ import annotations

import base64
import shlex
from pathlib import Path

from tests.lab import container_root, package, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, wait

GOOD_FILES = "/root/right"
# Plays an administrator who corrects the one file that kc-status names
EDITOR = f'#!/bin/sh\nexec cp "{GOOD_FILES}$1" "$1"\n'


def set_up_ssh(pair: ContainerPair) -> None:
    """Let root log in on the peer. Also install an editor that restores today's configuration files."""
    key = "/root/.ssh/id_ed25519"
    make = f"test -e {key} || ssh-keygen -q -t ed25519 -N '' -f {key}; cat {key}.pub"
    keys = "".join(pair.run(node, f"install -d -m 0700 /root/.ssh && {make}").stdout for node in NODES)
    variables = "".join(f"{key}={value}\n" for key, value in container_root.ENVIRONMENT.items())
    for node in NODES:
        pair.write(node, "/etc/environment", variables)  # for commands that come by ssh
        pair.write(node, "/root/.ssh/authorized_keys", keys, 0o600)
        pair.write(node, "/root/.ssh/config", "StrictHostKeyChecking accept-new\nLogLevel ERROR\n")
        pair.write(node, "/usr/local/bin/editor", EDITOR, 0o755)
        pair.run(node, f"mkdir -p {GOOD_FILES} && cp -a --parents /etc/kisscluster /etc/drbd.d {GOOD_FILES}")


def copy_package(pair: ContainerPair, node: str, deb: Path | None = None, path: str = "/tmp/new.deb") -> None:
    """Copy a package file to a node; by default this checkout's."""
    pair.write(node, "/tmp/deb.b64", base64.b64encode((deb or package.deb()).read_bytes()).decode())
    pair.run(node, f"base64 -d /tmp/deb.b64 > {path} && rm /tmp/deb.b64")


def drop_in(unit: str, *lines: str) -> str:
    """The command that adds these lines to a service."""
    folder, text = f"/etc/systemd/system/{unit}.d", shlex.join(["[Service]", *lines])
    return f"mkdir -p {folder} && printf '%s\\n' {text} > {folder}/local.conf && systemctl daemon-reload"


STORE = "/srv/backup"


def renew_without_guests(pair: ContainerPair, **settings: object) -> None:
    """Renew and start the pair, with ssh between the nodes and no guest."""
    pair.renew()
    setup.write_config(pair, {}, **setup.SETTINGS, **settings)
    for node in NODES:
        pair.run(node, f"rm -f {container_root.DISKS}/*; mkdir -p {STORE}")
    set_up_ssh(pair)
    setup.start(pair)
    wait(lambda: not any(pair.run(node, "kc-status -q", check=False).returncode for node in NODES), 60, "healthy")


# Parts of the playbook `install` that need a kernel of the node's own
NOT_IN_CONTAINERS = {f"kisscluster_manage_{part}": False for part in ("kernel", "lvm", "time")}
