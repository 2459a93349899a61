"""Find out what this machine has and permits, before a test fails half-way."""

from __future__ import annotations

import functools
import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.lab.build import CHECKOUT

SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# The programs from PyPI are in build/venv, or beside the Python that pip has installed the tests' extra for
TOOL_PATH = f"{CHECKOUT}/build/venv/bin:{Path(sys.executable).parent}:{os.environ.get('PATH', '')}:{SYSTEM_PATH}"
# A script of bin/ finds no library in a venv, unless it runs in a fork of pytest
LIBRARIES = [Path("/usr/lib/python3/dist-packages", name) for name in ("configobj", "icmplib", "yaml")]

# Each script runs in namespaces of its own, and leaves nothing behind.
NAMESPACES = {
    "true": "this machine permits no namespaces",
    "mount -t tmpfs lab /run": "this machine permits no mounts",
}
BRIDGES = NAMESPACES | {
    "ip tuntap add lab mode tap": "this machine has no tun device",
    "ip link add lab type bridge": "this machine's kernel has no bridges",
}
NETWORKS = BRIDGES | {"nft add table bridge lab": "this machine lacks nft, or its kernel has no nftables for bridges"}
CONTAINERS = NETWORKS | {
    "mount -t tmpfs lab /run; mknod /run/fuse c 10 229; : <> /run/fuse": "this machine permits no FUSE",
    "mount -t tmpfs lab /run; cd /run; mkdir a b; mount -t overlay -o lowerdir=a:b lab a":
        "this machine permits no overlay mounts",
}
NEEDS = {"root": {}, "namespaces": NAMESPACES, "bridges": BRIDGES, "networks": NETWORKS, "containers": CONTAINERS}


class Unavailable(RuntimeError):
    """This machine or checkout lacks something. The text names the remedy, and pytest skips the test."""


def require(*needs: str) -> None:
    """Each is a key of NEEDS, "libraries", or a program. A test has the mark `needs` instead."""
    for need in needs:
        if need == "libraries":
            if not all(library.exists() for library in LIBRARIES):
                raise Unavailable("bin/ needs Debian's configobj, icmplib and yaml; type: make deps-test")
        elif need not in NEEDS:
            tool(need)
        elif reason := obstacle(need):
            raise Unavailable(f"{reason}; run the tests as root, on a real or virtual machine")


@functools.cache
def tool(name: str) -> str:
    """The path of a program."""
    if path := shutil.which(name, path=TOOL_PATH):
        return path
    raise Unavailable(f"{name} is not installed; type: make {'deps' if name == 'guestfish' else 'deps-lab'}")


def obstacle(need: str) -> str:
    """The first reason why this machine does not meet one of NEEDS, or nothing."""
    if os.geteuid() != 0:
        return "you are not root"
    return next((reason for script, reason in NEEDS[need].items() if not _works(script)), "")


@functools.cache
def _works(script: str) -> bool:
    command = ["unshare", "--mount", "--net", "sh", "-ec", script]
    return subprocess.run(command, env={"PATH": SYSTEM_PATH}, capture_output=True).returncode == 0
