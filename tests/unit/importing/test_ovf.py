"""What kc-import makes of OVF descriptors."""

from __future__ import annotations

from typing import Any

import pytest

from tests.unit.importing.samples import OVF, read


@pytest.mark.parametrize(("old", "new", "wanted", "comment"), [
    ("</VirtualSystem>", '<vmw:BootOrderSection vmw:instanceId="8" vmw:type="disk"/></VirtualSystem>',
     {"disks": ["1G", "40G"]}, "comes first"),
    ("<rasd:AddressOnParent>0<", "<rasd:AddressOnParent>10<", {"disks": ["1G", "40G"]}, ""),
    (' ovf:fileRef="file1"', "", {"disks": ["1G", "40G"], "import": ["/i/books-disk2.vmdk"]}, "starts empty"),
    ('"40" ovf:capacityAllocationUnits="byte * 2^30"', '"1048577"', {"disks": ["2M", "1G"]}, ""),
    ('capacity="40"', 'capacity="${size}"', {"disks": ["unknown", "1G"]}, "plus the disks of unknown size"),
    ("byte * 2^20", "GigaBytes", {"memory": 2048 << 10}, ""),
    ("/disk/vmdisk2", "/file/file2", {"disks": ["40G", "unknown"]}, "books-disk2.vmdk"),
    ("lsilogicsas", "VirtualSCSI", {"disk": "pvscsi"}, ""),
    ("books-disk1", "a%20b", {"import": ["/i/a b.vmdk", "/i/books-disk2.vmdk"]}, ""),
    ("books-disk1", "%2Fetc/a", {"import": ["there:/etc/a.vmdk", "/i/books-disk2.vmdk"]}, "outside"),
    ('"cpuHotAddEnabled" vmw:value="true"', '"firmware" vmw:value="efi"', {"firmware": "uefi"}, "EFI/BOOT"),
    ('"cpuHotAddEnabled" vmw:value="true"/>',
     '"firmware" vmw:value="efi"/><vmw:Config vmw:key="bootOptions.efiSecureBootEnabled" vmw:value="true"/>',
     {"firmware": "secureboot"}, ""),
    ("vmware.vmci", "vmware.vtpm", {"tpm": "yes"}, "a new TPM"),
])
def test_ovf_settings_are_imported_as_keys_and_comments_of_the_guest_definition(
        old: str, new: str, wanted: dict[str, Any], comment: str) -> None:
    assert old in OVF
    found, text = read(OVF.replace(old, new))
    assert {key: found.get(key) for key in wanted} == wanted and comment in text
