"""Debian servers with a database are imported from Proxmox and libvirt, and keep their data in daily use."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.container.debian_server import (
    DEFAULTS,
    IMAGES,
    OLD_HOST,
    cut_power_and_check,
    from_proxmox,
    migrate_and_check,
    type_import_page,
)
from tests.lab import debian_guest
from tests.lab.ansible_by_nsenter import Ansible
from tests.lab.console import BOOT, Serial
from tests.lab.container import ContainerPair

# The guest in libvirt, on node2
XML = f"""<domain type='kvm'>
  <name>shop</name><uuid>c2a1d9a4-6f0e-4c57-9d3e-0f4a6b1c7e55</uuid>
  <memory unit='MiB'>256</memory><vcpu>1</vcpu>
  <os firmware='efi'><type arch='x86_64' machine='pc-q35-7.2'>hvm</type>
    <nvram>/var/lib/libvirt/qemu/nvram/shop_VARS.fd</nvram></os>
  <devices>
    <disk type='file' device='disk'><driver name='qemu' type='qcow2'/>
      <source file='/var/lib/libvirt/images/shop.qcow2'/><target dev='sda' bus='scsi'/></disk>
    <disk type='file' device='disk'><driver name='qemu' type='raw'/>
      <source file='{IMAGES}/old.raw'/><target dev='sdb' bus='scsi'/></disk>
    <controller type='scsi' model='virtio-scsi'/>
    <interface type='bridge'><mac address='52:54:00:6b:3c:59'/><source bridge='br0'/><model type='virtio'/></interface>
    <tpm model='tpm-tis'><backend type='emulator' version='2.0'/></tpm>
  </devices>
</domain>
"""


@pytest.fixture
def defaults() -> str:
    return DEFAULTS


@pytest.fixture
def play(pair: ContainerPair, definitions: Path, tmp_path: Path) -> Callable[[], None]:
    ansible = Ansible(pair, tmp_path)

    def run() -> None:
        done = ansible.play("vms", vms_definitions=str(definitions))
        assert done.returncode == 0, done.stdout + done.stderr

    return run


@pytest.mark.hours
def test_imported_guest_keeps_its_data_through_rename_backup_migration_failover_and_restore(
        pair: ContainerPair, serial: Serial, definitions: Path, play: Callable[[], None]) -> None:
    (definitions / "vm/shop.yml").write_text(from_proxmox(pair))
    (definitions / "vm/old.yml").write_text(from_libvirt(pair))
    old = Serial(pair, "old")
    try:
        play()
        for guest, node in ((serial, "node1"), (old, "node2")):
            guest.wait("has 3$", node)
            assert guest.wait("^tpm 2", node)
    finally:
        old.close()
    pair.run("node2", "kc-vm-stop old", timeout=60)

    rename(pair, serial, definitions, play)
    saved = back_up_and_boot_a_copy(pair, serial, definitions, play)
    migrate_and_check(pair, serial)
    cut_power_and_check(pair, serial)
    restore(pair, serial, saved)


def from_libvirt(pair: ContainerPair) -> str:
    """Its second disk is on this machine already."""
    start, root = debian_guest.disks()
    there, images = (pair.nodes["node2"].root / path.lstrip("/") for path in (OLD_HOST, IMAGES))
    for folder in (images, there / "images", there / "qemu/nvram"):
        folder.mkdir(parents=True)
    shutil.copy(root, images / "old.raw")
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", start, there / "images/shop.qcow2"], check=True)
    pair.run("node2", f"cp /usr/share/OVMF/OVMF_VARS_4M.fd {OLD_HOST}/qemu/nvram/shop_VARS.fd")
    pair.write("node2", f"{OLD_HOST}/shop.xml", XML)
    return type_import_page(pair, "node2", "From libvirt")


def rename(pair: ContainerPair, serial: Serial, definitions: Path, play: Callable[[], None]) -> None:
    """The stopped guest keeps its disks, its MAC address, its UUID and its UEFI variables."""
    pair.run("node1", "kc-vm-stop shop", timeout=60)
    last, since, kept = serial.committed, len(serial.lines), serial.wait("firmware keeps [0-9a-f-]{36}", "node1")[0]
    (definitions / "vm/shop.yml").rename(definitions / "vm/shop-01.example.com.yml")
    with (definitions / "vm/shop-01.example.com.yml").open("a") as file:
        file.write("was: shop\n")
    serial.name = "shop-01.example.com"
    play()
    pair.run("node1", f"kc-vm-start {serial.name}", timeout=60)
    assert int(serial.wait(r"^finds ok (\d+)$", "node1", since)[1]) >= last > 0
    assert serial.wait("firmware keeps .*", "node1", since)[0] == kept
    pid = "$(cat /run/kisscluster/vm/shop-01.example.com/pid)"
    command = pair.run("node1", f"tr '\\0' ' ' < /proc/{pid}/cmdline").stdout
    for same in ("-uuid 4dea22b3-1d52-48f3-a516-782e98ab3fa0", "mac=52:54:00:6b:3c:58", "pflash1=variables"):
        assert same in command
    serial.wait(f"^has {last + 3}$", "node1", since)


def wait_for_agent(pair: ContainerPair, node: str, vm: str) -> None:
    def listens() -> bool:
        ports = json.loads(pair.run(node, f"kc-monitor {vm} qmp query-chardev").stdout)
        return any(port["label"] == "agent" and port["frontend-open"] for port in ports)

    pair.wait(listens, BOOT, "its agent has started, too")


def back_up_while_writing(pair: ContainerPair, serial: Serial) -> int:
    """Return the last row that was committed before the backup."""
    wait_for_agent(pair, "node1", serial.name)
    last = serial.committed
    done = pair.run("node1", f"kc-backup {serial.name} {IMAGES}", timeout=300)
    assert "at_rest=yes" in done.stdout, done.stderr
    serial.wait(f"^has {serial.committed + 3}$", "node1")  # it still writes after its backup
    return last


def back_up_and_boot_a_copy(pair: ContainerPair, serial: Serial, definitions: Path, play: Callable[[], None]) -> int:
    """A copy on node2 finds all rows from before the backup, and its agent shuts it down. Returns the last of them."""
    last = back_up_while_writing(pair, serial)
    [made] = (pair.nodes["node1"].root / IMAGES.lstrip("/")).glob(f"{serial.name}_*")
    shutil.copytree(made, pair.nodes["node2"].root / IMAGES.lstrip("/") / made.name)
    lines = (made / f"{serial.name}.yml").read_text().splitlines()
    own = [line for line in lines if not line.startswith(("node:", "mac:", "identity:", "stop_timeout:"))]
    (definitions / "vm/copy.yml").write_text("\n".join(["node: node2", "stop_timeout: 200", *own, ""]))
    copy = Serial(pair, "copy")
    try:
        play()
        assert int(copy.wait(r"^finds ok (\d+)$", "node2")[1]) >= last > 0
        assert copy.wait("firmware keeps .*", "node2")[0] == serial.wait("firmware keeps .*", "node1")[0]
        copy.wait(r"^has \d+$", "node2")
        wait_for_agent(pair, "node2", "copy")
        pair.run("node2", "kc-vm-stop copy", timeout=220)
        assert "did not shut down" not in pair.run("node2", "journalctl -u kc-vm@copy").stdout
    finally:
        copy.close()
    assert serial.committed > last  # the original kept writing
    return last


def restore(pair: ContainerPair, serial: Serial, saved: int) -> None:
    """Restore in place while node2 is off. Rows from before the backup and the UEFI variables return; later rows do
    not.
    """
    later, since, kept = serial.committed, len(serial.lines), serial.wait("firmware keeps .*", "node1")[0]
    pair.run("node1", f"kc-restore --yes {IMAGES}/{serial.name}_*", timeout=600)
    assert saved <= int(serial.wait(r"^finds ok (\d+)$", "node1", since)[1]) < later
    assert serial.wait("firmware keeps .*", "node1", since)[0] == kept
