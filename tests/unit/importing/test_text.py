"""The encodings of a foreign file, and the time that a huge one may take."""

from __future__ import annotations

from pathlib import Path

import pytest

from kisscluster.importing.draft import Foreign
from tests.unit.effort import computes_at_most
from tests.unit.importing.samples import VMX, XML, read, read_file

MANY = 20000


def with_devices(devices: str) -> str:
    return XML.replace("<devices>", f"<devices>{devices}")


@pytest.mark.parametrize("text", [
    with_devices("<a/><input/>" * 30000), "".join(f"scsi{disk}: a:{disk}\n" for disk in range(40000)),
    "".join(f"net{card}: virtio\n" for card in range(501)),
], ids=["libvirt", "Proxmox disks", "Proxmox cards"])
def test_import_quickly_refuses_a_guest_with_more_than_500_devices(text: str) -> None:
    with computes_at_most(3), pytest.raises(Foreign, match=r"the guest has \d+ devices: expected at most 500"):
        read(text)


@pytest.mark.parametrize("text", [
    VMX + "?\n" * MANY,
    VMX + "a:" * MANY + ' b c\n',
    "".join(f"scsi{disk}: a:{disk}\n" for disk in range(500)) + "boot: order=" + "a;" * 20 * MANY,
    "scsi0: a:1\na" + "1" * 5 * MANY + "b: 1\n",
    f"scsi{'0' * MANY}: a:1," + ",".join(f"a{option}=1" for option in range(1000)),
    with_devices(f"<disk><source file='{'a' * MANY}'/>{''.join(f'<a{child}/>' for child in range(1000))}</disk>"),
], ids=["junk", "colons", "boot order", "digits", "options", "children"])
def test_import_of_a_huge_crafted_file_is_quick_and_prints_less_than_20_times_its_size(text: str) -> None:
    with computes_at_most(3):
        printed = read(text)[1]
    assert len(printed) < 20 * len(text)


def test_vmx_is_read_in_the_encodings_of_windows(tmp_path: Path) -> None:
    text, file = VMX.replace("files.vmdk", "B\u00fcro.vmdk"), tmp_path / "a.vmx"
    for content in (text.encode(), text.encode("utf-16"), text.replace("\n", "\r\n").encode("utf-8-sig"),
                    text.replace("UTF-8", "windows-1252").encode("cp1252")):
        file.write_bytes(content)
        assert read_file(file)[0]["import"] == [f"{tmp_path}/B\u00fcro.vmdk"]
