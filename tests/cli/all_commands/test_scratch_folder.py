"""All jobs use one scratch folder, and refuse it if only the guests are encrypted."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from tests.cli.block_devices import BlockDevices
from tests.cli.drbd_guest import drbd_guest, take_snapshot
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode
from tests.cli.stores import Site
from tests.lab.manual_steps import section

pytestmark = pytest.mark.long


def is_refused(done: subprocess.CompletedProcess[str]) -> bool:
    return done.returncode == 78 and "/lib/scratch is not on one: " in done.stderr


def protect(node: FakeNode, devices: BlockDevices) -> None:
    devices.mount(devices.add_scratch_volume(), node.lib / "scratch")


def problems(node: FakeNode) -> dict[str, dict[str, str]]:
    node.tick()
    return {one["topic"]: one for one in json.loads(node.call("kc-status", "--json").stdout)["problems"]}


def test_alarm_has_the_commands_of_the_page_and_ends_with_the_mount(node: FakeNode) -> None:
    devices = BlockDevices(node.base / "root")
    block = [line.strip() for line in section("encryption", "The scratch folder").splitlines() if line[:4] == "    "]
    assert problems(node)["scratch"]["command"] == " && ".join(block).replace("vg0", "my-vg")
    protect(node, devices)
    assert "scratch" not in problems(node)
    devices.swap("/dev/sda1 partition")
    assert problems(node)["swap"]["command"] == "swapoff /dev/sda1"


@pytest.mark.parametrize("kind", ["restic"])
def test_backup_and_boot_test_are_refused_until_the_folder_is_encrypted(site: Site) -> None:
    node = site.node
    devices = BlockDevices(node.base / "root")
    assert is_refused(node.call("kc-backup", "--nightly", "web1")) and not site.listed()
    assert node.call("kc-backup", "--scratch", str(node.base), "web1").returncode == 0, "the administrator's choice"
    assert is_refused(node.call("kc-prove", "web1"))
    assert "unbootable" not in problems(node), "the backup is not at fault"
    protect(node, devices)
    site.back_up()


@pytest.mark.parametrize("kind", ["folder"])
def test_restore_is_refused_only_if_it_must_unpack(site: Site) -> None:
    node, archive = site.node, site.node.base / "web1.tar"
    site.back_up()
    site.stop()
    [backup] = site.folder.glob("web1_*")
    subprocess.run(["tar", "-C", backup, "-cf", archive, "."], check=True)
    devices = BlockDevices(node.base / "root")
    assert is_refused(node.call("kc-restore", "--yes", str(archive))) and site.is_untouched()
    assert node.call("kc-restore", "--yes", str(backup)).returncode == 0 and site.is_restored()
    site.reset_devices()
    protect(node, devices)
    assert node.call("kc-restore", "--yes", str(archive)).returncode == 0 and site.is_restored()


@needs_root
@pytest.mark.parametrize("encrypted", [False, True])
def test_snapshot_keeps_its_blocks_in_the_scratch_folder(node: FakeNode, encrypted: bool) -> None:
    devices = BlockDevices(node.base / "root", encrypted)
    with drbd_guest(node):
        if encrypted:
            assert is_refused(node.call("kc-snapshot", "web1")) and not (node.lib / "snapshot/web1").exists()
            protect(node, devices)
        take_snapshot(node)
        files = map(os.readlink, Path(f"/proc/{int((node.base / 'keeper').read_text())}/fd").iterdir())
        assert {os.path.dirname(file) for file in files if "/#" in file} == {str(node.lib / "scratch")}


@needs_root
def test_snapshot_in_the_folder_of_the_last_release_rolls_back_while_jobs_are_refused(node: FakeNode) -> None:
    """Its state file names /var/lib/kisscluster."""
    node.echo_flags()
    with drbd_guest(node) as guest:
        before = [disk.read_bytes() for disk in guest.disks]
        take_snapshot(node, "--scratch", str(node.lib))
        guest.io(0, "write -P 2 1M 4M")
        BlockDevices(node.base / "root")
        done = node.call("kc-rollback", "web1", "--yes")
        assert done.returncode == 0 and [disk.read_bytes() for disk in guest.disks] == before, done.stderr
