"""Damage in a backup is noticed before a disk is overwritten, and raises an alarm."""

import json
import os
import random
import shutil
import struct
import subprocess
from pathlib import Path

import pytest

from tests.cli.stores import Site
from tests.lab.build import CHECKOUT

FOLDER = pytest.mark.parametrize("kind", ["folder"])
KINDS = ["folder", "ssh", "restic"]


def flip(file: Path, at: int, bit: int = 4) -> None:
    data = bytearray(file.read_bytes())
    data[at] ^= bit
    file.write_bytes(data)


def zero(file: Path, at: int) -> None:
    with file.open("r+b") as stream:
        os.pwrite(stream.fileno(), bytes(min(4096, file.stat().st_size - at)), at)


def number_at(image: Path, at: int) -> int:
    return int(struct.unpack_from(">Q", image.read_bytes(), at)[0])


def first_table(image: Path) -> int:
    return number_at(image, number_at(image, 40)) & 0xFFFFFFFFFFFE00


def files(folder: Path) -> list[Path]:
    """The order does not depend on names, which differ from run to run."""
    return sorted((path for path in folder.rglob("*") if path.is_file()), key=lambda path: path.stat().st_size)


def damage_largest(site: Site) -> None:
    file = files(site.folder)[-1]
    flip(file, file.stat().st_size * 2 // 3)


def made(site: Site) -> Path:
    site.back_up()
    site.stop()
    [folder] = site.folder.iterdir()
    return folder


def as_released(folder: Path) -> None:
    """Releases up to 0.3 wrote no checksums."""
    (folder / "SHA256SUMS").unlink(missing_ok=True)
    subprocess.run(["sed", "-i", "/SHA256SUMS/d", folder / "web1.yml"], check=True)


def restore_damaged(site: Site, rounds: int, harms: list[str], below: str = "") -> None:
    argument, chance, refused = site.back_up(), random.Random(51), 0
    site.stop()
    assert site.restore(argument).returncode == 0 and site.is_restored()
    for _ in range(rounds):
        site.spoil()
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
        story = f"{harm} at {at} of {file}: {done.stderr}"
        assert site.is_restored() if done.returncode == 0 else site.is_untouched(), story
        assert done.returncode in (0, 69, 78) and "*stdin*" not in done.stderr, story
        refused += done.returncode != 0
        file.write_bytes(before)
    assert refused >= rounds // 2


@pytest.mark.parametrize("rounds", [12, pytest.param(100, marks=pytest.mark.hours)])
@pytest.mark.parametrize("kind", ["folder", "ssh", "pipe"])
def test_each_restore_is_exact_or_refused(site: Site, rounds: int) -> None:
    restore_damaged(site, rounds, ["bit", "bit", "zeroes", "zeroes", "cut", "lost"])


@pytest.mark.parametrize("kind", ["restic"])
def test_each_restore_of_changed_data_from_restic_is_exact_or_refused(site: Site) -> None:
    restore_damaged(site, 8, ["bit", "zeroes"], "data")


@pytest.mark.hours  # restic tries for a minute to read a file that is short, lost or has another checksum
@pytest.mark.parametrize("kind", ["restic", "restic13"])
def test_each_restore_from_restic_is_exact_or_refused(site: Site) -> None:
    restore_damaged(site, 16, ["bit", "zeroes", "cut", "lost"])


@FOLDER
@pytest.mark.parametrize(("harm", "checksums"), [("table", True), ("bit", True), ("table", False)])
def test_damage_that_qemu_does_not_notice(site: Site, harm: str, checksums: bool) -> None:
    folder = made(site)
    image = folder / "disk0.qcow2"
    if not checksums:
        as_released(folder)
        done = site.restore("web1")
        assert site.is_restored() and "has no checksums" in done.stderr
        site.spoil()
    if harm == "table":
        zero(image, first_table(image))
    else:
        flip(image, (number_at(image, first_table(image) + 8 * 8) & (1 << 54) - 1) + 40)  # a cluster of noise
    done = site.restore("web1")
    assert done.returncode == 69 and "disk0.qcow2: it is damaged" in done.stderr and site.is_untouched(), done.stderr


@FOLDER
def test_sha256sum_reads_the_checksums_and_their_loss_is_noticed(site: Site) -> None:
    folder = made(site)
    checked = subprocess.run(["sha256sum", "--strict", "-c", "SHA256SUMS"], cwd=folder, capture_output=True, text=True)
    assert checked.stdout.splitlines() == ["web1.yml: OK", "disk0.qcow2: OK", "disk1.qcow2: OK"]
    (folder / "SHA256SUMS").unlink()
    assert "SHA256SUMS: it is damaged or missing" in site.restore("web1").stderr and site.is_untouched()


@FOLDER
def test_only_a_clone_accepts_an_edited_image(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """The recipe for a clone runs virt-sysprep in the backup's folder."""
    folder = made(site)
    subprocess.run(["qemu-io", "-c", "write -P 7 2M 64k", folder / "disk0.qcow2"], check=True, capture_output=True)
    (site.node.base / "bin/ssh").write_text("#!/bin/sh\n")
    monkeypatch.chdir(folder)
    done = site.restore("-n", ".", "--as", "mail")
    assert done.returncode == 0 and "disk0.qcow2 was changed after the backup" in done.stderr, done.stderr
    for arguments in (["."], [str(folder), "--as", "mail"]):
        assert "does not match its checksum" in site.restore("-n", *arguments).stderr


@pytest.mark.parametrize("kind", ["folder", "ssh"])
def test_a_refusal_names_an_older_backup(site: Site) -> None:
    newest = made(site)
    older = newest.with_name("web1_2020-01-01_020000" + "".join(newest.suffixes))
    subprocess.run(["cp", "-r", newest, older], check=True)
    file = newest / "disk0.qcow2" if newest.is_dir() else newest
    os.truncate(file, file.stat().st_size - 70_000)
    done = site.restore("web1")
    assert "it is damaged or truncated" in done.stderr and f"kc-restore {older.name}\n" in done.stderr, done.stderr
    assert site.restore(older.name).returncode == 0 and site.is_restored()


@FOLDER
def test_a_folder_without_a_definition_is_no_backup_and_hides_no_damage(site: Site) -> None:
    newest = made(site)
    shutil.copytree(newest, site.folder / "web1_2020-01-01_020000")
    (site.folder / "web1_2020-01-02_020000").mkdir()
    (newest / "web1.yml").unlink()
    listed = json.loads(site.node.call("kc-restore", "--json").stdout)["backups"]
    assert [row["backup"] for row in listed] == ["web1_2020-01-01_020000"]
    assert f"{newest} lacks web1.yml" in site.restore("web1").stderr and site.is_untouched()


@FOLDER
def test_a_backup_cannot_come_from_a_pipe(site: Site) -> None:
    done = site.restore("-")
    assert done.returncode == 2 and "cannot come from a pipe: save it as a file" in done.stderr


@pytest.mark.parametrize("memory", [100, 8000])
@pytest.mark.parametrize("kind", KINDS)
def test_an_unreadable_backup_is_an_alarm_until_one_is_read(site: Site, memory: int) -> None:
    """No backup of this guest has ever booted. With 100 MiB free, none ever will."""
    node, meminfo = site.node, site.node.base / "meminfo"

    def prove(free: int) -> int:
        meminfo.write_text(f"MemTotal: 8000000 kB\nMemAvailable: {free * 1024} kB\n")
        return node.call("kc-prove", "--scratch", str(node.base), "web1", KC_MEMINFO=str(meminfo)).returncode

    assert prove(memory) == 69 and "[unbootable]" not in node.call("kc-status").stdout, "it has no backup yet"
    site.back_up()
    file = files(site.folder)[-1]
    whole = file.read_bytes()
    damage_largest(site)
    assert prove(memory) in (1, 69), "69 if the definition is hit"
    assert "web1: its newest backup cannot be read: " in node.call("kc-status").stdout
    file.write_bytes(whole)
    node.facts({"../lib/past/prove.read/web1": "1700000000 damaged"})
    assert prove(100) == 75 and "[unbootable]" not in node.call("kc-status").stdout


@pytest.mark.parametrize("kind", KINDS)
def test_a_backup_that_is_gone_is_an_alarm(site: Site) -> None:
    site.back_up()
    shutil.rmtree(site.folder)
    assert site.node.call("kc-prove", "web1").returncode == 69
    assert "web1: its newest backup cannot be read: " in site.node.call("kc-status").stdout


@pytest.mark.hours
@pytest.mark.parametrize(("kind", "commit"), [
    ("folder", "f08fbe7"), ("pipe", "f08fbe7"), *((kind, commit) for kind in ("folder", "ssh", "pipe")
                                                  for commit in ("8ce1793", "08077b03"))])
def test_the_strict_check_accepts_what_a_release_has_written(site: Site, commit: str) -> None:
    tree = site.node.base / "release"
    tree.mkdir()
    subprocess.run(f"git -c safe.directory='*' archive {commit} bin lib | tar -x -C {tree}", shell=True, cwd=CHECKOUT,
                   check=True)
    site.configure("hardware = 1", "vm/web1.conf")
    if commit == "f08fbe7":
        site.node.configure()  # it has no key `backup`
        site.configure("accel = tcg", "vm/web1.conf")
    where = {"folder": [str(site.folder)], "ssh": [], "pipe": ["-"]}[site.kind]
    with site.node.beating():
        done = subprocess.run([tree / "bin/kc-backup", *site.node.argv("kc-backup", "web1", *where)[1:]],
                              env=site.node.environment(), stdout=subprocess.PIPE, check=True)
    if site.kind == "pipe":
        (site.folder / "web1.tar").write_bytes(done.stdout)
    site.stop()
    [backup] = site.folder.iterdir()
    restored = site.restore(str(backup))
    assert restored.returncode == 0 and site.is_restored(), restored.stderr
