"""kc-restore notices damage in a backup before it overwrites a disk."""

import json
import os
import random
import shutil
import struct
import subprocess
from pathlib import Path

import pytest

from tests.cli.bad_images import files, flip
from tests.cli.node import LOG_IN
from tests.cli.stores import Site

FOLDER = pytest.mark.parametrize("kind", ["folder"])


def zero(file: Path, at: int) -> None:
    with file.open("r+b") as stream:
        os.pwrite(stream.fileno(), bytes(min(4096, file.stat().st_size - at)), at)


def number_at(image: Path, at: int) -> int:
    return int(struct.unpack_from(">Q", image.read_bytes(), at)[0])


def first_table(image: Path) -> int:
    return number_at(image, number_at(image, 40)) & 0xFFFFFFFFFFFE00


def make_backup(site: Site) -> Path:
    site.back_up()
    site.stop()
    [folder] = site.folder.iterdir()
    return folder


def remove_checksums(folder: Path) -> None:
    """Releases up to 0.3 wrote no checksums."""
    (folder / "SHA256SUMS").unlink(missing_ok=True)
    subprocess.run(["sed", "-i", "/SHA256SUMS/d", folder / "web1.yml"], check=True)


def restore_damaged(site: Site, rounds: int, harms: list[str], below: str = "") -> None:
    argument, chance, refused = site.back_up(), random.Random(51), 0
    site.stop()
    assert site.restore(argument).returncode == 0 and site.is_restored()
    for _ in range(rounds):
        site.reset_devices()
        every = files(site.folder / below)
        [file] = chance.choices(every, [path.stat().st_size ** 0.2 for path in every])
        before, harm = file.read_bytes(), chance.choice(harms)
        at = int(len(before) * chance.choice([chance.random(), chance.random() ** 8, 1 - chance.random() ** 4])) - 1
        at = max(0, at)
        if harm == "bit":
            flip(file, at, 1 << chance.randrange(8))
        elif harm == "zeroes":
            zero(file, at)
        elif harm == "cut":
            os.truncate(file, at)
        else:
            file.unlink()
        done = site.restore(argument)
        context = f"{harm} at {at} of {file}: {done.stderr}"
        assert site.is_restored() if done.returncode == 0 else site.is_untouched(), context
        assert done.returncode in (0, 69, 78) and "*stdin*" not in done.stderr, context
        refused += done.returncode != 0
        file.write_bytes(before)
    assert refused >= rounds // 2


@pytest.mark.parametrize("rounds", [12, pytest.param(100, marks=pytest.mark.rare)])
@pytest.mark.parametrize("kind", ["folder", "ssh", "pipe"])
@pytest.mark.hours
def test_randomly_damaged_backup_is_restored_exactly_or_refused(site: Site, rounds: int) -> None:
    restore_damaged(site, rounds, ["bit", "bit", "zeroes", "zeroes", "cut", "lost"])


@pytest.mark.parametrize("kind", ["restic"])
def test_restic_backup_with_changed_bytes_is_restored_exactly_or_refused(site: Site) -> None:
    restore_damaged(site, 8, ["bit", "zeroes"], "data")


@pytest.mark.hours  # restic tries for a minute to read a file that is short, lost or has another checksum
@pytest.mark.parametrize("kind", ["restic", "restic13"])
def test_restic_backup_with_changed_truncated_or_lost_files_is_restored_exactly_or_refused(site: Site) -> None:
    restore_damaged(site, 16, ["bit", "zeroes", "cut", "lost"])


@FOLDER
@pytest.mark.parametrize(("harm", "checksums"), [("table", True), ("bit", True), ("table", False)])
def test_restore_refuses_a_damaged_image_that_qemu_would_read(site: Site, harm: str, checksums: bool) -> None:
    folder = make_backup(site)
    image = folder / "disk0.qcow2"
    if not checksums:
        remove_checksums(folder)
        done = site.restore("web1")
        assert site.is_restored() and "has no checksums" in done.stderr
        site.reset_devices()
    if harm == "table":
        zero(image, first_table(image))
    else:
        flip(image, (number_at(image, first_table(image) + 8 * 8) & (1 << 54) - 1) + 40)  # a cluster of noise
    done = site.restore("web1")
    assert done.returncode == 69 and "disk0.qcow2: it is damaged" in done.stderr and site.is_untouched(), done.stderr


@FOLDER
def test_sha256sum_verifies_a_backup_and_restore_refuses_it_without_its_checksum_file(site: Site) -> None:
    folder = make_backup(site)
    checked = subprocess.run(["sha256sum", "--strict", "-c", "SHA256SUMS"], cwd=folder, capture_output=True, text=True)
    assert checked.stdout.splitlines() == ["web1.yml: OK", "disk0.qcow2: OK", "disk1.qcow2: OK"]
    (folder / "SHA256SUMS").unlink()
    assert "SHA256SUMS: it is damaged or missing" in site.restore("web1").stderr and site.is_untouched()


@FOLDER
def test_restore_accepts_an_edited_image_only_from_the_current_folder_and_under_a_new_name(
        site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """The recipe for a clone runs virt-sysprep in the backup's folder."""
    folder = make_backup(site)
    subprocess.run(["qemu-io", "-c", "write -P 7 2M 64k", folder / "disk0.qcow2"], check=True, capture_output=True)
    (site.node.base / "bin/ssh").write_text(f"#!/bin/sh\n{LOG_IN}\n")
    monkeypatch.chdir(folder)
    done = site.restore("-n", ".", "--as", "mail")
    assert done.returncode == 0 and "disk0.qcow2 was changed after the backup" in done.stderr, done.stderr
    for arguments in (["."], [str(folder), "--as", "mail"]):
        assert "does not match its checksum" in site.restore("-n", *arguments).stderr


@pytest.mark.parametrize("kind", ["folder", "ssh"])
def test_restore_of_a_damaged_backup_is_refused_and_suggests_an_older_backup(site: Site) -> None:
    newest = make_backup(site)
    older = newest.with_name("web1_2020-01-01_020000" + "".join(newest.suffixes))
    subprocess.run(["cp", "-r", newest, older], check=True)
    file = newest / "disk0.qcow2" if newest.is_dir() else newest
    os.truncate(file, file.stat().st_size - 70_000)
    done = site.restore("web1")
    assert "it is damaged or truncated" in done.stderr and f"kc-restore {older.name}\n" in done.stderr, done.stderr
    assert site.restore(older.name).returncode == 0 and site.is_restored()


@FOLDER
def test_newest_backup_without_its_definition_is_not_listed_and_fails_the_restore(site: Site) -> None:
    newest = make_backup(site)
    shutil.copytree(newest, site.folder / "web1_2020-01-01_020000")
    (site.folder / "web1_2020-01-02_020000").mkdir()
    (newest / "web1.yml").unlink()
    listed = json.loads(site.node.call("kc-restore", "--json").stdout)["backups"]
    assert [row["backup"] for row in listed] == ["web1_2020-01-01_020000"]
    assert f"{newest} lacks web1.yml" in site.restore("web1").stderr and site.is_untouched()


@FOLDER
def test_restore_refuses_to_read_a_backup_from_a_pipe(site: Site) -> None:
    done = site.restore("-")
    assert done.returncode == 2 and "cannot come from a pipe: save it as a file" in done.stderr
