"""kc-vm-start explains how to boot the CD of a guest that is not installed yet."""

import pytest

from tests.cli.node import FakeNode, put

EMPTY = bytes(4096).ljust(1 << 20, b"?")  # a new logical volume on a used hard disk
INSTALLED = (bytes(510) + b"\x55\xaa").ljust(1 << 20, b"\0")


def start(node: FakeNode, vm: str, content: bytes) -> str:
    """web2 runs on the peer, whose ssh runs its command here."""
    disk = node.base / f"by-res/{vm}/0"
    minor = node.base / disk.readlink().name
    minor.write_bytes(content)
    disk.unlink()
    disk.symlink_to(minor)
    (node.base / "bin/ssh").write_text('#!/bin/sh\nfor line; do :; done\nexec sh -c "$line"\n')
    (node.base / "bin/kc-monitor").symlink_to("/bin/true")
    node.facts({"peer/local/running/web2": ""})
    with node.qemu():
        done = node.call("kc-vm-start", vm)
    assert done.returncode == 0
    return done.stderr


@pytest.mark.parametrize(("vm", "place", "file"), [
    ("web1", "node1", "vm/web1.yml"), ("web1", "node1", "defaults.yml"), ("web2", "node2", "vm/web2.yml")])
def test_start_with_an_empty_disk_names_the_command_that_boots_the_cd(
        node: FakeNode, vm: str, place: str, file: str) -> None:
    put(node.etc / "definitions" / file, "iso: /srv/my cd.iso")
    assert start(node, vm, EMPTY).endswith(f"type on {place}: kc-monitor {vm} boot '/srv/my cd.iso'\n")


def test_guest_without_a_definition_gets_the_hint_too(node: FakeNode) -> None:
    assert start(node, "web1", EMPTY).endswith("kc-monitor web1 boot FILE.iso\n")


@pytest.mark.parametrize("vm", ["web1", "web2"])
@pytest.mark.parametrize("content", [INSTALLED, b""], ids=["installed", "nothing read"])
def test_no_installer_is_suggested_for_a_disk_that_may_hold_data(node: FakeNode, vm: str, content: bytes) -> None:
    put(node.etc / "definitions/defaults.yml", "iso: /srv/cd.iso")
    assert start(node, vm, content) == ""
