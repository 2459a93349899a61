"""Holders inside the kernel. cli/kc_migrate/test_send.py has the processes."""

import pytest

from kisscluster.cluster.observe import disk_holders, kernel


@pytest.mark.parametrize(("file", "text", "holder"), [
    ("sys/class/block/drbd900/holders/dm-4", "", "the device dm-4"),
    ("sys/class/block/loop2/loop/backing_file", "/dev/drbd900\n", "the device loop2"),
    ("proc/mounts", "/dev/drbd900 /mnt ext4 ro 0 0\n", "the mount /mnt"),
    ("proc/mounts", "/dev/drbd9001 /mnt ext4 ro 0 0\n", "")])
def test_mount_or_device_that_holds_a_guests_disk_is_named(tmp_path, monkeypatch, file, text, holder):
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    monkeypatch.setattr(kernel, "volumes", lambda name: ["/dev/drbd900"])
    (tmp_path / file).parent.mkdir(parents=True)
    (tmp_path / file).write_text(text)
    assert disk_holders.refusal("web1") == (holder and f"its disk is held open by {holder}")
