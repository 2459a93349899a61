"""A restore creates a guest whose definition or disks exist already, or which had keys that need approval."""

from pathlib import Path

import pytest

from kisscluster.base.definition_yaml import read_keys
from tests.cli.node import FakeNode, put


@pytest.fixture(autouse=True)
def lost_guest(node: FakeNode, backup: Path, peer: Path) -> None:
    (node.etc / "vm/web1.conf").unlink()


def test_definition_that_was_put_back_no_longer_names_its_first_sources(node: FakeNode, backup: Path) -> None:
    text = "import:\n  - /root/a.vmdk\n  - /root/b.vmdk\nmemory: 128\niso: /root/c.iso\nwas: web9\ndisks: [4M, 4M]"
    put(node.etc / "definitions/vm/web1.yml", text)
    with node.qemu():
        assert node.call("kc-restore", str(backup)).returncode == 0
    keys = read_keys(str(node.base / "configured"))
    assert not {"import", "iso", "was"} & keys.keys() and (str(keys["memory"]), keys["identity"]) == ("128", "web1")


def test_definition_of_another_guest_with_that_name_is_refused(node: FakeNode, backup: Path) -> None:
    put(node.etc / "definitions/vm/web1.yml", "identity: other")
    with node.qemu():
        done = node.call("kc-restore", str(backup))
    assert done.returncode == 107 and "key identity, value 'other'" in done.stderr
    assert not (node.base / "configured").exists()


def test_guest_that_lacks_its_extra_stays_stopped(node: FakeNode, backup: Path) -> None:
    with (backup / "web1.yml").open("a") as stream:
        stream.write("extra: -device usb-host\n")
    with node.qemu():
        done = node.call("kc-restore", str(backup))
    assert (done.returncode, done.stdout) == (0, "vm=web1 running=no\n") and "lacks its extra" in done.stderr


def test_restore_does_not_advise_formatting_a_skipped_disk_that_was_kept(node: FakeNode, backup: Path) -> None:
    with (backup / "web1.yml").open("a") as stream:
        stream.write("backup_skip: [1]\n")
    (backup / "disk1.qcow2").unlink()
    put(node.etc / "definitions/vm/web1.yml", "state: absent")
    with node.qemu():
        done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 0 and "format it" not in done.stderr and "it keeps its data" in done.stderr
