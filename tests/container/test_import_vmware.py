"""Import a Debian server from VMware by the commands of docs/vmware.md. It keeps its hardware and its address."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.container.debian_server import cut_power_and_check, migrate_and_check
from tests.container.definitions import DEFINITIONS
from tests.container.preparation import STORE, renew_without_guests
from tests.lab import build, container_root, package, setup, vmware_guest
from tests.lab.console import BOOT, Serial
from tests.lab.container import ContainerPair
from tests.lab.memory_mark import mark, marked

pytestmark = pytest.mark.hours

MAC, MIB = "00:50:56:8a:1b:2c", 1 << 20
SIZE = 1100 * MIB  # of the disk in the .vmx file: it is copied in two pieces
DEFAULTS = f"pool: {container_root.DISKS}\naccel: tcg\nstop_timeout: 1\ncpu: x86-64-v2\n"
VMX = f""".encoding = "UTF-8"
config.version = "8"
virtualHW.version = "19"
displayName = "shop"
guestOS = "debian11-64"
memSize = "320"
uuid.bios = "56 4d 3a 1f 0c 92 7b e4-55 10 a8 6e 2f 8a 1b 2c"
scsi0.present = "TRUE"
scsi0.virtualDev = "pvscsi"
scsi0.pciSlotNumber = "160"
scsi0:0.present = "TRUE"
scsi0:0.deviceType = "scsi-hardDisk"
scsi0:0.fileName = "shop.vmdk"
ethernet0.present = "TRUE"
ethernet0.virtualDev = "vmxnet3"
ethernet0.networkName = "VM Network"
ethernet0.addressType = "vpx"
ethernet0.generatedAddress = "{MAC}"
ethernet0.pciSlotNumber = "192"
"""
DESCRIPTOR = """# Disk DescriptorFile
version=1
CID=5c1e77a2
parentCID=ffffffff
createType="vmfs"

# Extent description
RW {sectors} VMFS "shop-flat.vmdk"

ddb.adapterType = "lsilogic"
"""
OVF = f"""<?xml version="1.0" encoding="UTF-8"?>
<Envelope xmlns="http://schemas.dmtf.org/ovf/envelope/1" xmlns:ovf="http://schemas.dmtf.org/ovf/envelope/1"
  xmlns:rasd="http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/CIM_ResourceAllocationSettingData"
  xmlns:vmw="http://www.vmware.com/schema/ovf">
  <References><File ovf:id="file1" ovf:href="shop-disk1.vmdk"/></References>
  <DiskSection><Disk ovf:diskId="vmdisk1" ovf:fileRef="file1" ovf:capacity="CAPACITY"
    ovf:format="http://www.vmware.com/interfaces/specifications/vmdk.html#streamOptimized"/></DiskSection>
  <VirtualSystem ovf:id="shop"><Name>shop</Name>
    <OperatingSystemSection ovf:id="96" vmw:osType="debian11_64Guest"/>
    <VirtualHardwareSection>
      <Item><rasd:InstanceID>1</rasd:InstanceID><rasd:ResourceType>3</rasd:ResourceType>
        <rasd:VirtualQuantity>1</rasd:VirtualQuantity></Item>
      <Item><rasd:AllocationUnits>byte * 2^20</rasd:AllocationUnits><rasd:InstanceID>2</rasd:InstanceID>
        <rasd:ResourceType>4</rasd:ResourceType><rasd:VirtualQuantity>320</rasd:VirtualQuantity></Item>
      <Item><rasd:InstanceID>3</rasd:InstanceID><rasd:ResourceSubType>VirtualSCSI</rasd:ResourceSubType>
        <rasd:ResourceType>6</rasd:ResourceType></Item>
      <Item><rasd:AddressOnParent>0</rasd:AddressOnParent><rasd:HostResource>ovf:/disk/vmdisk1</rasd:HostResource>
        <rasd:InstanceID>4</rasd:InstanceID><rasd:Parent>3</rasd:Parent><rasd:ResourceType>17</rasd:ResourceType></Item>
      <Item><rasd:Address>{MAC}</rasd:Address><rasd:Connection>VM Network</rasd:Connection>
        <rasd:InstanceID>5</rasd:InstanceID><rasd:ResourceSubType>VmxNet3</rasd:ResourceSubType>
        <rasd:ResourceType>10</rasd:ResourceType>
        <vmw:Config ovf:required="false" vmw:key="slotInfo.pciSlotNumber" vmw:value="192"/></Item>
    </VirtualHardwareSection>
  </VirtualSystem>
</Envelope>
"""


@pytest.fixture(scope="module")
def nodes() -> Iterator[ContainerPair]:
    made = ContainerPair(package.deb())
    yield made
    made.close()


@pytest.fixture
def pair(nodes: ContainerPair) -> ContainerPair:
    """A folder on node1 plays ESXi."""
    renew_without_guests(nodes)
    nodes.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
    nodes.write("node1", "/root/bin/scp", '#!/bin/sh\nexec cp -r "${2#*:}" "$3"\n', 0o755)
    nodes.run("node1", f"mkdir -p {DEFINITIONS}/vm")
    return nodes


def type_section(pair: ContainerPair, section: str) -> str:
    """Type the commands of that section on node1, and return their output."""
    page = (build.CHECKOUT / "docs/vmware.md").read_text().split(f"## {section}\n")[1].split("\n## ")[0]
    lines = [line for line in re.findall(r"(?m)^ {4}(.*)", page) if not re.match(r"\w+: ", line)]
    pair.write("node1", "/root/typed", "\n".join(["PATH=/root/bin:$PATH", *lines, ""]))
    done = pair.run("node1", f"cd {DEFINITIONS} && bash -e /root/typed", timeout=900)
    return done.stdout + done.stderr


def folder(pair: ContainerPair, path: str) -> Path:
    made = pair.nodes["node1"].root / path.lstrip("/")
    made.mkdir(parents=True)
    return made


def wait_for_ping(pair: ContainerPair, node: str) -> None:
    """The guest answers that node's ping on its old address."""
    ping = f"ping -c1 -W1 {vmware_guest.ADDRESS}"
    pair.wait(lambda: not pair.run(node, ping, check=False).returncode, 60, f"shop answers {node}")


def wait_for_boot(serial: Serial, since: int, card: str = "vmxnet3", controller: str = "vmw_pvscsi") -> int:
    """The guest boots on node1 with these drivers, and answers. Returns the last row that it finds."""
    assert serial.wait("card .*", "node1", since)[0] == f"card ens192 {MAC} {card}"
    assert serial.wait("^controllers (.*)", "node1", since)[1].split() == sorted({"ahci", controller})
    found = int(serial.wait(r"^finds ok (\d+)$", "node1", since)[1])
    serial.wait(f"^has {found + 3}$", "node1", since)
    wait_for_ping(serial.pair, "node1")
    return found


def put_on_esxi(pair: ContainerPair, vmx: str, disk: Path, size: int = SIZE) -> None:
    there = folder(pair, "/vmfs/volumes/datastore1/shop")
    (there / "shop.vmx").write_text(vmx)
    (there / "shop.vmdk").write_text(DESCRIPTOR.format(sectors=size // 512))
    subprocess.run(["cp", "--sparse=always", disk, there / "shop-flat.vmdk"], check=True)
    subprocess.run(["truncate", "-s", f">{size}", there / "shop-flat.vmdk"], check=True)


def test_imported_guest_writes_through_pvscsi_and_migrates(pair: ContainerPair, tmp_path: Path) -> None:
    """The laboratory's guest needs no Debian: its BIOS drives the controller."""
    def writes() -> None:
        def count() -> int:
            return int(pair.run("node2", f"od -An -tu4 -j512 -N4 {container_root.DISKS}/shop").stdout)

        before = count()
        pair.wait(lambda: count() > before + 3, 60, "shop writes to both copies")

    disk = tmp_path / "guest.raw"
    disk.write_bytes(setup.guest_disk(2))
    put_on_esxi(pair, VMX, disk, 2 * MIB)
    type_section(pair, "As it is")
    writes()
    mark(pair, "node1", "shop")
    pair.wait(lambda: not pair.run("node1", "kc-migrate shop", 120, check=False).returncode, 60, "shop migrates")
    writes()
    assert marked(pair, "node2", "shop"), "shop has booted"
    command = pair.run("node2", "tr '\\0' ' ' < /proc/$(cat /run/kisscluster/vm/shop/pid)/cmdline").stdout
    assert "-device pvscsi," in command and re.search(rf"-device vmxnet3,\S*mac={MAC}", command), command


@pytest.mark.rare
def test_guest_imported_from_vmx_passes_rehearsal_rollback_restore_migration_failover_and_boot_test(
        pair: ContainerPair, serial: Serial) -> None:
    put_on_esxi(pair, VMX, vmware_guest.disk())
    output = type_section(pair, "As it is")
    steps = ("1.1 GiB to copy", r"1.0 GiB of 1.1 GiB copied, \d+ MiB/s, about", "created from ")
    assert re.search(".*".join(f"shop: {step}" for step in steps), output, re.S), output
    assert wait_for_boot(serial, 0) == 0
    pair.run("node2", "kc-rehearse shop", timeout=120)
    saved = back_up(pair, serial)
    roll_back(pair, serial)
    later, since = serial.committed, len(serial.lines)
    pair.run("node1", f"kc-restore --yes {STORE}/shop_*", timeout=600)
    assert saved <= wait_for_boot(serial, since) < later
    booted = max(number for number, line in enumerate(serial.lines) if line.text.startswith("card "))
    del serial.lines[:booted]  # the rows that the restore has discarded, also those written while it began
    pair.run("node1", f"systemd-run --unit=traffic ping -q -i 0.02 -s 4000 {vmware_guest.ADDRESS}")
    migrate_and_check(pair, serial)
    pair.run("node1", "systemctl stop traffic")
    wait_for_ping(pair, "node1")
    since = len(serial.lines)
    cut_power_and_check(pair, serial)
    wait_for_boot(serial, since)
    pair.run("node1", "kc-vm-stop shop", timeout=120)
    assert "booted=yes" in pair.run("node1", f"kc-prove --timeout {BOOT} {STORE}/shop_*", timeout=BOOT * 2).stdout


def back_up(pair: ContainerPair, serial: Serial) -> int:
    """Back up the writing guest, and return the last row that was committed before."""
    last = serial.committed
    done = pair.run("node1", f"kc-backup shop {STORE}", timeout=300)
    assert "at_rest=yes" in done.stdout, done.stderr
    serial.wait(f"^has {serial.committed + 3}$", "node1")
    return last


def roll_back(pair: ContainerPair, serial: Serial) -> None:
    before = serial.committed
    pair.wait(lambda: not pair.run("node1", "kc-snapshot shop", 120, check=False).returncode, 60, "it has a snapshot")
    after = serial.committed + 2  # a row may be committed, but not printed yet
    serial.wait(f"^has {after + 3}$", "node1")
    pair.run("node1", "kc-vm-stop shop", timeout=120)
    since = len(serial.lines)
    pair.run("node1", "kc-rollback --yes shop && kc-vm-start shop", timeout=300)
    assert before <= wait_for_boot(serial, since) <= after


def test_guest_from_an_ova_file_boots_and_can_change_to_virtio(
        pair: ContainerPair, serial: Serial, tmp_path: Path) -> None:
    disk = vmware_guest.disk()
    (tmp_path / "shop.ovf").write_text(OVF.replace("CAPACITY", str(disk.stat().st_size)))
    export = ["qemu-img", "convert", "-O", "vmdk", "-o", "subformat=streamOptimized", disk, "shop-disk1.vmdk"]
    pack = ["tar", "--format=ustar", "-cf", folder(pair, "/srv/images/shop") / "shop.ova", "shop.ovf", export[-1]]
    for command in (export, pack):
        subprocess.run(list(map(str, command)), cwd=tmp_path, check=True)
    type_section(pair, "From an .ova or .ovf")
    assert wait_for_boot(serial, 0) == 0
    last, since = serial.committed, len(serial.lines)
    type_section(pair, "Change to virtio")
    assert wait_for_boot(serial, since, "virtio_net", "virtio_scsi") >= last


@pytest.mark.rare
def test_uefi_guest_from_vmware_boots_from_sata(pair: ContainerPair, serial: Serial) -> None:
    put_on_esxi(pair, f'{VMX}firmware = "efi"\n', vmware_guest.disk())
    type_section(pair, "As it is")
    assert wait_for_boot(serial, 0, controller="ahci") == 0
