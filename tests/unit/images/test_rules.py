"""Which images kc-configure refuses, with which cause and remedy, and which it must accept."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from kisscluster.configure.decide.definitions import Copy
from kisscluster.configure.observe import examine
from tests.unit.images.refusals import refusal
from tests.unit.images.samples import converted, descriptor, made, sh


@pytest.mark.parametrize(("sample", "name"), [
    ("raw", "shop.img"), ("qcow2", "shop.qcow2"), ("qcow2 zlib", "shop.qcow2"), ("vmdk sparse", "shop.vmdk"),
    ("vmdk stream", "shop.vmdk"), ("vmdk split sparse", "shop-s002.vmdk"), ("vmdk delta", "shop-delta.vmdk"),
    ("vdi", "shop.vdi"), ("vhd fixed", "shop.vhd"), ("qcow2 on qcow2", "base")])
def test_a_truncated_image_is_refused(tmp_path: Path, sample: str, name: str) -> None:
    image = made(tmp_path, sample)
    file = image.with_name(name)
    os.truncate(file, len(file.read_bytes().rstrip(b"\0")) * 9 // 10)
    assert f"{'it' if file == image else file} is damaged or truncated" in refusal(image)
    assert "copy it again" in refusal(image)


def test_vmdk_snapshot_with_a_missing_parent_is_refused_and_the_parent_is_named(tmp_path: Path) -> None:
    snapshots = "for n in 1 2; do qemu-img create -qf vmdk -F vmdk -b $b shop-00000$n.vmdk; b=shop-00000$n.vmdk; done"
    folder = made(tmp_path, sh(f"{converted('vmdk')}; b=shop.vmdk; {snapshots}; rm shop-000001.vmdk")).parent
    assert refusal(folder / "shop-000002.vmdk").endswith(
        f"it needs {folder}/shop-000001.vmdk, which is missing: copy that file from the old host")


def test_image_that_is_its_own_backing_file_is_refused(tmp_path: Path) -> None:
    image = made(tmp_path, sh("qemu-img create -qf qcow2 -u -F qcow2 -b ./shop.qcow2 shop.qcow2 1M"))
    assert "is its own parent" in refusal(image)


@pytest.mark.parametrize("sample", ["qcow2 on qcow2", "qcow2 on raw", "qed on raw", "vmdk on vmdk"])
def test_base_image_is_refused_if_an_overlay_with_newer_data_lies_beside_it(tmp_path: Path, sample: str) -> None:
    image = made(tmp_path, sample)
    (tmp_path / "link").symlink_to(image.with_name("base"))
    for base in (image.with_name("base"), tmp_path / "link"):
        assert f"its snapshot {image} has newer data" in refusal(base)


def test_base_image_is_refused_if_an_overlay_beside_it_names_it_by_its_path_on_the_old_host(tmp_path: Path) -> None:
    image = made(tmp_path, "qcow2")
    sh("qemu-img create -qf qcow2 -u -F qcow2 -b ../old/shop.qcow2 later 1M")(image.parent)
    assert "later has newer data: name that file" in refusal(image)
    sh("mkdir ../old; cp shop.qcow2 ../old")(image.parent)
    assert not refusal(image), "it is the overlay of another file"


def test_vmdk_snapshot_is_refused_if_its_parent_has_changed_since(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk delta")
    image.write_text(image.read_text().replace("parentCID=aaaa0001", "parentCID=0000000B"))
    assert "its CID is aaaa0001: expected b: shut the guest down" in refusal(image)


def test_vmdk_whose_extent_is_a_host_file_in_another_folder_is_refused(tmp_path: Path) -> None:
    image = made(tmp_path, "vmdk flat")
    image.write_text(descriptor("monolithicFlat", f'RW 8 FLAT "{tmp_path}/disk.raw" 0'))
    assert f"it needs {tmp_path}/disk.raw, which is in another folder: expected a regular file in" in refusal(image)


def test_image_of_uefi_variables_with_a_backing_file_in_another_folder_is_refused(tmp_path: Path) -> None:
    image = made(tmp_path, sh("cp ../disk.raw shop.raw; qemu-img create -qf qcow2 -F raw -b ../disk.raw vars.qcow2"))
    assert "in another folder" in examine("shop", Copy("nvram", 100, f"{image.parent}/vars.qcow2", "qcow2")).refusal


def test_a_link_to_an_image_and_full_paths_within_its_folder_are_accepted(tmp_path: Path) -> None:
    image = made(tmp_path, "qcow2 on qcow2")
    subprocess.run(["qemu-img", "rebase", "-u", "-F", "qcow2", "-b", image.with_name("base"), image], check=True)
    (tmp_path / "latest").symlink_to(image)
    (tmp_path / "images").symlink_to(image.parent)
    assert not refusal(tmp_path / "latest") and not refusal(tmp_path / "images" / image.name)


@pytest.mark.parametrize(("content", "cause"), [
    (b"", "it is empty"), (b"\n<!DOCTYPE html>\n<title>403</title>", "it is a web page"),
    (b"404: Not Found", "it is a text file")])
@pytest.mark.parametrize("form", ["", "raw", "qcow2"])
def test_empty_file_or_error_page_given_as_an_image_is_refused_as_a_failed_download(
        tmp_path: Path, content: bytes, cause: str, form: str) -> None:
    (tmp_path / "shop.img").write_bytes(content)
    why = refusal(tmp_path / "shop.img", form)
    assert cause in why and why.endswith("download it again")
