"""What kc-import takes from <vbox:Machine>."""

from __future__ import annotations

from typing import Any

import pytest

from kisscluster.importing.draft import Foreign
from tests.unit.importing.samples import SAMPLES, TAIL, read

OVF = (SAMPLES / "virtualbox.ovf").read_text()
EFI, RTC = '<Firmware type="EFI"/>', '<RTC localOrUTC="UTC"/>'
MACS, SHOWN = ["08:00:27:11:22:33", "08:00:27:aa:bb:cc"], f"01020304-0506-4708-{TAIL}0b"


@pytest.mark.parametrize(("old", "new", "wanted", "comment"), [
    (EFI, "<Firmware/>", {"firmware": None, "mac": MACS}, ""),
    (EFI, '<Firmware type="efi64"/>', {"firmware": "uefi"}, ""),
    (EFI, '<Firmware type="EFIDUAL"/>', {"firmware": "uefi"}, ""),
    (EFI, '<Firmware type="EFI32"/>', {"firmware": "uefi"}, "a 64-bit boot loader"),
    (EFI, '<TrustedPlatformModule type="v2_0"/>', {"tpm": "yes"}, "a new TPM"),
    (EFI, '<TrustedPlatformModule type="v1_2"/>', {"tpm": None}, "a TPM of type v1_2"),
    ("<Hardware>", "<Snapshot><Hardware><Firmware/></Hardware></Snapshot><Hardware>", {"firmware": "uefi"}, ""),
    (RTC, "", {"clock": "localtime"}, ""),
    (RTC, f"<Platform>{RTC}</Platform>", {"clock": None, "mac": MACS}, ""),
    ('OSType="Debian_64"', 'OSType="Windows11_64"', {"identity": SHOWN, "clock": None}, "activated again"),
    ('<SmbiosUuidLittleEndian enabled="true"/>', "", {"identity": SHOWN}, ""),
    ("<Hardware>", f'<Hardware uuid="{{{"a" * 32}}}">', {"identity": "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa"}, ""),
    ('slot="0"', 'slot="3"', {"mac": MACS[::-1], "nic": None}, ""),
    ('33" type="82540EM"', '33" type="Am79C973"', {"nic": "rtl8139"}, "was pcnet32"),
    ('33" type="82540EM"', '33"', {"nic": "e1000e", "mac": MACS}, ""),
    ('slot="1"', 'slot="1" enabled="true"', {"mac": [MACS[0], "08:00:27:00:00:01", MACS[1]]}, ""),
    ("MACAddress=", "other=", {"mac": None}, "the file has no MAC address"),
    ("080027112233", "0800271122", {"mac": None}, "new addresses replace 0800271122, "),
    ('<BridgedInterface name="eno1"/>', "", {"bridge": ["network=Bridged", "network=backend,link=down"]}, ""),
    ('<BridgedInterface name="eno1"/>', "<NAT><Forwarding/></NAT>", {}, "the port forwarding"),
    ('"eno1"', '"a&#10;cpus: 9 &quot;#"', {"cpus": 2, "bridge": ['network=a\ncpus: 9 "#', "network=backend,link=down"]},
     ""),
    ('"DVD"', '"Network"', {}, "network boot"),
    (">AHCI<", ">VirtioSCSI<", {"disk": "scsi"}, ""),
])
def test_virtualbox_settings_are_imported_as_keys_and_comments_of_the_guest_definition(
        old: str, new: str, wanted: dict[str, Any], comment: str) -> None:
    assert old in OVF
    found, text = read(OVF.replace(old, new))
    assert {key: found.get(key) for key in wanted} == wanted and comment in text


@pytest.mark.parametrize(("old", "new", "why"), [
    ('"Debian_64"', '"Debian_arm64"', "for ARM"), ('"EFI"', '"coreboot"', "expected bios or efi"),
    ("<Network>", "<Network>" + '<Adapter enabled="true"/>' * 501, "at most 500"),
], ids=["ARM", "firmware", "cards"])
def test_import_refuses_a_virtualbox_guest_for_arm_with_unknown_firmware_or_too_many_cards(
        old: str, new: str, why: str) -> None:
    with pytest.raises(Foreign, match=why):
        read(OVF.replace(old, new))
