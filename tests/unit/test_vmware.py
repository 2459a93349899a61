"""What kc-import makes of VMware's .vmx, .ovf and .ova files."""

from __future__ import annotations

import gzip
import io
import re
import subprocess
import tarfile
import time
from pathlib import Path
from typing import Any

import pytest

from kisscluster.importing import kc_import
from kisscluster.importing.draft import Foreign
from tests.lab.build import CHECKOUT

yaml: Any = pytest.importorskip("yaml")  # what Ansible reads definitions with
SAMPLES = CHECKOUT / "tests/samples/vmware"
VMX, OVF = ((SAMPLES / name).read_text() for name in ("sata.vmx", "two-disks.ovf"))
LAN, TAIL = "network=VM Network", "0809-0a0b0c0d0e"
DISKS = {"books-disk1.vmdk": b"1" * 5000, "books-disk2.vmdk": b"2"}
# Each sample's whole definition but `vnc`, and what its comments must name
WANTED: dict[str, tuple[str, list[str]]] = {
    "excerpt.vmx": (f"memory: 8192, cpus: 4, bridge: {LAN}, nic: vmxnet3, disk: ide, firmware: uefi, clock: localtime, "
                    "disks: [unknown, unknown], import: [/i/mail-000002.vmdk, /i/mail_1.vmdk]",
                    ["# mail, from VMware", "is a snapshot", "pvscsi becomes SATA", "no MAC address", "no UUID"]),
    "many-cards.vmx": (f"memory: 3072, cpus: 8, bridge: {[LAN] * 10}, nic: vmxnet3, disk: pvscsi, "
                       f"mac: {['00:50:56:01:00:00', *(f'00:50:56:81:00:0{card}' for card in range(1, 10))]}, "
                       "slot: [192, 34, 224, 256, 1184, 1216, 1248, 1280, 2208, 2240], "
                       f"identity: 42010203-0405-0607-{TAIL}01, disks: [unknown, unknown, unknown], "
                       "import: [/i/router.vmdk, /i/router_1.vmdk, 'there:/vmfs/volumes/datastore2/logs/logs.vmdk']",
                       ["01 was e1000: all cards", "rescue.iso", "independent-nonpersistent", "corespersocket=2"]),
    "esxi8-uefi.vmx": (f"memory: 2048, cpus: 1, bridge: {LAN}, mac: ['00:50:56:a0:00:02'], nic: vmxnet3, slot: [33], "
                       f"disk: ide, firmware: secureboot, identity: 03020142-0504-0706-{TAIL}02, disks: [unknown], "
                       "import: [/i/erp.vmdk]", ["was running", "pvscsi becomes SATA", "EFI/BOOT"]),
    "nvme.vmx": ("memory: 2048, cpus: 2, bridge: network=office, mac: ['00:50:56:83:00:03'], nic: vmxnet3, disk: ide, "
                 f"slot: [192], identity: 03020142-0504-0706-{TAIL}03, disks: [unknown, unknown], "
                 "import: [/i/wiki.vmdk, /i/wiki_1.vmdk]", ["nvme becomes SATA"]),
    "sata.vmx": (f"memory: 4096, cpus: 2, bridge: {LAN}, mac: ['00:50:56:9a:00:04'], nic: e1000e, slot: [192], "
                 f"disk: ide, clock: localtime, identity: 03020142-0504-0706-{TAIL}04, disks: [unknown], "
                 "import: [/i/files.vmdk]", ["activated again", "disk.enableuuid", "amount to copy is unknown"]),
    "fusion.vmx": ("memory: 3572, cpus: 2, bridge: [network=VMnet0, network=VMnet0], nic: rtl8139, slot: [33, 34], "
                   "mac: ['00:0c:29:00:00:05', '00:0c:29:00:00:0f'], disk: ide, clock: localtime, disks: [unknown], "
                   f"identity: 03024d56-0504-0706-{TAIL}05, import: [/i/till.vmdk]",
                   ["was vlance", "buslogic becomes SATA", "sound"]),
    "old-uefi.vmx": (f"memory: 2048, cpus: 1, bridge: {LAN}, mac: ['00:0c:29:00:00:06'], nic: vmxnet3, slot: [192], "
                     f"disk: ide, firmware: uefi, identity: 564d0203-0405-0607-{TAIL}06, disks: [unknown], "
                     "import: [/i/Time sheets.vmdk]", ["pvscsi becomes SATA"]),
    "lsi-sas.vmx": (f"memory: 4096, cpus: 2, bridge: {LAN}, mac: ['00:0c:29:00:00:07'], nic: vmxnet3, slot: [192], "
                    f"disk: ide, firmware: secureboot, clock: localtime, identity: 03024d56-0504-0706-{TAIL}07, "
                    "disks: [unknown, unknown], import: [/i/dc.vmdk, /i/dc_1.vmdk]",
                    ["lsisas1068 becomes SATA", "names no boot disk", "setup.iso"]),
    "two-disks.ovf": ("memory: 2048, cpus: 1, bridge: network=bridged, nic: e1000e, disk: ide, clock: localtime, "
                      "disks: [40G, 1G], import: [/i/books-disk1.vmdk, /i/books-disk2.vmdk]",
                      ["up to 41.0 GiB: 7 min", "was e1000:", "serial0", "soundcard", "no MAC address", "by slot"]),
    "appliance.ovf": ("memory: 4096, cpus: 2, bridge: [network=Management, network=Workload], nic: vmxnet3, disk: ide, "
                      "slot: [160, 192], disks: [20G, 10G, 512M], import: [/i/proxy-disk1.vmdk]",
                      ["A load balancer", "also offers public", "Hard disk 2 has no image", "the properties"]),
    "vcloud.ovf": ("memory: 256, cpus: 1, bridge: network=Inside, mac: ['00:50:56:0e:00:0a'], nic: rtl8139, disk: ide, "
                   f"identity: 42010203-0405-0607-{TAIL}0a, disks: [8M, 4M], "
                   "import: [/i/tiny-disk1.vmdk, /i/tiny-disk2.vmdk]",
                   ["was pcnet32", "disk2.vmdk was on pvscsi", "GuestCustomizationSection", "up to 12 MiB"]),
    "hardened.vmx": ("memory: 4096, cpus: 2, bridge: network=Office, nic: vmxnet3, disk: pvscsi, disks: [unknown], "
                     "import: [/i/ledger.vmdk]", ["# ledger, from VMware"]),
    "virtualbox.ovf": ("memory: 2048, cpus: 2, bridge: [network=eno1, 'network=backend,link=down'], nic: e1000e, "
                       "mac: ['08:00:27:11:22:33', '08:00:27:aa:bb:cc'], disk: ide, firmware: uefi, disks: [8G], "
                       f"identity: 04030201-0605-0847-{TAIL}0b, import: [/i/wiki-disk001.vmdk]",
                       ["from VirtualBox", "Secure Boot", "serial numbers", "shared folder docs", "cc was virtio"]),
}


def read(text: str) -> tuple[dict[str, Any], str]:
    printed = kc_import.parse(text, "/i", ["br0"]).text()
    return yaml.safe_load(printed), printed


def read_file(file: Path) -> tuple[dict[str, Any], str]:
    printed = kc_import.read_guest(str(file), [], print).text()
    return yaml.safe_load(printed), printed


def archive(files: dict[str, bytes], *more: tarfile.TarInfo, form: int = tarfile.USTAR_FORMAT) -> bytes:
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode="w", format=form) as tar:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            tar.addfile(member, io.BytesIO(content))
        for member in more:
            tar.addfile(member)
    return out.getvalue()


def header(name: str, kind: bytes, size: int = 0) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    member.type, member.size = kind, size
    if kind == tarfile.SYMTYPE:
        member.linkname = "/etc/passwd"
    return member


@pytest.mark.parametrize("name", sorted(file.name for file in SAMPLES.glob("*.*")))
def test_each_sample_gives_the_expected_definition_and_comments(name: str) -> None:
    values, comments = WANTED[name]
    found, text = read((SAMPLES / name).read_text())
    assert found == {**yaml.safe_load(f"{{{values}}}"), "vnc": "socket"}
    assert [comment for comment in comments if comment not in text] == []
    assert not re.search("Tr0ub4dor|pcibridge|sched|vmci|tools", text), "secrets and VMware's own settings"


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
def test_vmx_setting_gives_the_expected_keys_and_comment(lines: str, wanted: dict[str, Any], comment: str) -> None:
    found, text = read(f"{VMX}{lines}\n")
    assert {key: found.get(key) for key in wanted} == wanted and comment in text and "Tr0ub4dor" not in text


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
def test_ovf_setting_gives_the_expected_keys_and_comment(
        old: str, new: str, wanted: dict[str, Any], comment: str) -> None:
    assert old in OVF
    found, text = read(OVF.replace(old, new))
    assert {key: found.get(key) for key in wanted} == wanted and comment in text


def test_uefi_guest_of_virt_v2v_has_no_variables_to_copy() -> None:
    found, text = read((SAMPLES.parent / "virt-v2v.xml").read_text().replace("<os>", "<os firmware='efi'>"))
    assert found["firmware"] == "uefi" and "nvram" not in found and "libvirt's default" not in text


def test_vmx_is_read_in_the_encodings_of_windows(tmp_path: Path) -> None:
    text, file = VMX.replace("files.vmdk", "B\u00fcro.vmdk"), tmp_path / "a.vmx"
    for content in (text.encode(), text.encode("utf-16"), text.replace("\n", "\r\n").encode("utf-8-sig"),
                    text.replace("UTF-8", "windows-1252").encode("cp1252")):
        file.write_bytes(content)
        assert read_file(file)[0]["import"] == [f"{tmp_path}/B\u00fcro.vmdk"]


@pytest.mark.parametrize(("packed", "split"), [(False, False), (True, False), (False, True), (True, True)])
def test_commands_in_the_comments_unpack_the_images(tmp_path: Path, packed: bool, split: bool) -> None:
    """The descriptor comes last here, in a folder of the archive."""
    name, content, how = "it's $1.vmdk", b"first", ""
    if packed:
        name, content, how = f"{name}.gz", gzip.compress(content), ' ovf:compression="gzip"'
    parts = {f"{name}.000000000": content[:3], f"{name}.000000001": content[3:]} if split else {name: content}
    if split:
        how += ' ovf:chunkSize="3"'
    files = {**parts, "books-disk2.vmdk": b"second", "._a.ovf": b"",
             "a.ovf": OVF.replace('books-disk1.vmdk"', f'{name}"{how}').encode()}
    file = tmp_path / "my books.ova"
    file.write_bytes(archive({f"./in/{name}": content for name, content in files.items()}, form=tarfile.PAX_FORMAT))
    found, text = read_file(file)
    assert list(tmp_path.iterdir()) == [file]
    for command in re.findall(r"^# (?:unpack the disks|make the image): (.*)", text, re.M):
        subprocess.run(command, shell=True, check=True, cwd="/")
    assert [Path(image).read_bytes() for image in found["import"]] == [b"first", b"second"]


def test_large_disk_in_an_archive_is_skipped_without_reading_it(tmp_path: Path) -> None:
    size = 100 << 30
    with (tmp_path / "a.ova").open("wb") as file:
        file.write(header("books-disk1.vmdk", tarfile.REGTYPE, size).tobuf(tarfile.PAX_FORMAT))
        file.seek(size, 1)
        file.write(archive({"books-disk2.vmdk": b"", "a.ovf": OVF.encode()}))
    assert read_file(tmp_path / "a.ova")[0]["disks"] == ["40G", "1G"]
    (tmp_path / "a.ova").unlink()


WHOLE = {"a.ovf": OVF.encode(), **DISKS}
REFUSED: list[tuple[str | bytes, str]] = [
    (VMX + 'checkpoint.vmState = "files.vmss"', "suspended"),
    (VMX + 'memSize = "4 GB"', "memSize is 4 GB: expected a number"),
    (VMX + 'numvcpus = "0"', "0 processors"),
    (VMX + 'firmware = "coreboot"', "expected bios or efi"),
    (VMX + 'sata0:0.present = "maybe"', "sata0:0.present is maybe"),
    (VMX + 'sata0:0.fileName = ""', "sata0:0 has no fileName"),
    (VMX + 'guestOS = "arm-debian12-64"', "for ARM"),
    (VMX + 'displayName = "cut', f"line {VMX.count(chr(10)) + 1}: "),
    (VMX + "memSize =" + " " * 900000 + '"\n', "memsize cannot be read"),
    (VMX + "".join(f"ethernet{card}.present = TRUE\n" for card in range(999)), "at most 500"),
    ('.encoding = "UTF-8"\nencryption.data = "x"', "the file is encrypted"),
    (OVF[:2000], "invalid XML"),
    (OVF.replace("</Envelope>", "<VirtualSystem/></Envelope>"), "2 guests"),
    (OVF.replace("VirtualHardwareSection", "Other"), "no <VirtualHardwareSection>"),
    (OVF.replace("byte * 2^20", "byte * 9^999999999"), "the memory is 2048, unit"),
    (OVF.replace('diskId="vmdisk2"', 'diskId="other"'), "no entry vmdisk2"),
    (OVF.replace('diskId="vmdisk2"', 'diskId="vmdisk2" ovf:parentRef="vmdisk1"'), "only the changes"),
    (OVF.replace("<System>", "<Item/>" * 100000 + "<System>"), "at most 500"),
    ("<!DOCTYPE a [<!ENTITY b 'c'>]><Envelope>&b;</Envelope>", "entities"),
    ("<!DOCTYPE a [<!ATTLIST a b CDATA 'c'>]><Envelope/>", "attributes"),
    (f"<Envelope xmlns='{'a' * 400000}'>{''.join(f'<a{n}/>' for n in range(50000))}</Envelope>", "namespace"),
    ("<Envelope>" + "<a>" * 100000 + "</a>" * 100000 + "</Envelope>", "0 guests"),
    ("<Envelope" + " xmlns" * 150000, "invalid XML"),
    (b"KDMV" + bytes(2 << 20), "a disk image"),
    (gzip.compress(archive(WHOLE)), "a compressed file"),
    (archive(DISKS), "0 .ovf files"),
    (archive({**WHOLE, "b.ovf": b""}), "2 .ovf files"),
    (archive({"a.ovf": bytes(2 << 20)}), "at most 1 MiB"),
    (archive({"a.ovf": OVF.encode()}), "lacks the disk books-disk1.vmdk"),
    (archive(WHOLE)[: len(OVF) + 3000], "damaged or incomplete"),
    (archive(WHOLE, header("link", tarfile.SYMTYPE)), "do not unpack"),
    (archive(WHOLE, header("device", tarfile.BLKTYPE)), "do not unpack"),
    (archive({**WHOLE, "../a": b""}), "do not unpack"),
    (archive({**WHOLE, "/a": b""}), "do not unpack"),
    (header("a", tarfile.REGTYPE).tobuf() * 5000, "too many files"),
    (header("a", tarfile.XHDTYPE, 1 << 32).tobuf(), "oversized header"),
    (header("a", tarfile.GNUTYPE_LONGNAME).tobuf() * 5000, "damaged"),
    (archive(WHOLE)[:512] + bytes(-(-len(OVF) // 512) * 512) + header("a", b"0", -512).tobuf(tarfile.GNU_FORMAT),
     "damaged|lacks|invalid XML"),
]


@pytest.mark.parametrize("case", range(len(REFUSED)))
def test_invalid_or_oversized_file_is_refused_quickly(tmp_path: Path, case: int) -> None:
    content, why = REFUSED[case]
    (tmp_path / "a").write_bytes(content.encode() if isinstance(content, str) else content)
    started = time.process_time()
    with pytest.raises(Foreign, match=why):
        read_file(tmp_path / "a")
    assert time.process_time() - started < 3
