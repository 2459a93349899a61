"""Runs kc-vm-start as the guest's unit does."""

import os
import pwd
import subprocess

from tests.cli.node import FakeNode

PLAIN = "node = node1\nmemory = 64\ncpus = 1\nbridge = br0\n"


def direct_start(node: FakeNode, keys: str = "") -> subprocess.CompletedProcess[str]:
    (node.etc / "vm/web1.conf").write_text(PLAIN + keys)
    disk = node.base / "by-res/web1/0"
    if not disk.exists():
        disk.unlink()
        disk.touch()
    return node.call("kc-vm-start", "--direct", "web1", KC_VM_USER=pwd.getpwuid(os.geteuid()).pw_name)
