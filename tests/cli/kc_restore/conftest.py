"""A guest's disks, a backup of them, and a peer, for the tests of kc-restore."""

import os
import subprocess
from pathlib import Path

import pytest

from kisscluster.backup.store.saved_definition import for_backup
from kisscluster.base.config import load, load_vm
from tests.cli.kc_restore.sample_backup import CONFIGURE_STUB, SIZES
from tests.cli.kc_restore.two_stores import TwoStores
from tests.cli.node import FakeNode
from tests.cli.qemu_guest import MIB


@pytest.fixture
def disks(node: FakeNode) -> dict[int, Path]:
    """web1's volumes: two disks and its UEFI variables."""
    (node.base / "bin/setpriv").unlink()  # use the real one
    program = node.base / "bin/kc-configure"
    program.write_text(CONFIGURE_STUB.format(etc=node.etc, base=node.base))
    program.chmod(0o755)
    file = node.etc / "vm/web1.conf"
    file.write_text(file.read_text() + "firmware = uefi\n")
    node.echo_flags()
    return node.volumes("web1", SIZES, 21)


@pytest.fixture
def backup(node: FakeNode, disks: dict[int, Path]) -> Path:
    """A backup as kc-backup makes it: a disk with a hole, a small disk, and the UEFI variables."""
    folder = node.base / "backup/web1_2026-12-21_020000"
    folder.mkdir(parents=True)
    volumes = {"disk0.qcow2": (3 * MIB, "write -P 7 1M 64k"), "disk1.qcow2": (2 * MIB, "write -P 8 0 2M")}
    for name, (size, args) in volumes.items():
        subprocess.run(["qemu-img", "create", "-qf", "qcow2", folder / name, str(size)], check=True)
        subprocess.run(["qemu-io", "-f", "qcow2", "-c", args, folder / name], check=True, stdout=subprocess.DEVNULL)
    (folder / "firmware.fd").write_bytes(b"vars" * 1024)
    os.environ["KC_NODE"] = "node1"
    vm = load_vm(load(str(node.etc / "kisscluster.conf"), mine="node1"), "web1")
    files = {"import": list(volumes), "nvram": ["firmware.fd"]}
    text = for_backup(vm, "2026-12-21 02:00:00 +0000", str(folder), [3 * MIB, 2 * MIB], files)
    (folder / "web1.yml").write_text(text)
    return folder


@pytest.fixture
def peer(node: FakeNode) -> Path:
    """The configuration of node2, which has no guest."""
    etc = node.base / "node2/etc"
    (etc / "vm").mkdir(parents=True)
    places = f"s,{node.etc},{etc},g; s,{node.run},{etc},g"
    script = f'#!/bin/sh\nfor line; do :; done\neval "$(printf %s "$line" | sed "{places}")"\n'
    (node.base / "bin/ssh").write_text(script)
    return etc


@pytest.fixture
def stores(node: FakeNode, disks: dict[int, Path], backup: Path) -> TwoStores:
    return TwoStores(node, backup)
