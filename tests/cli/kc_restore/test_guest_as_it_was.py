"""A restore puts a system on no other hardware, and one that has written nothing leaves its guest as it was."""

import re
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from typing import IO

import pytest

from kisscluster.base.config import load, load_vm
from kisscluster.hypervisor.hardware import arguments, classify_volumes
from tests.cli.kc_restore.sample_backup import is_restored
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, put
from tests.cli.printing_guest import printing_disk
from tests.cli.qemu_guest import MIB
from tests.cli.stores import Site, SmallGuest
from tests.lab.pair import wait

pytestmark = needs_root


def test_restore_on_other_hardware_is_refused_before_the_guest_is_stopped(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    conf = node.etc / "vm/web1.conf"
    conf.write_text(conf.read_text() + "disk = ide\n")
    node.facts({"local/stopped/web1": "yes 1"})
    before = node.snapshot()
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 78 and "disk was scsi, and is ide" in done.stderr, done.stderr
    assert node.snapshot() == before and disks[0].read_bytes()[:4] == b"old "
    assert node.call("kc-restore", "--yes", "--any-hardware", str(backup)).returncode == 0 and is_restored(disks)


def test_guest_that_is_created_with_other_hardware_stays_down(node: FakeNode, backup: Path, peer: Path) -> None:
    """The pair's own definition, or its defaults.yml, has the last word."""
    own = backup / "web1.yml"
    own.write_text(own.read_text().replace("disk: scsi", "disk: ide"))
    done = node.call("kc-restore", "--yes", str(backup), "--as", "shop")
    assert done.returncode == 78 and "disk was ide, and is scsi" in done.stderr, done.stderr
    assert (node.run / "local/unfinished/shop").read_text().startswith("yes")


class PrintingGuest(SmallGuest):
    def fill(self, disk: IO[bytes], size: int) -> None:
        disk.write(printing_disk("the old system"))
        disk.truncate(size)


def test_backup_from_bios_and_ide_boots_after_the_printed_lines_on_a_guest_with_uefi_and_scsi(node: FakeNode) -> None:
    with closing(Site(node, "folder", PrintingGuest)) as site:
        for line in ("hardware = 2", "disk = ide"):
            site.configure(line, "vm/web1.conf")
        site.back_up()
        site.stop()
    for line in ("firmware = uefi", "disk = scsi"):
        site.configure(line, "vm/web1.conf")
    node.volumes("web1", {**dict(enumerate(site.guest.sizes)), 100: MIB}, 21)
    edit, again = re.findall(r"(?m)^kc-restore:   (.*)", site.restore("web1").stderr)
    subprocess.run(edit, shell=True, check=True)
    assert node.call(*shlex.split(again)).returncode == 0
    vm, console = load_vm(load(str(node.etc / "kisscluster.conf"), mine="node1"), "web1"), node.base / "console"
    volumes = classify_volumes(vm, [str(link) for link in node.base.glob("by-res/web1/*")])
    words = arguments(vm, str(site.guest.where), [""], volumes, str(console))
    assert "ide-hd" in str(words) and "pflash" not in str(words)
    console.touch()
    with subprocess.Popen(["qemu-system-x86_64", *words]) as qemu:
        try:
            wait(lambda: b"the old system" in console.read_bytes(), 300, "the restored disk boots")
        finally:
            qemu.kill()


@pytest.fixture
def site(node: FakeNode) -> Iterator[Site]:
    with closing(Site(node, "ssh")) as made:
        yield made


def test_backup_records_the_hardware_that_the_guest_has_booted_with(node: FakeNode, site: Site) -> None:
    booted = load_vm(load(str(node.etc / "kisscluster.conf"), mine="node1"), "web1")
    node.facts({"local/definition/web1": booted.edition})
    put(node.lib / "good/vm/web1.conf", (node.etc / "vm/web1.conf").read_text())
    site.configure("disk = ide", "vm/web1.conf")
    site.back_up()
    site.stop()
    assert "disk was scsi, and is ide" in site.restore("web1").stderr and site.is_untouched()


def test_guest_on_the_way_to_its_store_runs_again_and_is_restored_by_the_printed_command(
        node: FakeNode, site: Site) -> None:
    site.back_up()
    site.stop()
    running, ssh = node.run / "local/running/web1", node.base / "bin/ssh"
    node.facts({"local/stopped/web1": None, "local/running/web1": ""})
    node.answer("systemctl", "stop", f"case $2 in kc-vm@web1*) rm -f {running}; esac")
    lookup = f"test -e {running} || {{ echo 'ssh: Could not resolve hostname nas' >&2; exit 255; }}\n"
    ssh.write_text(ssh.read_text().replace("\n", f"\n{lookup}", 1))
    done = site.restore("web1")
    assert done.returncode == 69 and "Could not resolve" in done.stderr and "name server, router" in done.stderr
    assert site.is_untouched() and not (node.lib / "words/generation/web1").exists()
    assert "start:web1" in node.call("kc-failover").stdout
    node.facts({"local/stopped/web1": "yes 1", "local/running/web1": ""})
    [command] = re.findall(r"(?m)^kc-restore:   kc-restore (.*)", done.stderr)
    done = site.restore(*shlex.split(command))
    assert done.returncode == 0 and site.is_restored(), done.stderr


def test_guest_may_start_if_its_mounted_store_vanishes_with_it(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    node.answer("drbdadm", "primary", f"mv {backup} {backup}.away")
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 69 and disks[0].read_bytes()[:4] == b"old ", done.stderr
    assert (node.run / "local/unfinished/web1").read_text().startswith("no")


def test_fetch_is_refused_for_a_folder_before_the_guest_is_stopped(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    done = node.call("kc-restore", "--yes", "--fetch", str(backup))
    assert done.returncode == 2 and "copy it to a local disk" in done.stderr
    assert disks[0].read_bytes()[:4] == b"old " and not (node.run / "local/unfinished/web1").exists()
