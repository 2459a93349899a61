"""Writing an image to a disk that is full of old data. The disk is a file here."""

import io
from pathlib import Path

import pytest

from kisscluster.backup.store import write_image
from kisscluster.backup.store.write_image import BLOCK, copy_to_disk, zero_range
from kisscluster.base.exits import Failure


def test_no_old_data_remains_under_the_zeroes_of_an_image_or_behind_its_end(tmp_path: Path) -> None:
    image, disk = bytes(BLOCK) + b"new" * 100, tmp_path / "disk"
    disk.write_bytes(b"!" * 2 * BLOCK)
    with disk.open("r+b") as stream:
        copy_to_disk(io.BytesIO(image), len(image), stream.fileno())
    assert disk.read_bytes() == image.ljust(2 * BLOCK, b"\0")


def test_copy_to_a_disk_fails_if_the_image_is_shorter_than_announced(tmp_path: Path) -> None:
    with (tmp_path / "disk").open("wb") as stream, pytest.raises(Failure, match="ends after 3 of 512 bytes"):
        copy_to_disk(io.BytesIO(b"new"), 512, stream.fileno())


@pytest.mark.parametrize("has_fallocate", [True, False])
@pytest.mark.parametrize(("start", "end"), [(10, 20), (100, 13000), (4096, 8192), (5000, 5000)])
def test_zeroing_a_range_changes_no_byte_outside_it_with_or_without_fallocate(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch, start: int, end: int, has_fallocate: bool) -> None:
    if not has_fallocate:
        monkeypatch.setattr(write_image, "_allocate", lambda *_: False)
    disk = tmp_path / "disk"
    disk.write_bytes(b"!" * 16384)
    with disk.open("r+b") as stream:
        zero_range(stream.fileno(), start, end)
    assert disk.read_bytes() == (b"!" * start + bytes(end - start)).ljust(16384, b"!")
