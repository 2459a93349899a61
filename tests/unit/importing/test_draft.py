"""The advice for what an imported guest cannot keep, in every format."""

from __future__ import annotations

import re

import pytest

from tests.lab.build import CHECKOUT
from tests.unit.test_vmware import OVF, SAMPLES, VMX, read

XML, CONVERTED = ((SAMPLES.parent / name).read_text() for name in ("libvirt.xml", "virt-v2v.xml"))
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
def test_lost_serial_numbers_get_advice(plain: str, old: str, new: str) -> None:
    assert (sections(plain), sections(plain.replace(old, new))) == ([], ["Disk serial numbers"])


def test_more_than_six_disks_get_advice() -> None:
    lsi = f'{PLAIN}scsi0.present = "TRUE"\nscsi0.virtualDev = "lsilogic"\n{LSI}'
    assert sections(lsi) == ["More than six disks"] and "set `disk: scsi`" in read(lsi)[1]
    assert sections(f'{lsi}sata0:0.present = "FALSE"\n') == sections(lsi.replace("lsilogic", "pvscsi")) == []


def test_lost_mac_of_a_converted_guest_gets_advice() -> None:
    assert "virt-v2v drops a static MAC" in read(re.sub("<mac .*", "", CONVERTED))[1]
    assert "virt-v2v drops" not in read(CONVERTED)[1]


def test_a_comment_keeps_the_blanks_and_quotes_of_a_name() -> None:
    volume = "<disk><source pool='a  b' volume='$(c)&#10;cpus: 9'/></disk></devices>"
    found, text = read(XML.replace("</devices>", volume))
    assert "`virsh vol-path --pool 'a  b' '$(c) cpus: 9'`" in text and found["cpus"] == 2
