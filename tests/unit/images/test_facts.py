"""Gathering the facts about an image must neither hang nor fail without a cause."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.unit.images.refusals import refusal
from tests.unit.images.samples import made, sh


def test_named_pipe_as_an_image_or_its_data_file_is_refused_without_hanging(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk flat")
    sh("rm shop-flat.vmdk; mkfifo shop-flat.vmdk")(image.parent)
    for file in (image, image.with_name("shop-flat.vmdk")):
        assert "is no regular file" in refusal(file)


def test_image_check_without_qemu_img_names_the_package_to_install(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    image = tmp_path / "disk.raw"
    image.write_bytes(bytes(510) + b"\x55\xaa")
    monkeypatch.setattr("kisscluster.base.run.environment", lambda: {"PATH": str(tmp_path)})
    assert refusal(image) == "qemu-img is missing on its home node: apt install qemu-utils"
