"""Seeded properties of every format: an image is refused, or its copy equals the original disk.

KC_IMAGE_ROUNDS=300 tries more cases."""

from __future__ import annotations

import os
import random
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from kisscluster.images.api import Content, Request, examine, pieces, read_layout, refusal
from tests.unit.images.samples import DISK, MIB, SAMPLES, SIZE, descriptor, made, patch, sh

ROUNDS = int(os.environ.get("KC_IMAGE_ROUNDS", "4"))


def imported(image: Path, least: int = SIZE) -> bytes | str:
    """The disk, or the refusal. A copy that fails is an error: a cut must be noticed beforehand."""
    source, disk = examine(Request(str(image))), image.parent.with_name("disk")
    if why := refusal(source):
        return why
    disk.write_bytes(b"!" * SIZE)
    for piece in pieces(source, str(disk), least):
        subprocess.run(piece.argv, check=True)
    return disk.read_bytes()


def lengths(chance: random.Random, whole: int) -> Iterator[int]:
    """Anywhere, in the headers and tables, and shortly before the end."""
    for _ in range(ROUNDS):
        near = int(whole ** chance.random())
        yield from (chance.randrange(whole), near - 1, whole - near)


@pytest.mark.hours
@pytest.mark.parametrize("sample", SAMPLES)
def test_truncated_image_is_refused_unless_its_copy_still_equals_the_whole_disk(tmp_path: Path, sample: str) -> None:
    image, chance = made(tmp_path, sample), random.Random(sample)
    for least in (2 * MIB, SIZE):
        result = imported(image, least)
        assert isinstance(result, bytes), result
        assert result == DISK
    for file in sorted(image.parent.iterdir()):
        whole = file.read_bytes()
        for length in sorted(set(lengths(chance, len(whole))), reverse=True):
            os.truncate(file, length)
            result = imported(image)
            is_right = isinstance(result, str) or result == DISK
            assert is_right, f"{file.name} with {length} of {len(whole)} bytes"
            if isinstance(result, str) and length >= 512:
                assert re.search("copy (it|its files) again", result), result
        file.write_bytes(whole)


@pytest.mark.parametrize("sample", [name for name in SAMPLES if re.search(" on |flat|split|data|delta|sesp", name)])
def test_image_whose_data_or_backing_file_is_missing_or_links_to_another_folder_is_refused(
        tmp_path: Path, sample: str) -> None:
    image = made(tmp_path, sample)
    others = set(image.parent.iterdir()) - {image}
    assert others
    for file in others:
        outside = file.rename(tmp_path / file.name)
        assert f"needs {file}, which is missing: copy that file" in str(imported(image))
        file.symlink_to(outside)
        assert f"needs {outside}, which is in another folder" in str(imported(image))
        outside.rename(file)


REFERRING = {
    "qcow2": "qemu-img create -qf qcow2 -u -F raw -b 'NAME' shop.img 1M",
    "qcow": "qemu-img create -qf qcow -u -F raw -b 'NAME' shop.img 1M",
    "qed": "qemu-img create -qf qed -u -F raw -b 'NAME' shop.img 1M",
    "data file": "qemu-img create -qf qcow2 -o data_file=new shop.img 1M; qemu-img amend -o 'data_file=NAME' shop.img",
    "parent of a parent": "qemu-img create -qf qcow2 -u -F raw -b 'NAME' base 1M; "
    "qemu-img create -qf qcow2 -u -F qcow2 -b base shop.img 1M",
    "flat": descriptor("monolithicFlat", 'RW 8 FLAT "NAME" 0'),
    "vmfs": descriptor("vmfs", 'RW 8 VMFS "NAME"'),
    "sparse": descriptor("twoGbMaxExtentSparse", 'RW 8 SPARSE "NAME"'),
    "second extent": descriptor("twoGbMaxExtentFlat", 'RW 8 FLAT "own" 0', '\t RW 8 FLAT "NAME" 0'),
    "vmdk parent": descriptor("vmfs", 'RW 8 VMFS "own"', parent="NAME"),
}


@pytest.mark.parametrize("kind", REFERRING)
def test_image_that_refers_to_a_file_outside_its_folder_is_refused(tmp_path: Path, kind: str) -> None:
    folder, outside, chance = tmp_path / "app", tmp_path / "app-other/disk", random.Random(kind)
    for one in (folder / "below", outside.parent):
        one.mkdir(parents=True)
    for file in (outside, folder / "own"):
        file.write_bytes(DISK)
    (folder / "up").symlink_to(tmp_path)
    for _ in range(ROUNDS):
        detour = "".join(chance.choices(["./", "below/../", "../app/"], k=chance.randrange(3)))
        name = chance.choice(["", f"{folder}/"]) + detour + chance.choice(["../", "up/"]) + "app-other/disk"
        text = REFERRING[kind].replace("NAME", chance.choice([name, name, str(outside)]))
        if text.startswith("#"):
            (folder / "shop.img").write_text(text)
        else:
            sh(text)(folder)
        assert f"needs {outside}, which is in another folder" in str(imported(folder / "shop.img")), text


@pytest.mark.parametrize("sample", ["qcow2 zstd", "qcow", "qed", "vmdk stream", "vdi", "vhd", "parallels"])
def test_reading_an_image_with_a_corrupt_header_raises_no_exception(tmp_path: Path, sample: str) -> None:
    image, chance = made(tmp_path, sample), random.Random(sample)
    with image.open("rb") as stream:
        head, kind = stream.read(1024), read_layout(Content(stream.fileno())).format
        for _ in range(25 * ROUNDS):
            at = chance.choice([chance.randrange(8, 104), chance.randrange(340, 560)])
            patch(image, at, chance.choice([bytes(8), b"\xff" * 8, chance.randbytes(2)]))
            assert read_layout(Content(stream.fileno()), kind).format == kind
            patch(image, 0, head)
