"""The disks of an .ovf or .ova are compared with their sizes and with the manifest."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from kisscluster.importing.draft import Foreign
from tests.unit.importing.samples import OVF, archive, read_file

FIRST, SECOND = "books-disk1.vmdk", "books-disk2.vmdk"
DISKS = {FIRST: b"first", SECOND: b"second"}
PARTS = {f"{FIRST}.000000000": b"fi", f"{FIRST}.000000001": b"rs", f"{FIRST}.000000002": b"t", SECOND: b"second"}
FEWER = {name: PARTS[name] for name in PARTS if name[-1] != "2"}
SIZED = OVF.replace('ovf:id="file1"', 'ovf:id="file1" ovf:size="5"').encode()
SPLIT = SIZED.replace(b'size="5"', b'size="5" ovf:chunkSize="2"')
Read = Callable[[dict[str, bytes]], str]


@pytest.fixture(params=["ovf", "ova"])
def imported(request: pytest.FixtureRequest, tmp_path: Path) -> Read:
    def read(files: dict[str, bytes]) -> str:
        for name, content in (files if request.param == "ovf" else {"a.ova": archive(files)}).items():
            (tmp_path / name).write_bytes(content)
        return read_file(tmp_path / f"a.{request.param}")[1]

    return read


def manifest(files: dict[str, bytes], algorithm: str = "sha256", line: str = "{}({})= {}\n") -> bytes:
    sums = {name: hashlib.new(algorithm, content).hexdigest() for name, content in files.items()}
    return "".join(line.format(algorithm.upper(), name, digits) for name, digits in sums.items()).encode()


@pytest.mark.parametrize(("files", "listed"), [
    ({"a.ovf": SIZED, **DISKS}, manifest({"a.ovf": SIZED, "a.nvram": b"", **DISKS}) + b"a remark\n"),
    ({"a.ovf": SIZED.replace(b'size="5"', b'size="0"'), **DISKS}, manifest(DISKS, "sha512")),
    ({"a.ovf": SPLIT, **PARTS}, manifest(PARTS)), ({"a.ovf": SPLIT, **PARTS}, manifest(DISKS)),
    ({"a.ovf": SIZED.replace(b'size="5"', b'size="99"'), **DISKS}, manifest(DISKS)),
    ({"a.ovf": SPLIT.replace(b'size="5"', b'size="99"'), **PARTS}, manifest(PARTS)),
], ids=["whole", "size 0", "a checksum for each part", "one checksum for all parts", "wrong size", "wrong split size"])
def test_import_of_a_complete_ovf_or_ova_has_no_comment_on_checksums_or_missing_files(
        imported: Read, files: dict[str, bytes], listed: bytes) -> None:
    assert not re.search("checksum|missing", imported({**files, "a.mf": listed}))


@pytest.mark.parametrize(("files", "why"), [
    ({"a.ovf": SIZED, **DISKS, FIRST: b"fir"}, f"{FIRST} has 3 bytes: expected 5, the size in a.ovf: copy or export"),
    ({"a.ovf": SIZED, **DISKS, "a.mf": manifest({SECOND: b"other"})}, f"{SECOND} differs from its checksum in a.mf"),
    ({"a.ovf": SIZED, **DISKS, "A.MF": manifest({SECOND: b""}, "sha1", "{} (./{}) = {}\r\n").decode().encode("utf-16")},
     f"{SECOND} differs from its checksum in A.MF"),
    ({"a.ovf": SPLIT, **PARTS, "a.mf": manifest({**PARTS, f"{FIRST}.000000001": b""})}, "000000001 differs"),
    ({"a.ovf": SPLIT, **{name: PARTS[name] for name in PARTS if name[-1] != "1"}}, f"{FIRST}.000000001 is missing"),
    ({"a.ovf": SPLIT, **FEWER}, "2 parts of .* have 4 bytes"),
    ({"a.ovf": SPLIT, **FEWER, "a.mf": manifest(PARTS)},
     f"{FIRST}.000000002 is missing"),
    ({"a.ovf": SIZED, **DISKS, FIRST: b"fir", "a.mf": manifest(DISKS)}, f"{FIRST} differs from its checksum"),
    ({"a.ovf": SIZED, **DISKS, FIRST: b"fir", "a.mf": manifest({SECOND: b"second"})}, "remove ovf:size from its <File"),
    ({"a.ovf": SPLIT, **FEWER, "a.mf": manifest(FEWER)}, "2 parts of .* have 4 bytes"),
], ids=["size", "checksum", "checksum from Windows", "part", "middle part", "last part", "listed last part", "cut off",
        "size of an unlisted disk", "unlisted last part"])
def test_import_refuses_an_ovf_or_ova_whose_disks_have_a_wrong_size_or_checksum(
        imported: Read, files: dict[str, bytes], why: str) -> None:
    with pytest.raises(Foreign, match=why):
        imported(files)


def test_import_comments_on_an_edited_ovf_and_on_a_disk_without_a_checksum(imported: Read) -> None:
    text = imported({"a.ovf": SIZED, **DISKS, "a.mf": manifest({"a.ovf": b"", FIRST: b"first"})})
    assert "a.ovf differs from its checksum" in text and f"no readable checksum for {SECOND}\n" in text


def test_import_names_a_disk_that_is_missing_beside_the_ovf(tmp_path: Path) -> None:
    (tmp_path / "a.ovf").write_bytes(SIZED)
    (tmp_path / FIRST).write_bytes(b"first")
    assert re.findall(r"# (.*) is missing", read_file(tmp_path / "a.ovf")[1]) == [f"{tmp_path}/{SECOND}"]


def test_import_of_an_ova_comments_on_a_half_unpacked_disk_beside_it_instead_of_failing(tmp_path: Path) -> None:
    (tmp_path / "a.ova").write_bytes(archive({"a.ovf": SIZED, **DISKS}))
    (tmp_path / FIRST).write_bytes(b"fir")
    assert f"{tmp_path}/{FIRST} differs from the file in the archive" in read_file(tmp_path / "a.ova")[1]
