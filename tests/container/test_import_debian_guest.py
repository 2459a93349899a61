"""Debian servers with a database move in from Proxmox and libvirt; one gets another name, moves, and loses a node's
power.
"""

from __future__ import annotations

import json
import re
import shutil
import socket
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.cli import test_import_page
from tests.container.conftest import make_healthy
from tests.lab import container_root, debian_guest, package
from tests.lab.ansible_by_nsenter import Ansible
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

BOOT = 240.0  # seconds under tcg, on a slow machine; it takes 30 to 60
IMAGES = "/srv/images"
# As Proxmox has it; SIZE is that of each disk. Its volumes lie in THERE, by the names of docs/import.md
CONF = """bios: ovmf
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
# As libvirt has it, on the other node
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
THERE = "/srv/there"
NEW_TPM = (f"truncate -s 4M {THERE}/vm-100-disk-2 && cd /tmp && swtpm socket --tpm2 --daemon --pid file=swtpm.pid"
           f" --tpmstate backend-uri=file://{THERE}/vm-100-disk-2 --server type=unixio,path=/tmp/swtpm.data"
           " --flags not-need-init,startup-clear && kill $(cat swtpm.pid)")
DEFAULTS = f"node: node1\npool: {container_root.DISKS}\naccel: tcg\nstop_timeout: 1\ncpu: x86-64-v3\n"


class Line(NamedTuple):
    node: str
    text: str


class Serial:
    """What a guest says on its serial port, wherever it runs."""

    def __init__(self, pair: ContainerPair, name: str = "shop") -> None:
        self.pair, self.lines, self.name = pair, [Line("", "")], name
        self.closing = threading.Event()
        self.threads = [threading.Thread(target=self._listen, args=[node], daemon=True) for node in NODES]
        for thread in self.threads:
            thread.start()

    def _listen(self, node: str) -> None:
        while not self.closing.wait(0.05):
            with suppress(OSError), socket.socket(socket.AF_UNIX) as port:
                port.connect(str(self.pair.nodes[node].inside(f"/run/kisscluster/vm/{self.name}/serial")))
                port.settimeout(0.2)
                self._read(node, port)

    def _read(self, node: str, port: socket.socket) -> None:
        rest = ""
        while not self.closing.is_set():
            try:
                data = port.recv(4096)
            except TimeoutError:
                continue
            if not data:
                return
            *whole, rest = (rest + data.decode(errors="replace")).split("\n")
            self.lines += [Line(node, text.strip()) for text in whole]

    def wait(self, pattern: str, node: str, since: int = 0) -> re.Match[str]:
        """The first such line of a guest on that node."""
        def found() -> re.Match[str] | None:
            told = (line.text for line in self.lines[since:] if line.node == node)
            return next(filter(None, (re.search(pattern, text) for text in told)), None)

        self.pair.wait(found, BOOT, f"{self.name} on {node} says {pattern}; last: {self.lines[-5:]}")
        match = found()
        assert match
        return match

    @property
    def committed(self) -> int:
        """The last row that the guest called committed."""
        return max(int(line.text[4:]) for line in self.lines if re.fullmatch(r"has \d+", line.text))

    def close(self) -> None:
        self.closing.set()
        for thread in self.threads:
            thread.join(5)


@pytest.fixture
def pair() -> Iterator[ContainerPair]:
    made = ContainerPair(package.deb())
    try:
        make_healthy(made)
        yield made
    finally:
        made.close()


@pytest.fixture
def serial(pair: ContainerPair) -> Iterator[Serial]:
    made = Serial(pair)
    yield made
    made.close()


@pytest.fixture
def definitions(tmp_path: Path) -> Path:
    folder = tmp_path / "definitions"
    (folder / "vm").mkdir(parents=True)
    (folder / "defaults.yml").write_text(DEFAULTS)
    return folder


@pytest.fixture
def play(pair: ContainerPair, definitions: Path, tmp_path: Path) -> Callable[[], None]:
    ansible = Ansible(pair, tmp_path)

    def run() -> None:
        done = ansible.play("vms", vms_definitions=str(definitions))
        assert done.returncode == 0, done.stdout + done.stderr

    return run


@pytest.mark.long(minutes=7)
def test_a_server_with_uefi_and_tpm_is_imported_saved_and_migrated(pair: ContainerPair, serial: Serial,
                                                                   definitions: Path, play: Callable[[], None]) -> None:
    """The steps of the next test that need only one boot."""
    pair.run("node1", "kc-vm-stop web1 && kc-vm-stop web2", timeout=60)  # they would only cost processor time
    (definitions / "vm/shop.yml").write_text(from_proxmox(pair))
    play()
    serial.wait("has 3$", "node1")
    assert serial.wait("^tpm 2", "node1")
    back_up_at_rest(pair, serial)
    move(pair, serial)


@pytest.mark.hours
def test_a_debian_server_moves_in(pair: ContainerPair, serial: Serial, definitions: Path,
                                  play: Callable[[], None]) -> None:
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
    saved = back_up(pair, serial, definitions, play)
    move(pair, serial)
    lose_power(pair, serial)
    restore(pair, serial, saved)


def typed(pair: ContainerPair, node: str, section: str, more: str = "") -> str:
    """Its definition, once docs/import.md has been typed there; another machine is a folder here."""
    for name, program in test_import_page.ELSEWHERE.items():
        pair.write(node, f"/root/bin/{name}", f"#!/bin/sh\n{program.replace('THERE', THERE)}\n", 0o755)
    lines = test_import_page.lines(section).replace("oldhost:/var/lib/libvirt", f"oldhost:{THERE}")
    pair.write(node, "/root/typed", f"PATH=/root/bin:$PATH\nmkdir -p vm\n{lines}{more}")
    pair.run(node, "cd /root && bash -e typed", timeout=120)
    return pair.run(node, "cat /root/vm/shop.yml").stdout


def from_proxmox(pair: ContainerPair) -> str:
    there, conf = pair.nodes["node1"].root / THERE.lstrip("/"), CONF
    there.mkdir(parents=True)
    for disk, number in zip(debian_guest.disks(), (1, 3), strict=True):
        shutil.copy(disk, there / f"vm-100-disk-{number}")
        conf = conf.replace("SIZE", str(-(-disk.stat().st_size >> 20)), 1)
    pair.run("node1", f"cp /usr/share/OVMF/OVMF_VARS_4M.fd {THERE}/vm-100-disk-0 && {NEW_TPM}")
    pair.write("node1", "/etc/pve/qemu-server/100.conf", conf)
    return typed(pair, "node1", "From Proxmox", f"fetch local-lvm:vm-100-disk-3 {IMAGES}/root.raw\n")


def from_libvirt(pair: ContainerPair) -> str:
    """Its second disk is on this machine already."""
    start, root = debian_guest.disks()
    there, images = (pair.nodes["node2"].root / path.lstrip("/") for path in (THERE, IMAGES))
    for folder in (images, there / "images", there / "qemu/nvram"):
        folder.mkdir(parents=True)
    shutil.copy(root, images / "old.raw")
    subprocess.run(["qemu-img", "convert", "-O", "qcow2", start, there / "images/shop.qcow2"], check=True)
    pair.run("node2", f"cp /usr/share/OVMF/OVMF_VARS_4M.fd {THERE}/qemu/nvram/shop_VARS.fd")
    pair.write("node2", f"{THERE}/shop.xml", XML)
    return typed(pair, "node2", "From libvirt")


def rename(pair: ContainerPair, serial: Serial, definitions: Path, play: Callable[[], None]) -> None:
    """It is stopped for that, and has its disks, its MAC address, its UUID and its firmware's variables afterwards."""
    pair.run("node1", "kc-vm-stop shop", timeout=60)
    last, since, kept = serial.committed, len(serial.lines), serial.wait("firmware keeps [0-9a-f-]{36}", "node1")[0]
    (definitions / "vm/shop.yml").rename(definitions / "vm/shop-01.example.com.yml")
    with (definitions / "vm/shop-01.example.com.yml").open("a") as file:
        file.write("was: shop\n")
    serial.name = "shop-01.example.com"
    play()
    assert int(serial.wait(r"^finds ok (\d+)$", "node1", since)[1]) >= last > 0
    assert serial.wait("firmware keeps .*", "node1", since)[0] == kept
    pid = "$(cat /run/kisscluster/vm/shop-01.example.com/pid)"
    command = pair.run("node1", f"tr '\\0' ' ' < /proc/{pid}/cmdline").stdout
    for same in ("-uuid 4dea22b3-1d52-48f3-a516-782e98ab3fa0", "mac=52:54:00:6b:3c:58", "pflash1=variables"):
        assert same in command
    serial.wait(f"^has {last + 3}$", "node1", since)


def back_up_at_rest(pair: ContainerPair, serial: Serial) -> int:
    """While it writes. Returns the last row that was committed before."""
    def listens() -> bool:
        ports = json.loads(pair.run("node1", f"kc-monitor {serial.name} qmp query-chardev").stdout)
        return any(port["label"] == "agent" and port["frontend-open"] for port in ports)

    pair.wait(listens, BOOT, "its agent has started, too")
    last = serial.committed
    done = pair.run("node1", f"kc-backup {serial.name} {IMAGES}", timeout=300)
    assert "at_rest=yes" in done.stdout, done.stderr
    serial.wait(f"^has {serial.committed + 3}$", "node1")  # it still writes after its backup
    return last


def back_up(pair: ContainerPair, serial: Serial, definitions: Path, play: Callable[[], None]) -> int:
    """Another guest on the other node finds every row that was committed before the backup, and is shut down by its
    agent. Returns the last of these rows.
    """
    last = back_up_at_rest(pair, serial)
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
        pair.run("node2", "kc-vm-stop copy", timeout=220)
        assert "ending it" not in pair.run("node2", "journalctl -u kc-vm@copy").stdout
    finally:
        copy.close()
    assert serial.committed > last  # it never stood still for long
    return last


def move(pair: ContainerPair, serial: Serial) -> None:
    """While it runs: the rows go on, and nothing is found anew."""
    well = f"test -e /run/kisscluster/even/{serial.name} && kc-status -q"
    pair.wait(lambda: pair.run("node1", well, check=False).returncode == 0, 60, "the pair is well")
    since = len(serial.lines)
    pair.run("node1", f"kc-migrate {serial.name}", timeout=180)
    serial.wait(r"^has \d+$", "node2", since)
    assert not [line for line in serial.lines[since:] if line.text.startswith("finds")]


def lose_power(pair: ContainerPair, serial: Serial) -> None:
    """Every row that it had called committed is there."""
    time.sleep(1)                                               # in the middle of its work, wherever that is
    pair.power_off("node2")
    time.sleep(0.3)                                             # what it had said is read
    last, since = serial.committed, len(serial.lines)
    assert int(serial.wait(r"^finds ok (\d+)$", "node1", since)[1]) >= last > 0
    serial.wait(f"^has {last + 3}$", "node1", since)


def restore(pair: ContainerPair, serial: Serial, saved: int) -> None:
    """In its place, while the other node is off: every row that was committed before the backup, and its firmware's
    variables; what came later is gone.
    """
    later, since, kept = serial.committed, len(serial.lines), serial.wait("firmware keeps .*", "node1")[0]
    pair.run("node1", f"kc-restore --yes {IMAGES}/{serial.name}_*", timeout=600)
    assert saved <= int(serial.wait(r"^finds ok (\d+)$", "node1", since)[1]) < later
    assert serial.wait("firmware keeps .*", "node1", since)[0] == kept
