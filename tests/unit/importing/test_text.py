"""A line that the definition does not need never refuses a file, and no file takes long."""

from __future__ import annotations

import time

import pytest

from kisscluster.importing.draft import Foreign
from tests.unit.test_vmware import SAMPLES, VMX, read

CONF, XML = ((SAMPLES.parent / name).read_text() for name in ("proxmox.conf", "libvirt.xml"))
MANY = 20000


@pytest.mark.parametrize(("line", "skipped"), [
    ('pciPassthru*.present = "FALSE"', False), ('ethernet[0-9].filter$.name = "a"', False),
    ('sound.present = "maybe"', False), ('floppy0.present = ""', False), ('cleanShutdown = "perhaps"', False),
    ('uefi.secureBoot.enabled = "x"', False), ('sata0:1.fileName = "a.iso"\nsata0:1.startConnected = "x"', False),
    ("// hardened in May", False), ('log.keepOld = "10" ; by the guide', False), ("\0\0\0", False),
    ('annotation = "a "b" c"', True), ('displayName = "open', True), ("firmware was updated in May", True),
    ('RemoteDisplay.vnc.password = "Tr0ub4dor', True), ('isolation tools = "TRUE"', True), ("[hardening]", True),
    ('sata0:1.fileName = "a.iso', True), ('ethernet5.address = "00:\nethernet5.present = "FALSE"', True),
])
def test_unneeded_vmx_line_does_not_change_the_definition(line: str, skipped: bool) -> None:
    found, text = read(f"{VMX}{line}\n")
    assert found == read(VMX)[0] and "Tr0ub4dor" not in text
    assert (f"cannot be read in the file: line {len(VMX.splitlines()) + 1}\n" in text) == skipped


def test_hardening_line_removes_no_device_from_an_excerpt() -> None:
    excerpt = (SAMPLES / "excerpt.vmx").read_text()
    assert read(f'{excerpt}usb.present = "FALSE"\n')[0] == read(excerpt)[0]


@pytest.mark.parametrize("line", [
    "numvcpus = \u201c6\u201d", "NUMVCPUS='6'", "\ufeffnumvcpus\u00a0=\u00a06", 'numvcpus = "6" // more',
    'numvcpus = "6\u201d',
])
def test_line_is_read_with_any_quotes_case_and_blanks(line: str) -> None:
    assert read(VMX + line)[0]["cpus"] == 6


@pytest.mark.parametrize(("line", "key"), [
    ('firmware = "efi', "firmware"), ('firmware: "efi"', "firmware"), ("numvcpus 6", "numvcpus"),
    ('"memSize" = "8192"', "memsize"), ('scsi0:1.present = TRUE"', "scsi0:1.present"),
    ('ethernet0.address = "00:50" "56"', "ethernet0.address"), ('a = "1"firmware = "efi"', "firmware"),
])
def test_unreadable_vmx_line_with_a_needed_key_is_refused(line: str, key: str) -> None:
    with pytest.raises(Foreign, match=f"line {len(VMX.splitlines()) + 1}: {key} cannot be read"):
        read(f"{VMX}{line}\n")


@pytest.mark.parametrize("line", [
    "root@pve:~# cat 100.conf", "memory was raised in May", "[to do] more disks", "hostpci*: none", "balloon: some",
    "Memory: too little", "  # cores: 7", "#a\u2028cores: 7", "keyboard = de",
])
def test_unneeded_proxmox_line_does_not_change_the_definition(line: str) -> None:
    assert read(CONF.replace("\nname:", f"\n{line}\nname:", 1))[0] == read(CONF)[0]


def test_unreadable_proxmox_line_with_a_needed_key_is_refused() -> None:
    assert read(CONF.replace("cores: 2", "Cores : 6", 1))[0]["cpus"] == 6
    for line in ("cores = 2", "cores 2", "- scsi5: a:1,size=1G"):
        with pytest.raises(Foreign, match=r"line \d+: expected `(cores|scsi5): VALUE`"):
            read(CONF.replace("cores: 2", line, 1))
    with pytest.raises(Foreign, match="a snapshot's settings have no heading"):
        read("scsi0: a:1\nbefore]\nscsi0: a:2\nsnaptime: 1\n")


def test_unneeded_xml_does_not_change_the_definition() -> None:
    for more in ("<!-- <!ENTITY -->", "<devices><video/></devices>"):
        assert read(XML.replace("</domain>", f"{more}</domain>"))[0] == read(XML)[0]


def with_devices(devices: str) -> str:
    return XML.replace("<devices>", f"<devices>{devices}")


@pytest.mark.parametrize("text", [
    with_devices("<a/><input/>" * 30000), "".join(f"scsi{disk}: a:{disk}\n" for disk in range(40000)),
    "".join(f"net{card}: virtio\n" for card in range(501)),
], ids=["libvirt", "Proxmox disks", "Proxmox cards"])
def test_too_many_devices_are_refused_quickly(text: str) -> None:
    started = time.process_time()
    with pytest.raises(Foreign, match=r"the guest has \d+ devices: expected at most 500"):
        read(text)
    assert time.process_time() - started < 3


@pytest.mark.parametrize("text", [
    VMX + "?\n" * MANY,
    VMX + "a:" * MANY + ' b c\n',
    "".join(f"scsi{disk}: a:{disk}\n" for disk in range(500)) + "boot: order=" + "a;" * 20 * MANY,
    "scsi0: a:1\na" + "1" * 5 * MANY + "b: 1\n",
    f"scsi{'0' * MANY}: a:1," + ",".join(f"a{option}=1" for option in range(1000)),
    with_devices(f"<disk><source file='{'a' * MANY}'/>{''.join(f'<a{child}/>' for child in range(1000))}</disk>"),
], ids=["junk", "colons", "boot order", "digits", "options", "children"])
def test_time_and_output_grow_only_with_the_file(text: str) -> None:
    started = time.process_time()
    printed = read(text)[1]
    assert time.process_time() - started < 3 and len(printed) < 20 * len(text)
