"""The placeholders and the advice for what an imported guest cannot keep, in every format."""

from __future__ import annotations

import re

import pytest
from configobj.validate import ValidateError

from kisscluster.base.config_parser import VALIDATOR
from tests.lab.build import CHECKOUT
from tests.unit.importing.drafts import DISK, MAC, configure_errors, from_libvirt, from_proxmox
from tests.unit.importing.samples import OVF, VMX, XML, read

PLAIN = VMX.replace('disk.EnableUUID = "TRUE"', 'disk.EnableUUID = "FALSE"')
LSI = "".join(f'scsi0:{disk}.present = "TRUE"\nscsi0:{disk}.fileName = "{disk}.vmdk"\n' for disk in range(6))


def sections(text: str) -> list[str]:
    """The sections of the manual to which the comments refer; they must exist."""
    found = re.findall(r'see "(.*)" in /usr/share/doc/kisscluster/(.*)', read(text)[1])
    assert all(f"\n## {title}\n" in (CHECKOUT / "docs" / page).read_text() for title, page in found)
    return [title for title, _ in found]


@pytest.mark.parametrize(("plain", "old", "new"), [
    (PLAIN, 'UUID = "FALSE"', 'UUID = "true"'), (OVF, "cpuHotAddEnabled", "disk.enableUUID"),
    (XML, "</disk>", "<serial>7</serial></disk>"), (XML, "</disk>", "<wwn>5000c50015ea71ad</wwn></disk>"),
    ("scsi0: a:1,size=1G", "1G", "1G,serial=7"),
], ids=["vmx", "ovf", "libvirt serial", "libvirt WWN", "Proxmox"])
def test_import_refers_to_the_manual_if_disks_lose_their_serial_numbers(plain: str, old: str, new: str) -> None:
    assert (sections(plain), sections(plain.replace(old, new))) == ([], ["Disk serial numbers"])


def test_import_refers_to_the_manual_if_more_than_six_disks_would_become_sata() -> None:
    lsi = f'{PLAIN}scsi0.present = "TRUE"\nscsi0.virtualDev = "lsilogic"\n{LSI}'
    assert sections(lsi) == ["More than six disks"] and "set `disk: scsi`" in read(lsi)[1]
    assert sections(f'{lsi}sata0:0.present = "FALSE"\n') == sections(lsi.replace("lsilogic", "pvscsi")) == []


def test_command_in_an_import_comment_quotes_names_and_keeps_them_on_one_line() -> None:
    volume = "<disk><source pool='a  b' volume='$(c)&#10;cpus: 9'/></disk></devices>"
    found, text = read(XML.replace("</devices>", volume))
    assert "`virsh vol-path --pool 'a  b' '$(c) cpus: 9'`" in text and found["cpus"] == 2


@pytest.mark.parametrize(("guest", "screen"), [
    ("<hostdev type='pci'><source><address bus='0x0b'/></source></hostdev>", "socket"),
    ("<hostdev type='usb'><source><vendor id='0x0b05'/></source></hostdev>", None),
    ("vga: none\nhostpci0: 0b:00,x-vga=1", "socket"), ("vga: none\nusb0: host=1-1", None), ("vga: serial1", None),
])
def test_imported_guest_without_a_display_gets_vnc_only_if_it_had_a_passed_through_pci_device(
        guest: str, screen: str | None) -> None:
    found, text = from_libvirt(guest) if "<" in guest else from_proxmox(f"memory: 512\n{guest}\n")
    assert found.get("vnc") == screen and ("may have been on a card" in text) == bool(screen)


@pytest.mark.parametrize(("device", "name"), [
    ("<hostdev type='pci'><source><address bus='0x07'/></source><boot order='1'/></hostdev>",
     "type=pci address bus=0x07"),
    ("<hostdev type='scsi'><source><adapter name='scsi_host1'/></source></hostdev>",
     "type=scsi adapter name=scsi_host1"),
    ("boot: order=hostpci0;net0\nhostpci0: 0000:01:00.0,pcie=1\nhostpci1: 0000:02:00.0\n",
     "hostpci0:0000:01:00.0,pcie=1"),
])
def test_passed_through_boot_disk_is_imported_as_a_placeholder_that_kc_configure_refuses(
        device: str, name: str) -> None:
    """The guest must not get an empty disk instead."""
    found = from_libvirt(device)[0] if "<" in device else from_proxmox(f"memory: 512\n{device}")[0]
    assert (found["import"], found["disks"]) == ([name], ["unknown"])
    assert "expected a file's absolute path on the home node" in configure_errors({**found, "disks": ["1G"]})


@pytest.mark.parametrize(("form", "name", "image"), [
    ("qcow2", "/i/a.qcow2", "/i/a.qcow2"), ("raw", "/i/a.raw", "/i/a.raw"), ("", "/i/a.img", "/i/a.img"),
    ("raw", "/i/a.qcow2", {"file": "/i/a.qcow2", "format": "raw"}),
    ("qcow2", "/i/a.img", {"file": "/i/a.img", "format": "qcow2"}),
])
def test_import_takes_the_image_format_from_the_old_hypervisors_configuration(
        form: str, name: str, image: object) -> None:
    """The format cannot be guessed, because the guest writes the first bytes of a raw disk."""
    driver = f"<driver name='qemu' type='{form}'/>" if form else "<driver name='qemu'/>"
    found = from_libvirt(DISK.replace("<source", f"{driver}<source").replace("/i/a.img", name))[0]
    assert found["import"] == [image]
    if form:
        assert from_proxmox(f"memory: 512\nscsi0: {name},format={form},size=1G\n")[0]["import"] == [image]


def test_import_comments_on_a_guest_without_disk_or_network_card_and_on_duplicate_macs() -> None:
    found, text = from_libvirt("")
    assert (found["disks"], found["bridge"], "import" in found) == (["unknown"], "none", False)
    assert "guest had no disk" in text and "guest had no virtual network card" in text
    assert "expected a list of" in configure_errors(found)
    found, text = from_libvirt(f"<interface><mac address='{MAC}'/><source bridge='br0'/></interface>" * 2)
    assert (found["bridge"], "mac" in found) == (["br0", "br0"], False)
    assert f"new addresses replace {MAC}, {MAC}:" in text


@pytest.mark.parametrize(("card", "bridge"), [
    ("type='bridge'><source bridge='br0'/>", "br0"), ("type='bridge'><source bridge='wan'/>", "wan"),
    ("type='network'><source network='default' portid='4d' bridge='virbr0'/>", "network=default"),
    ("type='network'><source network='ovs' portgroup='lan'/>", "network=ovs,portgroup=lan"),
    ("type='direct'><source dev='enp3s0' mode='bridge'/>", "dev=enp3s0,mode=bridge"),
    ("type='user'>", "type=user"), ("type='bridge'><source bridge='br0'/><link state='down'/>", "br0,link=down"),
    ("type='bridge'><source bridge='br0'/><link state='up'/>", "br0"),
    ("type='bridge'><source bridge='br0'/><vlan><tag id='7'/></vlan>", "br0,tag=7"),
    ("type='hostdev'><source><address type='pci' bus='0x03'/></source>", "type=hostdev address type=pci bus=0x03"),
    ("virtio,bridge=vmbr0", "vmbr0"), ("virtio,bridge=vmbr0,tag=20", "vmbr0,tag=20"), ("virtio", "no bridge"),
    ("virtio,bridge=vmbr0,link_down=1", "vmbr0,link_down=1"), ("virtio,bridge=vmbr0,link_down=0", "vmbr0"),
    ("virtio,bridge=vmbr0,trunks=2;3", "vmbr0,trunks=2;3"),
])
def test_import_turns_an_unknown_network_into_a_placeholder_with_a_comment(card: str, bridge: str) -> None:
    """Anything but a plain bridge gets a name that no bridge can have, so it cannot be applied by mistake."""
    if "type=" in card:
        found, text = from_libvirt(f"<interface {card}</interface>")
    else:
        found, text = from_proxmox(f"memory: 512\nnet0: {card}\n")
    assert found["bridge"] == bridge
    assert (f"replace `{bridge}` with a bridge of both nodes (this machine has br0)" in text) == (bridge != "br0")
    assert ("a trunk loses each VLAN" in text) == ("trunks" in card)
    if re.search("[= ]", bridge):
        with pytest.raises(ValidateError):
            VALIDATOR.check("interfaces", bridge)
