"""What kc-import makes of VMware's .vmx files."""

from __future__ import annotations

from typing import Any

import pytest

from kisscluster.importing.draft import Foreign
from tests.unit.importing.samples import LAN, SAMPLES, TAIL, VMX, read


@pytest.mark.parametrize(("lines", "wanted", "comment"), [
    ('sata0:2.present = "TRUE"\nsata0:2.fileName = "b.vmdk"\nbios.hddOrder = "sata0:2"',
     {"import": ["/i/b.vmdk", "/i/files.vmdk"]}, "b.vmdk comes first"),
    ('sata0:10.present=TRUE\nsata0:10.fileName=c.vmdk\nsata0:2.present=TRUE\nsata0:2.fileName=b.vmdk # data',
     {"import": ["/i/files.vmdk", "/i/b.vmdk", "/i/c.vmdk"]}, ""),
    ('sata0:2.present = "FALSE"\nsata0:2.fileName = "b.vmdk"', {"import": ["/i/files.vmdk"]}, ""),
    ('sata0:2.fileName = "b.vmdk"', {"import": ["/i/files.vmdk"]}, "sata0:2 (b.vmdk): VMware ignores it"),
    ('sata0:0.fileName = "../other/a.vmdk"', {"import": ["there:../other/a.vmdk"]}, "the last one counts"),
    (r'sata0:0.fileName = "D:\VMs\a.vmdk"', {"import": [r"there:D:\VMs\a.vmdk"]}, "outside the guest's folder"),
    ('sata0:0.fileName = "50%25 |22a|22.vmdk"', {"import": ['/i/50%25 "a".vmdk']}, ""),
    ('annotation = "one|0Amemory: 1|0D|1B"', {"memory": 4096}, "# one\n# memory: 1\n"),
    ('ethernet0.startConnected = "FALSE"', {"bridge": f"{LAN},link=down"}, ""),
    ('ethernet0.networkName = ""\nethernet0.dvs.portgroupId = "group-7"', {"bridge": "network=group-7"}, ""),
    ('ethernet0.address = "00:50:56:00:00:99"', {"mac": ["00:50:56:9a:00:04"]}, ""),
    ('ethernet0.address = "00:50:56:00:00:99"\nethernet0.addressType = "static"', {"mac": ["00:50:56:00:00:99"]}, ""),
    ('ethernet0.pciSlotNumber = "192"\nguestOS = "debian12-64"', {"slot": [192]}, ""),
    ('ethernet0.pciSlotNumber = "192"\nguestOS = "windows11-64"', {"slot": None}, ""),  # it could eject that card
    ('ethernet0.pciSlotNumber = "-1"', {"slot": None}, "names network cards by slot"),
    ('guestOS = "debian10-64"\nvirtualHW.version = "13"', {"identity": f"03020142-0504-0706-{TAIL}04"}, ""),
    ('guestOS = "debian10-64"\nvirtualHW.version = "13"\nacpi.smbiosVersion2.7 = "FALSE"',
     {"identity": f"42010203-0405-0607-{TAIL}04"}, ""),
    ('guestOS = "darwin19-64"\nvirtualHW.version = "12"', {"identity": f"42010203-0405-0607-{TAIL}04"}, ""),
    ('uuid.bios = "42 01"', {"identity": None}, "the invalid UUID"),
    ('vtpm.present = "TRUE"\nencryption.keySafe = "Tr0ub4dor"', {"tpm": "yes"}, "must be decrypted"),
    ('RemoteDisplay.vnc.password = "Tr0ub4dor"\nguestinfo.userdata = "Tr0ub4dor"', {}, "guestinfo.userdata"),
    ('pciPassthru0.present = "TRUE"\npciPassthru0.id = "03:00.0"', {}, "pcipassthru0.id=03:00.0"),
    ('sata0:0.deviceType = "scsi-nonpassthru-rdm"', {"import": ["/i/files.vmdk"]}, ""),
    ('sata0:0.sharing = "multi-writer"', {}, "sharing=multi-writer"),
    ('bios.bootOrder = "ethernet0,hdd"', {}, "network boot"),
])
def test_vmx_settings_are_imported_as_keys_and_comments_of_the_guest_definition(
        lines: str, wanted: dict[str, Any], comment: str) -> None:
    found, text = read(f"{VMX}{lines}\n")
    assert {key: found.get(key) for key in wanted} == wanted and comment in text and "Tr0ub4dor" not in text


@pytest.mark.parametrize(("line", "skipped"), [
    ('pciPassthru*.present = "FALSE"', False), ('ethernet[0-9].filter$.name = "a"', False),
    ('sound.present = "maybe"', False), ('floppy0.present = ""', False), ('cleanShutdown = "perhaps"', False),
    ('uefi.secureBoot.enabled = "x"', False), ('sata0:1.fileName = "a.iso"\nsata0:1.startConnected = "x"', False),
    ("// hardened in May", False), ('log.keepOld = "10" ; by the guide', False), ("\0\0\0", False),
    ('annotation = "a "b" c"', True), ('displayName = "open', True), ("firmware was updated in May", True),
    ('RemoteDisplay.vnc.password = "Tr0ub4dor', True), ('isolation tools = "TRUE"', True), ("[hardening]", True),
    ('sata0:1.fileName = "a.iso', True), ('ethernet5.address = "00:\nethernet5.present = "FALSE"', True),
])
def test_stray_or_irrelevant_line_in_a_vmx_does_not_change_the_import(line: str, skipped: bool) -> None:
    found, text = read(f"{VMX}{line}\n")
    assert found == read(VMX)[0] and "Tr0ub4dor" not in text
    assert (f"cannot be read in the file: line {len(VMX.splitlines()) + 1}\n" in text) == skipped


def test_vmx_line_that_disables_usb_does_not_change_the_import_of_a_partial_vmx() -> None:
    excerpt = (SAMPLES / "excerpt.vmx").read_text()
    assert read(f'{excerpt}usb.present = "FALSE"\n')[0] == read(excerpt)[0]


@pytest.mark.parametrize("line", [
    "numvcpus = \u201c6\u201d", "NUMVCPUS='6'", "\ufeffnumvcpus\u00a0=\u00a06", 'numvcpus = "6" // more',
    'numvcpus = "6\u201d',
])
def test_vmx_line_is_read_despite_unusual_quotes_case_blanks_or_a_trailing_comment(line: str) -> None:
    assert read(VMX + line)[0]["cpus"] == 6


@pytest.mark.parametrize(("line", "key"), [
    ('firmware = "efi', "firmware"), ('firmware: "efi"', "firmware"), ("numvcpus 6", "numvcpus"),
    ('"memSize" = "8192"', "memsize"), ('scsi0:1.present = TRUE"', "scsi0:1.present"),
    ('ethernet0.address = "00:50" "56"', "ethernet0.address"), ('a = "1"firmware = "efi"', "firmware"),
])
def test_import_refuses_a_malformed_vmx_line_for_a_setting_that_it_needs(line: str, key: str) -> None:
    with pytest.raises(Foreign, match=f"line {len(VMX.splitlines()) + 1}: {key} cannot be read"):
        read(f"{VMX}{line}\n")
