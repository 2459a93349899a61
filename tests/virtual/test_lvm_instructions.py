"""The manual's LVM commands on real volume groups. Only sizes and device names are changed."""

from __future__ import annotations

import base64
import gzip
import re
import struct
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.lab import build
from tests.lab.manual_steps import BY_HAND
from tests.lab.pair import PRODUCTION
from tests.lab.virtual_bare import BarePair

pytestmark = pytest.mark.hours

TIMEOUT = 60.0  # seconds
MIB = 1 << 20


def guest_disk(top: Path) -> str:
    """One partition from 1 MiB on, with a file system that holds a file; for `base64 -d | gunzip`."""
    (top / "files").mkdir()
    (top / "files/rows").write_text("lost\n")
    subprocess.run(["mkfs.ext4", "-q", "-d", top / "files", top / "image", "8192k"], check=True)
    entry = struct.pack("<B3sB3sII", 0, b"", 0x83, b"", MIB // 512, 8 * MIB // 512)
    table = bytes(446) + entry + bytes(48) + b"\x55\xaa"
    return base64.encodebytes(gzip.compress(table.ljust(MIB, b"\0") + (top / "image").read_bytes())).decode()


@pytest.fixture(scope="module")
def pair() -> Iterator[BarePair]:
    """node2's root may log in on node1. One of node1's volumes has an odd size."""
    pair = BarePair()
    try:
        pair.run("node2", "ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519", TIMEOUT)
        pair.run("node1", "install -d -m 0700 /root/.ssh", TIMEOUT)
        pair.write("node1", "/root/.ssh/authorized_keys", pair.read("node2", "/root/.ssh/id_ed25519.pub"), 0o600)
        pair.run("node2", f"echo {PRODUCTION['node1']} node1 >> /etc/hosts", TIMEOUT)
        pair.write("node2", "/root/.ssh/config", "StrictHostKeyChecking accept-new\nLogLevel ERROR\n")
        pair.run("node1", "vgcreate vg0 /dev/vdb && lvcreate --yes --size 20484K --name web1 vg0"
                          " && lvcreate --yes --size 9M --name web1.1 vg0", TIMEOUT)
        yield pair
    finally:
        pair.close()


def test_manuals_commands_for_a_new_disk_create_volumes_as_large_as_the_peers(pair: BarePair) -> None:
    typed = [line for step in BY_HAND["A disk"] for line in step.lines if re.search(r"\b(vg|lv)create\b", line)]
    assert len(typed) == 2
    for line in typed:
        pair.run("node2", line.replace("/dev/disk/by-id/NEW_DISK", "/dev/vdb"), 2 * TIMEOUT)
    first, second = pair.both("lvs --noheadings --units b --options lv_name,lv_size vg0", TIMEOUT)
    assert first == second and first.split()[::2] == ["web1", "web1.1"]


def test_manuals_commands_for_rescuing_files_from_the_other_disk_copy_leave_it_unchanged(
        pair: BarePair, tmp_path: Path) -> None:
    """They stand in docs/trouble.md, "What was only on the other copy"."""
    pair.write("node2", "/root/disk", guest_disk(tmp_path))
    pair.run("node2", "base64 -d /root/disk | gunzip > /dev/vg0/web1", TIMEOUT)
    before = pair.run("node2", "cksum < /dev/vg0/web1", TIMEOUT).stdout
    text = (build.CHECKOUT / "docs/trouble.md").read_text().partition("## What was only on the other copy")[2]
    for line in re.findall(r"^ {4}(.+)", text, re.M):
        pair.run("node2", line.replace("5G", "8M"), TIMEOUT)
    assert pair.read("node2", "/mnt/rows") == "lost\n"
    end = text.rpartition("Copy what you need")[2]
    for line in re.findall(r"`(.+?)`", end):
        pair.run("node2", line.replace("lvremove", "lvremove --yes"), TIMEOUT)
    assert pair.run("node2", "cksum < /dev/vg0/web1", TIMEOUT).stdout == before
    assert pair.run("node2", "lvs --noheadings --options lv_name vg0", TIMEOUT).stdout.split() == ["web1", "web1.1"]
