"""Find out what this machine permits, before a laboratory fails half-way."""

from __future__ import annotations

import functools
import os
import subprocess

# Each script runs in namespaces of its own, and leaves nothing behind.
NAMESPACES = {
    "true": "this machine permits no namespaces",
    "mount -t tmpfs lab /run": "this machine permits no mounts",
}
NETWORKS = NAMESPACES | {
    "ip tuntap add lab mode tap": "this machine has no tun device",
    "ip link add lab type bridge": "this machine's kernel has no bridges",
    "nft add table bridge lab": "this machine's kernel has no nftables for bridges",
}
CONTAINERS = NETWORKS | {
    "mount -t tmpfs lab /run; mknod /run/fuse c 10 229; : <> /run/fuse": "this machine permits no FUSE",
    "mount -t tmpfs lab /run; cd /run; mkdir a b; mount -t overlay -o lowerdir=a:b lab a":
        "this machine permits no overlay mounts",
}
NEEDS = {"namespaces": NAMESPACES, "networks": NETWORKS, "containers": CONTAINERS}


def obstacle(need: str) -> str:
    """The first reason why this machine does not meet one of NEEDS, or nothing."""
    if os.geteuid() != 0:
        return "you are not root"
    return next((reason for script, reason in NEEDS[need].items() if not _works(script)), "")


@functools.cache
def _works(script: str) -> bool:
    command = ["unshare", "--mount", "--net", "sh", "-ec", script]
    return subprocess.run(command, env={"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}, capture_output=True).returncode == 0
