"""The guest `shop`, a Debian server with a database: import it, migrate it, and cut its node's power."""

from __future__ import annotations

import shutil
import time
from pathlib import Path

from tests.cli.pages import import_page
from tests.container.definitions import create_folder
from tests.lab import container_root, debian_guest
from tests.lab.ansible_by_nsenter import Ansible
from tests.lab.console import Serial
from tests.lab.container import ContainerPair

IMAGES = "/srv/images"
# The guest in Proxmox. SIZE stands for each disk's size. Its volumes are in OLD_HOST, named as in docs/import.md
PROXMOX_CONF = """bios: ovmf
boot: order=scsi0
cores: 1
efidisk0: local-lvm:vm-100-disk-0,efitype=4m,size=4M
machine: q35
memory: 256
name: shop
net0: virtio=52:54:00:6B:3C:58,bridge=vmbr0
ostype: l26
scsi0: local-lvm:vm-100-disk-1,size=SIZEM
scsi1: local-lvm:vm-100-disk-3,size=SIZEM
scsihw: virtio-scsi-single
serial0: socket
smbios1: uuid=4dea22b3-1d52-48f3-a516-782e98ab3fa0
tpmstate0: local-lvm:vm-100-disk-2,size=4M,version=v2.0
vga: serial0
"""
OLD_HOST = "/srv/there"
NEW_TPM = (f"truncate -s 4M {OLD_HOST}/vm-100-disk-2 && cd /tmp && swtpm socket --tpm2 --daemon --pid file=swtpm.pid"
           f" --tpmstate backend-uri=file://{OLD_HOST}/vm-100-disk-2 --server type=unixio,path=/tmp/swtpm.data"
           " --flags not-need-init,startup-clear && kill $(cat swtpm.pid)")
DEFAULTS = f"node: node1\npool: {container_root.DISKS}\naccel: tcg\nstop_timeout: 1\ncpu: x86-64-v3\n"


def type_import_page(pair: ContainerPair, node: str, section: str, more: str = "") -> str:
    """Type a section of docs/import.md on the node, and return the definition. A folder plays the old host."""
    for name, program in import_page.OLD_HOST_STUBS.items():
        pair.write(node, f"/root/bin/{name}", f"#!/bin/sh\n{program.replace('THERE', OLD_HOST)}\n", 0o755)
    lines = import_page.page_commands(section).replace("oldhost:/var/lib/libvirt", f"oldhost:{OLD_HOST}")
    pair.write(node, "/root/typed", f"PATH=/root/bin:$PATH\nmkdir -p vm\n{lines}{more}")
    pair.run(node, "cd /root && bash -e typed", timeout=120)
    return pair.run(node, "cat /root/vm/shop.yml").stdout


def from_proxmox(pair: ContainerPair) -> str:
    """Put the guest into a fake Proxmox on node1, and return the definition that kc-import makes of it."""
    there, conf = pair.nodes["node1"].root / OLD_HOST.lstrip("/"), PROXMOX_CONF
    there.mkdir(parents=True)
    for disk, number in zip(debian_guest.disks(), (1, 3), strict=True):
        shutil.copy(disk, there / f"vm-100-disk-{number}")
        conf = conf.replace("SIZE", str(-(-disk.stat().st_size >> 20)), 1)
    pair.run("node1", f"cp /usr/share/OVMF/OVMF_VARS_4M.fd {OLD_HOST}/vm-100-disk-0 && {NEW_TPM}")
    pair.write("node1", "/etc/pve/qemu-server/100.conf", conf)
    return type_import_page(pair, "node1", "From Proxmox", f"fetch local-lvm:vm-100-disk-3 {IMAGES}/root.raw\n")


def migrate_and_check(pair: ContainerPair, serial: Serial) -> None:
    """Migrate the guest to node2. It keeps committing rows, and does not boot."""
    probe = f"test -e /run/kisscluster/even/{serial.name} && kc-status -q"
    pair.wait(lambda: pair.run("node1", probe, check=False).returncode == 0, 60, "the pair is healthy")
    since = len(serial.lines)
    pair.run("node1", f"kc-migrate {serial.name}", timeout=180)
    serial.wait(r"^has \d+$", "node2", since)
    assert not [line for line in serial.lines[since:] if line.text.startswith("finds")]


def cut_power_and_check(pair: ContainerPair, serial: Serial) -> None:
    """Cut node2's power. The guest boots on node1, and finds every committed row."""
    time.sleep(1)  # so that the power fails at some point of a transaction
    pair.power_off("node2")
    time.sleep(0.3)  # until its last lines have been read
    last, since = serial.committed, len(serial.lines)
    assert int(serial.wait(r"^finds ok (\d+)$", "node1", since)[1]) >= last > 0
    serial.wait(f"^has {last + 3}$", "node1", since)


def start_shop(pair: ContainerPair, serial: Serial, top: Path, more_keys: str = "") -> None:
    """Import the guest from Proxmox, and wait until it commits rows on node1."""
    definitions = create_folder(top, DEFAULTS)
    (definitions / "vm/shop.yml").write_text(from_proxmox(pair) + more_keys)
    done = Ansible(pair, top).play("vms", vms_definitions=str(definitions))
    assert done.returncode == 0, done.stdout + done.stderr
    serial.wait("has 3$", "node1")
