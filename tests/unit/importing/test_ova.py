"""What kc-import makes of .ova archives."""

from __future__ import annotations

import gzip
import re
import subprocess
import tarfile
from pathlib import Path

import pytest

from tests.unit.importing.samples import OVF, archive, header, read_file


@pytest.mark.parametrize(("packed", "split"), [(False, False), (True, False), (False, True), (True, True)])
def test_commands_that_the_import_of_an_ova_prints_unpack_its_disks(tmp_path: Path, packed: bool, split: bool) -> None:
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


def test_import_of_an_ova_skips_a_large_disk_without_reading_it(tmp_path: Path) -> None:
    size = 100 << 30
    with (tmp_path / "a.ova").open("wb") as file:
        file.write(header("books-disk1.vmdk", tarfile.REGTYPE, size).tobuf(tarfile.PAX_FORMAT))
        file.seek(size, 1)
        file.write(archive({"books-disk2.vmdk": b"", "a.ovf": OVF.encode()}))
    assert read_file(tmp_path / "a.ova")[0]["disks"] == ["40G", "1G"]
    (tmp_path / "a.ova").unlink()
