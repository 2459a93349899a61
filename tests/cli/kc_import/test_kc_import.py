"""kc-import turns a guest of libvirt, Proxmox or VMware into a definition that kc-configure accepts."""

import json
import os
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.cli.node import BIN, FakeNode
from tests.unit.configure.planned import confs, planned

SAMPLES = BIN.parent / "tests/samples"
XML = (SAMPLES / "libvirt.xml").read_text()
CONF = (SAMPLES / "proxmox.conf").read_text()


def imported(node: FakeNode, file: Path) -> tuple[dict[str, Any], str]:
    done = node.call("kc-import", str(file))
    assert (done.returncode, done.stderr) == (0, ""), done
    return yaml.safe_load(done.stdout), done.stdout


@pytest.fixture
def bridged_node(node: FakeNode) -> FakeNode:
    for bridge in ("br0", "vmbr0"):
        (node.base / f"root/sys/class/net/{bridge}/bridge").mkdir(parents=True)
    return node


def test_imported_libvirt_guest_keeps_its_settings_and_starts_with_its_uuid_and_mac(bridged_node: FakeNode) -> None:
    """Its image is on this machine, and gives the disk's size."""
    image = bridged_node.base / "web 01.qcow2"
    image.touch()
    (bridged_node.base / "bin/qemu-img").write_text("#!/bin/sh\necho '{\"virtual-size\": 21474836480}'\n")
    (bridged_node.base / "bin/qemu-img").chmod(0o755)
    file = bridged_node.base / "web.xml"
    file.write_text(XML.replace("/var/lib/libvirt/images/web 01.qcow2", str(image)))
    found, text = imported(bridged_node, file)
    assert found == {"node": "node1", "memory": 4096, "cpus": 2, "bridge": "network=default",
                     "mac": ["52:54:00:6b:3c:58"],
                     "disk": "virtio", "disks": ["20G"], "import": [str(image)], "vnc": "socket",
                     "identity": "4dea22b3-1d52-d8f3-2516-782e98ab3fa0"}
    for expected in ("# The shop", "`network=default` with a bridge of both nodes (this machine has br0, vmbr0)",
                 "model=ich9"):
        assert expected in text
    assert "guest_agent" not in text and "rng" not in text, "the guest gets these here too"
    (bridged_node.etc / "vm/web-01.conf").write_text(confs(planned({"web-01": {**found, "bridge": "br0"}}))["web-01"])
    command = bridged_node.call("kc-vm-start", "-n", "--direct", "web-01").stdout
    assert "-uuid 4dea22b3-1d52-d8f3-2516-782e98ab3fa0" in command and "mac=52:54:00:6b:3c:58" in command


def test_proxmox_guest_becomes_a_definition_with_comments_on_lost_settings(bridged_node: FakeNode) -> None:
    found, text = imported(bridged_node, SAMPLES / "proxmox.conf")
    assert found == {"node": "node1", "memory": 4096, "cpus": 2, "bridge": "vmbr0", "mac": ["bc:24:11:2c:3b:11"],
                     "disk": "scsi", "disks": ["32G"], "vnc": "socket", "clock": "localtime",
                     "identity": "9f6ea5b0-4dd5-4f33-a1f5-3c1a0a52a1fa", "firmware": "secureboot", "tpm": "yes",
                     "import": ["local-lvm:vm-100-disk-1"], "nvram": "local-lvm:vm-100-disk-0",
                     "tpm_state": "local-lvm:vm-100-disk-2"}
    for expected in ("# Shop: the old one", "Proxmox firewall", "the snapshots: before"):
        assert expected in text


@pytest.mark.parametrize(("sample", "devices"), [
    ("many-cards.vmx", ["-device pvscsi", "slot=192", "slot=161", "vmxnet3,netdev=net9,mac=00:50:56:81:00:09"]),
    ("esxi8-uefi.vmx", ["ide-hd", "secboot", "slot=33", "-uuid 03020142-0504-0706-0809-0a0b0c0d0e02"]),
])
def test_imported_vmware_guest_gets_its_old_devices_and_pci_slots_on_qemus_command_line(
        bridged_node: FakeNode, sample: str, devices: list[str]) -> None:
    """Once its networks and disks are entered, QEMU gets the guest's hardware."""
    found = imported(bridged_node, SAMPLES / "vmware" / sample)[0]
    entered = {"bridge": ["br0"] * len(found["mac"]), "disks": ["1G"], "import": ["/i/a.vmdk"], "hardware": 6}
    (bridged_node.etc / "vm/erp.conf").write_text(confs(planned({"erp": found | entered}))["erp"])
    done = bridged_node.call("kc-vm-start", "-n", "--direct", "erp")
    assert [device for device in devices if device not in done.stdout] == [], done


def test_import_writes_unknown_and_a_comment_for_a_disk_whose_size_it_cannot_find(bridged_node: FakeNode) -> None:
    found, text = imported(bridged_node, SAMPLES / "libvirt.xml")
    assert found["disks"] == ["unknown"] and "enter the size of" in text


@pytest.mark.parametrize(("text", "wanted"), [
    ("""<domain type='kvm'><memory unit='GiB'>64</memory><currentMemory unit='GiB'>16</currentMemory>
        <os><type machine='q35'>hvm</type><loader readonly='yes' type='rom'>/usr/share/ovmf/OVMF.fd</loader></os>
        <devices><disk type='file'><source file='/i/a.qcow2'/><target dev='sda'/></disk></devices></domain>""",
     {"memory": 16384, "firmware": "uefi"}),
    ("memory: 512\nnet0: virtio,bridge=vmbr1\nnet1: virtio,bridge=vmbr0,tag=7\nnet2: virtio,bridge=vmbr0\n",
     {"bridge": ["vmbr1", "vmbr0,tag=7", "vmbr0"]}),
    ("memory: 512\nsata0: /dev/null\n", {"import": ["there:/dev/null"], "disks": ["unknown"]}),
])
def test_import_keeps_rom_uefi_ballooned_memory_several_networks_and_host_device_disks(
        bridged_node: FakeNode, text: str, wanted: dict[str, Any]) -> None:
    """The cases: UEFI as a ROM, ballooned memory, several networks, and a device of the old host."""
    file = bridged_node.base / "guest"
    file.write_text(text)
    found = imported(bridged_node, file)[0]
    assert {key: found[key] for key in wanted} == wanted


def test_proxmox_file_with_a_hundred_proxmox_snapshots_is_imported_with_its_current_memory(
        bridged_node: FakeNode) -> None:
    snapshot = "memory: 2048\n" + "#" + "What was done that day. " * 40 + "\n"
    file = bridged_node.base / "guest"
    file.write_text(CONF + "".join(f"\n[day{day}]\n{snapshot}" for day in range(100)))
    assert file.stat().st_size > 1 << 16 and imported(bridged_node, file)[0]["memory"] == 4096


@pytest.mark.parametrize(("text", "why"), [
    ("", "the file is empty: expected libvirt XML"), ("a: b", "unknown format"),
    ("<domain", "invalid XML"),
    ("<network/>", "<network> is not a <domain>"),
    (XML.replace("4194304", "much"), "<memory> much, unit KiB: expected a number"),
    (XML.replace("x86_64", "aarch64"), "a guest for aarch64"),
    (CONF.replace("cores: 2", "cores: two"), "cores: two: expected a number"), ("x" * 1100000, "more than 1 MiB"),
    ("memory: 512\nrootfs: local:100/vm-100-disk-0.raw,size=8G", "a container"),
    (XML.replace("hvm", "exe"), "a container"),
    ("<!DOCTYPE a [<!ENTITY b 'c'>]><domain/>", "entities"),
])
def test_import_refuses_an_invalid_file_with_the_reason(node: FakeNode, text: str, why: str) -> None:
    file = node.base / "guest"
    file.write_text(text)
    done = node.call("kc-import", str(file))
    assert (done.returncode, done.stdout) == (78, "") and done.stderr.startswith(f"kc-import: {file}: "), done
    assert why in done.stderr


@pytest.mark.parametrize("text", [
    '# Disk DescriptorFile\nversion=1\nencoding="UTF-8"\nRW 2048 VMFS "mail-flat.vmdk"\n',
    "node: node1\nmemory: 4096\nbridge: br0\ndisks: [20G]\n",
    '{"memory": 4096, "name": "web"}',
    '<VirtualBox xmlns="http://www.virtualbox.org/"/>',
], ids=["vmdk", "definition", "json", "vbox"])
def test_import_refuses_another_format_and_names_the_known_ones(node: FakeNode, text: str) -> None:
    file = node.base / "guest"
    file.write_text(text)
    done = node.call("kc-import", str(file))
    assert (done.returncode, done.stdout) == (78, "") and "libvirt" in done.stderr and "Proxmox" in done.stderr


def test_import_accepts_utf_16_a_byte_order_mark_and_cr_or_crlf_line_endings(bridged_node: FakeNode) -> None:
    """The same guest, whatever an editor made of its file."""
    wanted, file = imported(bridged_node, SAMPLES / "proxmox.conf")[0], bridged_node.base / "guest"
    for text in (CONF.encode("utf-16"), CONF.encode("utf-8-sig"), CONF.replace("\n", "\r\n").encode(),
                 CONF.replace("\n", "\r").encode()):
        file.write_bytes(text)
        assert imported(bridged_node, file)[0] == wanted
    file.write_bytes(CONF.replace("disk-1", "Gr\u00f6\u00dfe").encode("latin-1"))
    assert imported(bridged_node, file)[0]["import"] == ["local-lvm:vm-100-Gr\ufffd\ufffde"], "refused later"
    wanted = imported(bridged_node, SAMPLES / "libvirt.xml")[0]
    for text in (XML.encode("utf-16"), XML.encode("utf-8-sig"), b"\n" + XML.replace("\n", "\r\n").encode()):
        file.write_bytes(text)
        assert imported(bridged_node, file)[0] == wanted


def test_import_with_json_prints_the_name_and_the_definition(bridged_node: FakeNode) -> None:
    result = json.loads(bridged_node.call("kc-import", "--json", str(SAMPLES / "proxmox.conf")).stdout)
    assert result["name"] == "web01" and yaml.safe_load(result["definition"])["cpus"] == 2
    assert os.access(BIN / "kc-import", os.X_OK)


def test_import_takes_over_boot_disk_firmware_and_tpm_and_comments_on_the_disk_controller(
        bridged_node: FakeNode) -> None:
    """The first file also has a control character that YAML would refuse."""
    file = bridged_node.base / "guest"
    file.write_text("# a%1Bb\nmemory: 512\nboot: order=scsi1\nscsi0: a:1,size=1G\nscsi1: a:2,size=1G\n"
                    "net0: model=e1000,macaddr=BC:24:11:2C:3B:11,bridge=br0\nvirtio0: none\n")
    found, text = imported(bridged_node, file)
    assert (found["mac"], found["nic"], found["disks"]) == (["bc:24:11:2c:3b:11"], "e1000e", ["1G", "1G"])
    assert "a:2 comes first because it is the boot disk" in text and "controller lsi" in text
    file.write_text(XML.replace("<sound model='ich9'/>", "<controller type='scsi' model='lsilogic'/>")
                    .replace("dev='vda' bus='virtio'", "dev='sdb' bus='scsi'")
                    .replace("<boot dev='hd'/>", "<loader type='pflash'>/usr/share/edk2.fd</loader>"))
    found, text = imported(bridged_node, file)
    assert "controller lsilogic" in text and found["firmware"] == "uefi" and "without the old UEFI variables" in text
    tpm = "<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>"
    file.write_text(XML.replace("<sound model='ich9'/>", tpm).replace("<boot dev='hd'/>", """
        <loader readonly='yes' secure='yes' type='pflash'>/usr/share/OVMF/OVMF_CODE_4M.ms.fd</loader>
        <nvram template='/usr/share/OVMF/OVMF_VARS_4M.ms.fd'>/var/lib/libvirt/qemu/nvram/web-01_VARS.fd</nvram>"""))
    found, text = imported(bridged_node, file)
    assert (found["firmware"], found["tpm"]) == ("secureboot", "yes")
    assert found["nvram"] == "/var/lib/libvirt/qemu/nvram/web-01_VARS.fd" and "pflash" not in text
