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
], ids=["whole", "size 0", "a checksum for each part", "one checksum for all parts"])
def test_complete_export_gets_no_comment_about_its_files(
        imported: Read, files: dict[str, bytes], listed: bytes) -> None:
    assert not re.search("checksum|missing", imported({**files, "a.mf": listed}))


@pytest.mark.parametrize(("files", "why"), [
    ({"a.ovf": SIZED, **DISKS, FIRST: b"fir"}, f"{FIRST} has 3 bytes: expected 5, the size in a.ovf: copy or export"),
    ({"a.ovf": SIZED, **DISKS, "a.mf": manifest({SECOND: b"other"})}, f"{SECOND} differs from its checksum in a.mf"),
    ({"a.ovf": SIZED, **DISKS, "A.MF": manifest({SECOND: b""}, "sha1", "{} (./{}) = {}\r\n").decode().encode("utf-16")},
     f"{SECOND} differs from its checksum in A.MF"),
    ({"a.ovf": SPLIT, **PARTS, "a.mf": manifest({**PARTS, f"{FIRST}.000000001": b""})}, "000000001 differs"),
    ({"a.ovf": SPLIT, **{name: PARTS[name] for name in PARTS if name[-1] != "1"}}, f"{FIRST}.000000001 is missing"),
    ({"a.ovf": SPLIT, **{name: PARTS[name] for name in PARTS if name[-1] != "2"}}, "2 parts of .* have 4 bytes"),
], ids=["size", "checksum", "checksum from Windows", "part", "middle part", "last part"])
def test_a_damaged_export_is_refused(imported: Read, files: dict[str, bytes], why: str) -> None:
    with pytest.raises(Foreign, match=why):
        imported(files)


def test_an_edited_descriptor_and_an_unlisted_disk_get_comments(imported: Read) -> None:
    text = imported({"a.ovf": SIZED, **DISKS, "a.mf": manifest({"a.ovf": b"", FIRST: b"first"})})
    assert "a.ovf differs from its checksum" in text and f"no readable checksum for {SECOND}\n" in text


def test_a_disk_that_is_not_beside_the_descriptor_is_named(tmp_path: Path) -> None:
    (tmp_path / "a.ovf").write_bytes(SIZED)
    (tmp_path / FIRST).write_bytes(b"first")
    assert re.findall(r"# (.*) is missing", read_file(tmp_path / "a.ovf")[1]) == [f"{tmp_path}/{SECOND}"]


def test_a_half_unpacked_disk_does_not_prevent_unpacking_it_again(tmp_path: Path) -> None:
    (tmp_path / "a.ova").write_bytes(archive({"a.ovf": SIZED, **DISKS}))
    (tmp_path / FIRST).write_bytes(b"fir")
    assert f"{tmp_path}/{FIRST} differs from the file in the archive" in read_file(tmp_path / "a.ova")[1]
