"""kc-prove boots a backup in a real QEMU. The guest is a boot sector that prints a text."""

import os
import shutil
import struct
import subprocess
import time
from pathlib import Path

import pytest

from tests.cli.bad_images import files, flip
from tests.cli.kc_prove.bootable_backup import Backup
from tests.cli.node import within
from tests.cli.stores import PASSWORD, Site, new_repository

# the peer keeps its files below this node's
PEER_SSH = """#!/bin/sh
for line; do :; done
sed 's,/lib/screen,&/of-the-peer,g' | sh -c "$line"
"""
KINDS = ["folder", "ssh", "restic"]


def size_of(png: Path) -> tuple[int, int]:
    data = png.read_bytes()
    assert data.startswith(b"\x89PNG\r\n\x1a\n") and data.endswith(b"IEND\xaeB`\x82")
    width, height = struct.unpack(">2I", data[16:24])
    return width, height


@pytest.mark.needs("namespaces")
def test_boot_test_passes_when_the_console_shows_a_login_prompt(backup: Backup) -> None:
    (backup.node.base / "bin/ssh").write_text(PEER_SSH)
    before = {path: path.read_bytes() for path in backup.folder.iterdir()}
    status, answer, err = backup.prove()
    assert (status, err) == (0, "") and answer.startswith("vm=mail booted=yes seconds="), (answer, err)
    assert "from mail_2026-12-21_020000: its console asks for a login" in backup.record("prove")
    width, height = size_of(backup.node.lib / "screen/mail.png")
    assert width >= 640 and height >= 400
    assert (backup.node.lib / "screen/mail.txt").read_text().endswith("mail login:")
    for file in ("mail.png", "mail.txt"):
        there = backup.node.lib / "screen/of-the-peer" / file
        assert there.read_bytes() == (backup.node.lib / "screen" / file).read_bytes(), "the peer has it too"
    assert {path: path.read_bytes() for path in backup.folder.iterdir()} == before


@pytest.mark.needs("namespaces")
def test_boot_test_passes_for_a_backup_in_a_tar_archive(backup: Backup) -> None:
    raw = backup.folder / "disk0.raw"
    (backup.node.base / "disk.raw").rename(raw)
    (backup.folder / "disk0.qcow2").unlink()
    archive = backup.folder.with_suffix(".tar.zst")
    subprocess.run(["tar", "-C", backup.folder.parent, "--zstd", "-cf", archive, backup.folder.name], check=True)
    shutil.rmtree(backup.folder)
    backup.folder = archive
    status, answer, err = backup.prove()
    assert (status, err) == (0, "") and "booted=yes" in answer
    assert not backup.record("prove"), "it need not be the newest"
    kept = sorted(path.name for path in (backup.node.lib / "screen").iterdir())
    assert kept == ["mail.other.png", "mail.other.txt"], "the pictures of the nightly test are kept"


@pytest.mark.needs("namespaces")
def test_boot_test_fails_and_keeps_a_screenshot_if_the_guest_does_not_come_up(backup: Backup) -> None:
    """The peer's disk is full too, and must keep no partial picture."""
    (backup.node.base / "bin/ssh").write_text(PEER_SSH)
    (backup.node.base / "bin/base64").write_text("#!/bin/sh\nhead -c 100\nexit 1\n")
    (backup.node.base / "bin/base64").chmod(0o755)
    backup.prints("Kernel panic")
    limit = within(8)
    status, answer, err = backup.prove(*limit)
    assert status == 1 and answer.startswith("vm=mail booted=no")
    assert f"no login, no agent and no screen at rest within {float(limit[1]):g} s; its screen: " in err
    assert backup.record("prove.bad") and not backup.record("prove")
    assert size_of(backup.node.lib / "screen/mail.bad.png") and not (backup.node.lib / "screen/mail.png").exists()
    assert not list((backup.node.lib / "screen/of-the-peer").iterdir())


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize(("facts", "meminfo", "why"), [
    ({"plan": "start:web2"}, 4096, "guests start or move"),
    ({}, 100, "it needs 544 MiB of memory, and 100 are free"),
])
def test_boot_test_is_put_off_while_guests_start_or_memory_is_short(
        backup: Backup, facts: dict[str, str | None], meminfo: int, why: str) -> None:
    backup.node.facts(facts)
    file = backup.node.base / "meminfo"
    file.write_text(f"MemTotal: 8000000 kB\nMemAvailable: {meminfo * 1024} kB\n")
    done = backup.node.call("kc-prove", str(backup.folder), KC_MEMINFO=str(file))
    assert done.returncode == 75 and why in done.stderr
    assert not backup.record("prove.bad")


@pytest.mark.needs("namespaces")
def test_failed_boot_test_is_an_alarm_only_if_an_earlier_backup_booted(backup: Backup) -> None:
    backup.prints("Kernel panic")
    assert backup.prove(*within(8))[0] == 1
    assert "unbootable" not in backup.node.call("kc-status").stdout, "no backup is known to have booted"
    good = backup.node.lib / "past/prove/mail"
    good.parent.mkdir()
    good.write_text("1700000000 in 30 s from web1_2026-12-14_020000: its console asks for a login\n")
    status = backup.node.call("kc-status").stdout
    assert "screen/mail.bad.png on node1" in status and "[unbootable]\n    kc-backup mail && kc-prove mail\n" in status
    good.write_text("9000000000 in 30 s\n")
    assert "unbootable" in backup.node.call("kc-status").stdout, "that clock was wrong"
    good.write_text(f"{time.time():.0f} in 30 s\n")
    assert "unbootable" not in backup.node.call("kc-status").stdout


@pytest.mark.needs("namespaces")
def test_boot_test_fails_without_a_login_prompt_if_the_previous_test_saw_one(backup: Backup) -> None:
    """The message names the missing prompt, and not the screen."""
    assert backup.prove()[0] == 0
    backup.prints("Welcome")
    assert "no agent within 5 s; the last time it had one" in backup.prove("--timeout", "5")[2]


@pytest.mark.needs("namespaces")
def test_boot_test_fails_at_once_if_the_backup_lacks_a_disk(backup: Backup) -> None:
    (backup.folder / "disk0.qcow2").unlink()
    status, answer, err = backup.prove()
    assert (status, "seconds=0" in answer, "the backup lacks disk 0" in err) == (1, True, True), (answer, err)


@pytest.mark.needs("namespaces")
def test_boot_test_fails_for_a_truncated_image(backup: Backup) -> None:
    """The guest itself would still boot."""
    image = backup.folder / "disk0.qcow2"
    raw = backup.node.base / "disk.raw"
    raw.write_bytes(raw.read_bytes() + b"more" * (1 << 18))
    subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, image], check=True)
    os.truncate(image, image.stat().st_size - 700_000)
    assert backup.prove()[0] == 1 and "disk0.qcow2: it is damaged or truncated" in backup.record("prove.bad")


@pytest.mark.needs("namespaces")
def test_boot_test_fails_for_damage_in_blocks_that_the_boot_does_not_read(backup: Backup) -> None:
    image = backup.folder / "disk0.qcow2"
    raw = backup.node.base / "disk.raw"
    raw.write_bytes(raw.read_bytes() + b"".join(b"%d " % number for number in range(100_000)))
    subprocess.run(["qemu-img", "convert", "-c", "-f", "raw", "-O", "qcow2", raw, image], check=True)
    with image.open("r+b") as stream:
        stream.seek(-100_000, os.SEEK_END)
        stream.write(b"\xff" * 50_000)
    assert backup.prove()[0] == 1 and "error while reading" in backup.record("prove.bad")


@pytest.mark.needs("namespaces")
def test_boot_test_refuses_an_image_with_a_backing_file(backup: Backup) -> None:
    backed = ["qemu-img", "create", "-qf", "qcow2", "-F", "raw", "-b", f"{backup.node.base}/disk.raw"]
    subprocess.run([*backed, backup.folder / "disk0.qcow2"], check=True)
    assert backup.prove()[0] == 1 and "disk0.qcow2: it needs another file" in backup.record("prove.bad")


@pytest.mark.needs("namespaces")
def test_boot_test_passes_for_a_backup_in_a_restic_repository(backup: Backup) -> None:
    node, repository = backup.node, backup.node.base / "restic"
    new_repository(repository)
    (node.etc / "backup.password").write_text(PASSWORD)
    conf = node.etc / "kisscluster.conf"
    conf.write_text(conf.read_text().replace(str(backup.folder.parent), f"restic:{repository}"))
    (node.base / "disk.raw").rename(backup.folder / "disk0.raw")
    restic = f"restic -q --no-cache -r {repository} -p {node.etc}/backup.password backup --host kisscluster"
    line = f"tar -c mail.yml disk0.raw | {restic} --tag {backup.folder.name},bytes=1 --stdin --stdin-filename mail.tar"
    subprocess.run(line, shell=True, cwd=backup.folder, check=True)
    assert backup.prove()[0] == 0 and f"from {backup.folder.name}." in backup.record("prove")


def damage_largest(site: Site) -> None:
    file = files(site.folder)[-1]
    flip(file, file.stat().st_size * 2 // 3)


@pytest.mark.parametrize(("kind", "memory"), [("folder", 8000), ("ssh", 100), ("restic", 8000)])
def test_unreadable_backup_is_an_alarm_until_a_backup_can_be_read(site: Site, memory: int) -> None:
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
def test_boot_test_fails_and_kc_status_reports_it_if_the_backup_store_was_deleted(site: Site) -> None:
    site.back_up()
    shutil.rmtree(site.folder)
    assert site.node.call("kc-prove", "web1").returncode == 69
    assert "web1: its newest backup cannot be read: " in site.node.call("kc-status").stdout
