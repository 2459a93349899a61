"""What counts as encrypted. tests/virtual/test_encryption_page.py has the real dm-crypt."""

import shutil
from pathlib import Path

import pytest

from kisscluster.cluster.observe import encryption
from tests.cli.block_devices import BlockDevices
from tests.cli.node import put

FOLDER = "/nowhere/lib/scratch"


@pytest.fixture
def devices(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> BlockDevices:
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    return BlockDevices(tmp_path)


def remedies() -> dict[str, tuple[str, str]]:
    return {topic: (found.remedy, found.what) for topic, found in encryption.find_leaks(FOLDER).items()}


def test_remedy_creates_the_volume_in_the_guests_group_and_then_only_mounts_it(devices: BlockDevices) -> None:
    assert remedies() == {"scratch": ("scratch", "my-vg")}
    volume = devices.add_scratch_volume()
    assert remedies() == {"scratch": ("unmounted", FOLDER)}
    devices.mount(volume, FOLDER)
    assert not remedies()


@pytest.mark.parametrize(("mounts", "protected"), [
    ([("/dev/mapper/guests", "/")], True),
    ([("/dev/mapper/guests", "/nowhere")], True),
    ([("/dev/mapper/guests", "/nowhere/lib/scr")], False),
    ([("/dev/mapper/guests", f"{FOLDER}/below")], False),
    ([("/dev/mapper/guests", FOLDER), ("/dev/sda1", FOLDER)], False),
    ([("nas:/dm-0", FOLDER)], False),
])
def test_folder_is_judged_by_the_mount_that_holds_it(
        devices: BlockDevices, mounts: list[tuple[str, str]], protected: bool) -> None:
    for source, point in mounts:
        devices.mount(source, point)
    assert encryption.is_protected(FOLDER) == protected


def test_link_is_judged_by_its_target(devices: BlockDevices, tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to(FOLDER)
    devices.mount("/dev/mapper/guests", tmp_path)
    assert not encryption.is_protected(str(tmp_path / "link"))


@pytest.mark.parametrize(("below", "uuid", "protected"), [
    (["dm-0"], "LVM-1", True), (["dm-0", "sda1"], "LVM-1", False), (["sda1"], "CRYPT-PLAIN-x", True),
    (["sda1"], "CRYPT-INTEGRITY-x", False)])
def test_volume_is_encrypted_only_if_all_of_it_is(
        devices: BlockDevices, below: list[str], uuid: str, protected: bool) -> None:
    devices.add("dm-5", *below, uuid=uuid)
    devices.mount("/dev/dm-5", FOLDER)
    assert encryption.is_protected(FOLDER) == protected


def test_partition_is_encrypted_if_its_array_is(devices: BlockDevices) -> None:
    devices.add("md0", "dm-0")
    put(devices.block / "md0/md0p1/partition", "1")
    (devices.block / "md0p1").symlink_to("md0/md0p1")
    devices.mount("/dev/md0p1", FOLDER)
    assert encryption.is_protected(FOLDER)


@pytest.mark.parametrize(("area", "plain"), [
    ("/dev/sda1 partition", True), ("/swapfile file", True), ("/dev/dm-0 partition", False),
    ("/dev/zram0 partition", False), ("/safe/swapfile file", False)])
def test_unencrypted_swap_is_reported_and_exposes_a_tmpfs(devices: BlockDevices, area: str, plain: bool) -> None:
    devices.mount("/dev/mapper/guests", "/safe")
    devices.mount("tmpfs", FOLDER, "tmpfs")
    devices.swap(area)
    assert remedies() == ({"swap": ("swap", area.split()[0]), "scratch": ("scratch", "my-vg")} if plain else {})


def test_encrypted_disk_beside_unencrypted_guests_changes_nothing(devices: BlockDevices) -> None:
    """Such as a disk for backups."""
    (devices.block / "dm-1/slaves/dm-0").rename(devices.block / "dm-1/slaves/sda1")
    put(devices.root / "run/udev/data/b8:16", "E:ID_FS_TYPE=crypto_LUKS")
    devices.swap("/dev/sda1 partition")
    assert not encryption.has_encrypted_guests() and not remedies()


def test_node_without_an_attached_disk_counts_as_encrypted_if_it_has_a_luks_disk(devices: BlockDevices) -> None:
    shutil.rmtree(devices.block / "drbd10/slaves")
    put(devices.root / "run/udev/data/b8:1", "E:ID_FS_TYPE=ext4")
    assert not encryption.has_encrypted_guests()
    put(devices.root / "run/udev/data/b8:16", "E:ID_FS_TYPE=crypto_LUKS")
    assert encryption.has_encrypted_guests() and not remedies()


@pytest.mark.parametrize(("content", "encrypted"), [("filesystem", False), ("raid", True)])
def test_new_node_may_restore_from_an_encrypted_disk_for_backups(
        devices: BlockDevices, content: str, encrypted: bool) -> None:
    """To udev, a disk of LVM is `raid`."""
    shutil.rmtree(devices.block / "drbd10/slaves")
    put(devices.root / "run/udev/data/b8:16", "E:ID_FS_TYPE=crypto_LUKS")
    put(devices.root / "run/udev/data/b253:0", f"E:DM_UUID=CRYPT-LUKS2-0123-usb\nE:ID_FS_USAGE={content}")
    assert encryption.has_encrypted_guests() == encrypted
    put(devices.root / "run/udev/data/b8:32", "E:ID_FS_TYPE=crypto_LUKS")
    assert encryption.has_encrypted_guests()
