"""Files of any format that kc-import refuses. tests/cli has the whole command."""

from __future__ import annotations

import gzip
import tarfile
from pathlib import Path

import pytest

from kisscluster.importing.draft import Foreign
from tests.unit.effort import computes_at_most
from tests.unit.importing.samples import DISKS, OVF, VMX, archive, header, read_file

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
def test_import_refuses_an_invalid_or_oversized_file_quickly(tmp_path: Path, case: int) -> None:
    content, why = REFUSED[case]
    (tmp_path / "a").write_bytes(content.encode() if isinstance(content, str) else content)
    with computes_at_most(3), pytest.raises(Foreign, match=why):
        read_file(tmp_path / "a")
