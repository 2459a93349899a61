"""kc-restore --disk overwrites only the chosen volumes, and leaves none half written. The disks are files here."""

import random
import subprocess
from pathlib import Path

import pytest

from kisscluster.backup.store import checksums
from tests.cli.kc_restore.sample_backup import SIZES, is_restored
from tests.cli.node import FakeNode, put
from tests.cli.qemu_guest import MIB
from tests.cli.stores import SSH, Site, SmallGuest

FLAG = "local/unfinished/web1"


@pytest.fixture(autouse=True)
def stopped(request: pytest.FixtureRequest, node: FakeNode) -> None:
    if "site" not in request.fixturenames:
        node.facts({"local/stopped/web1": "yes 1"})


def overwritten(disks: dict[int, Path]) -> list[int]:
    return [number for number, disk in disks.items() if disk.read_bytes().replace(b"old ", b"")]


def edit(file: Path, old: str, new: str) -> None:
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def test_question_names_what_keeps_its_data_and_only_the_chosen_volumes_are_written(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    asked = node.call("kc-restore", str(backup), "--disk", "0")
    assert asked.returncode == 107 and "only disk 0 will be as at 2026-12-21 02:00:00" in asked.stderr
    assert "disk 1, 2M: keeps its data\n" in asked.stderr and not overwritten(disks)
    assert "firmware variables: keeps its data; to restore that too, add --disk firmware" in asked.stderr
    assert node.call("kc-restore", "--yes", str(backup), "--disk", "0").returncode == 0 and overwritten(disks) == [0]
    assert node.call("kc-restore", "--yes", str(backup), "--disk", "firmware", "--disk", "1").returncode == 0
    assert is_restored(disks)


@pytest.mark.hours
@pytest.mark.parametrize(("arguments", "status", "why"), [
    ("--disk 2", 78, "disk 2 cannot be restored, because the backup has only disk 0, firmware variables"),
    ("--disk 0 --disk 1", 78, "disk 1 cannot be restored, because `backup_skip` left it out"),
    ("--disk sda", 2, "'sda': expected the number of a disk, firmware or tpm"),
    ("--disk 0 --as other", 2, "other can only be restored as a whole"),
    ("--disk 0 --all", 2, "not --all"),
])
def test_disk_that_cannot_be_restored_is_refused(
        node: FakeNode, disks: dict[int, Path], backup: Path, arguments: str, status: int, why: str) -> None:
    edit(backup / "web1.yml", "disks:", "backup_skip: [1]\ndisks:")
    done = node.call("kc-restore", "--yes", str(backup), *arguments.split())
    assert done.returncode == status and why in done.stderr and not overwritten(disks), done.stderr


def test_option_is_refused_beside_a_peer_that_would_repeat_it_as_a_whole_restore(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    node.facts({"peer/local/version": "0.10"})
    done = node.call("kc-restore", "--yes", str(backup), "--disk", "0")
    assert done.returncode == 78 and "upgrade node2 first" in done.stderr and not overwritten(disks)


@pytest.mark.parametrize(("command", "arguments", "why"), [
    ("node1 kc-restore --disk 0 /b", "--yes --disk 1", "would leave disk 0 partly overwritten"),
    ("node2 kc-restore --disk 0 --disk tpm /b", "--yes --disk 0", "would leave TPM state partly overwritten"),
    ("node2 kc-restore --disk 2 /b", "--yes", "would leave disk 2 partly overwritten"),
    ("node1 kc-restore '/b --disk 0'", "--yes --disk 0", "--disk is not enough"),
    ("node2 kc-rollback --yes web1", "--yes --disk 0 --disk 1", "--disk is not enough"),
    ("node1 kc-restore --disk 0 /b", "", "add --yes to confirm"),
    ("node1 kc-restore --disk 0 /b", "--disk 0 --disk 1", "add --yes to confirm"),
])
def test_after_an_interruption_no_disk_stays_half_written_and_no_further_one_is_lost_unasked(
        node: FakeNode, disks: dict[int, Path], backup: Path, command: str, arguments: str, why: str) -> None:
    node.facts({FLAG: f"yes 3 {command}"})
    done = node.call("kc-restore", str(backup), *arguments.split())
    assert done.returncode == 107 and why in done.stderr and not overwritten(disks), done.stderr
    assert (node.run / FLAG).read_text().startswith("yes 3 ")


@pytest.mark.parametrize("folder", ["plain", pytest.param("übrig", marks=pytest.mark.hours)])
def test_failed_write_keeps_the_guest_down_until_the_same_disk_is_restored(
        node: FakeNode, disks: dict[int, Path], backup: Path, folder: str) -> None:
    """The flag has no room for a command with the second name."""
    backup = backup.parent.rename(node.base / folder) / backup.name
    program = node.base / "bin/qemu-img"
    program.write_text('#!/bin/sh\ncase $* in *-tnone*) exit 1 ;; esac\nexec /usr/bin/qemu-img "$@"\n')
    program.chmod(0o755)
    assert node.call("kc-restore", "--yes", str(backup), "--disk", "1").returncode == 69
    assert "run this again: kc-restore --disk 1" in node.call("kc-vm-start", "web1").stderr
    program.unlink()
    assert node.call("kc-restore", str(backup), "--disk", "1").returncode == 0 and overwritten(disks) == [1]
    assert (node.run / FLAG).read_text().startswith("no ")


@pytest.mark.parametrize(("command", "is_refused"), [
    ("kc-restore /b # writes 0 1 2 100", True),
    pytest.param("kc-restore /b # writes 0 1 100", False, marks=pytest.mark.hours),
    pytest.param("kc-rollback --yes web1", True, marks=pytest.mark.hours),
    pytest.param("kc-restore {backup}.old", True, marks=pytest.mark.hours),  # as 0.10 writes it
    pytest.param("kc-restore {backup} --yes", False, marks=pytest.mark.hours),
])
def test_backup_that_lacks_a_half_written_disk_is_refused(
        node: FakeNode, backup: Path, command: str, is_refused: bool) -> None:
    disks = node.volumes("web1", SIZES | {2: MIB}, 21)
    node.facts({FLAG: f"yes 3 node1 {command.format(backup=backup)}"})
    done = node.call("kc-restore", "--yes", str(backup))
    assert (done.returncode, overwritten(disks)) == ((107, []) if is_refused else (0, [0, 1, 100])), done.stderr
    assert ("leave disk 2 partly" in done.stderr and "kc-vm-start --unfinished web1" in done.stderr) == is_refused


@pytest.mark.hours
def test_backup_that_lacks_a_half_written_disk_of_a_retired_guest_is_refused(
        node: FakeNode, backup: Path, peer: Path) -> None:
    edit(backup / "web1.yml", "disks:", "backup_skip: [1]\ndisks:")
    put(node.etc / "definitions/vm/mail.yml", "state: absent\n")
    node.facts({"local/unfinished/mail": "yes 3 node1 kc-restore /b --as mail # writes 0 1 100"})
    done = node.call("kc-restore", "--yes", str(backup), "--as", "mail")
    assert done.returncode == 107 and "leave disk 1 partly overwritten" in done.stderr, done.stderr


@pytest.mark.hours
def test_whole_restore_can_be_repeated_although_its_backup_lacks_a_disk(node: FakeNode, backup: Path) -> None:
    """The flag has no room for this backup's name."""
    disks = node.volumes("web1", SIZES | {2: MIB}, 21)
    backup = backup.parent.rename(node.base / "übrig") / backup.name
    program = node.base / "bin/qemu-img"
    program.write_text('#!/bin/sh\ncase $* in *-tnone*) exit 1 ;; esac\nexec /usr/bin/qemu-img "$@"\n')
    program.chmod(0o755)
    assert node.call("kc-restore", "--yes", str(backup)).returncode == 69
    assert node.call("kc-vm-start", "web1").stderr.endswith("run this again: kc-restore\n")
    program.unlink()
    assert node.call("kc-restore", str(backup)).returncode == 0 and overwritten(disks) == [0, 1, 100]


def test_whole_restore_that_fails_for_one_disks_size_prints_the_command_for_the_others(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    disks = node.volumes("web1", SIZES | {1: MIB}, 21)
    done = node.call("kc-restore", "--yes", str(backup))
    command = done.stderr.rpartition("to restore only what fits: ")[2].split()
    assert done.returncode == 78 and command[:5] == ["kc-restore", "--disk", "0", "--disk", "firmware"], done.stderr
    assert node.call(*command).returncode == 0 and overwritten(disks) == [0, 100]


def test_printed_command_keeps_the_firmware_variables_if_the_first_disk_stays(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    node.volumes("web1", SIZES | {0: MIB}, 21)
    done = node.call("kc-restore", "--yes", str(backup))
    assert f"to restore only what fits: kc-restore --disk 1 {backup} " in done.stderr, done.stderr


@pytest.mark.hours
def test_only_the_first_disk_needs_the_backups_hardware(node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    edit(backup / "web1.yml", "clock: utc", "clock: localtime")
    done = node.call("kc-restore", "--yes", str(backup), "--disk", "0")
    assert done.returncode == 78 and "clock was" in done.stderr and "kc-restore --disk 0 " in done.stderr
    assert node.call("kc-restore", "--yes", str(backup), "--disk", "1").returncode == 0 and overwritten(disks) == [1]


@pytest.mark.hours
@pytest.mark.parametrize("host", ["", "nas:"])
def test_other_images_of_a_folder_are_neither_read_nor_checked(
        node: FakeNode, disks: dict[int, Path], backup: Path, host: str) -> None:
    (node.base / "bin/ssh").write_text(SSH)
    subprocess.run(f"sha256sum * > {checksums.FILE}; ln -sf /etc/passwd disk0.qcow2; rm firmware.fd", shell=True,
                   cwd=backup, check=True)
    arguments = ["--yes", "--scratch", str(node.base), f"{host}{backup}", "--disk", "1"]
    done = node.call("kc-restore", *arguments)
    assert done.returncode == 0 and overwritten(disks) == [1], done.stderr
    subprocess.run(["qemu-io", "-c", "write -P 9 0 4k", backup / "disk1.qcow2"], check=True, capture_output=True)
    assert "disk1.qcow2: it is damaged or was changed" in node.call("kc-restore", *arguments).stderr


@pytest.mark.hours
@pytest.mark.parametrize("kind", ["folder", "pipe", "ssh", "restic"])
def test_each_disk_is_restored_alone_from_each_kind_of_store(site: Site) -> None:
    backup = site.back_up()
    site.stop()
    for number in (0, 1):
        site.reset_devices()
        done = site.restore(backup, "--disk", str(number))
        assert done.returncode == 0 and site.is_restored(number) and site.is_untouched(1 - number), done.stderr


class LargeSecondDisk(SmallGuest):
    sizes = (MIB, 60 * MIB)


@pytest.mark.hours
def test_archive_on_a_server_is_read_only_up_to_the_chosen_image_and_that_is_checked(node: FakeNode) -> None:
    site = Site(node, "ssh", LargeSecondDisk)
    site.back_up()
    site.stop()
    [archive] = site.folder.glob("web1_*")
    with archive.open("r+b") as file:
        file.seek(15 * MIB)
        file.write(random.Random(1).randbytes(MIB))
    assert site.restore("web1").returncode == 69 and site.is_untouched()
    assert site.restore("web1", "--disk", "0").returncode == 0 and site.is_restored(0) and site.is_untouched(1)
    site.reset_devices()
    with archive.open("r+b") as file:
        file.seek(200_000)  # within the noise of disk 0, which zstd stores as it is
        file.write(b"damage")
    done = site.restore("web1", "--disk", "0")
    assert "disk0.raw: it is damaged or was changed" in done.stderr and site.is_untouched(), done.stderr
