"""kc-prove with a real QEMU, whose guest is a boot sector that says what a test wants."""

from __future__ import annotations

import os
import re
import shlex
import shutil
import signal
import struct
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kisscluster.backup.verify import boot_verdict
from kisscluster.hypervisor import qemu
from tests.cli.node import FakeNode, is_root, until, within
from tests.cli.stores import PASSWORD, new_repository

pytestmark = pytest.mark.skipif(not is_root(), reason="needs root")
# prints the text behind it on the first serial port, then halts
SAYS = bytes.fromhex("31c08ed8be167cfcbaf803ac84c07403eeebf8f4ebfd")
CONF = """\
# mail, as it was at 2026-12-21 02:00:00 +0000. To have it back: kc-restore(8)
node: elsewhere
memory: 32
cpus: 1
bridge: [br0, br7]
accel: tcg
hardware: 4
extra: "-global kvm-pit.lost_tick_policy=discard"
disks: [3M]
import: [/srv/backup/disk0.qcow2]
"""
# in a container of the laboratory they do what they do
SCOPE = '#!/bin/sh\nwhile [ "$1" != unshare ]; do shift; done\nexec "$@"\n'
DROP = """#!/bin/sh
while :; do case $1 in --pdeathsig) shift 2 ;; --) shift; break ;; -*) shift ;; *) break ;; esac; done
exec "$@"
"""
# whoever gives way to other tests may wait for minutes
AT_ONCE = '#!/bin/sh\nshift 2\nexec "$@"\n'
# the other node keeps its files below this one's
PEER = """#!/bin/sh
for line; do :; done
sed 's,/lib/screen,&/of-the-peer,g' | sh -c "$line"
"""


def sector(text: str) -> bytes:
    """A disk whose guest says that."""
    return (SAYS + text.encode() + b"\0").ljust(510, b"\0") + b"\x55\xaa" + bytes(1 << 20)


class Backup:
    """Of `mail`, whose disk says such a text."""

    def __init__(self, node: FakeNode) -> None:
        self.node, self.folder = node, node.base / "store/mail_2026-12-21_020000"
        self.folder.mkdir(parents=True)
        for name, script in (("systemd-run", SCOPE), ("setpriv", DROP), ("chrt", AT_ONCE)):
            (node.base / "bin" / name).write_text(script)
            (node.base / "bin" / name).chmod(0o755)
        (self.folder / "mail.yml").write_text(CONF)
        conf = node.etc / "kisscluster.conf"
        conf.write_text(f"backup = {self.folder.parent}\n{conf.read_text()}")
        (node.etc / "vm/mail.conf").write_text((node.etc / "vm/web1.conf").read_text())
        self.says("mail login: ")

    def says(self, text: str) -> None:
        raw = self.node.base / "disk.raw"
        raw.write_bytes(sector(text))
        image = self.folder / "disk0.qcow2"
        subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, image], check=True)

    def prove(self, *options: str) -> tuple[int, str, str]:
        scratch = self.node.base / "scratch"
        scratch.mkdir(exist_ok=True)
        of = "mail" if self.folder.is_dir() else str(self.folder)
        done = self.node.call("kc-prove", "--scratch", str(scratch), *options, of)
        assert not list(scratch.iterdir()) and not (self.node.run / "box").exists(), "nothing is left of it"
        return done.returncode, done.stdout, done.stderr

    def kept(self, kind: str) -> str:
        file = self.node.lib / "past" / kind / "mail"
        return file.read_text().partition(" ")[2].strip() if file.exists() else ""


@pytest.fixture
def backup(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> Backup:
    """Its guest may wait for a processor most of the time, beside other tests."""
    monkeypatch.setattr(boot_verdict, "is_starved", lambda *_: False)
    return Backup(node)


def size_of(png: Path) -> tuple[int, int]:
    data = png.read_bytes()
    assert data.startswith(b"\x89PNG\r\n\x1a\n") and data.endswith(b"IEND\xaeB`\x82")
    width, height = struct.unpack(">2I", data[16:24])
    return width, height


@pytest.mark.long(minutes=1)
def test_its_console_asks_for_a_login(backup: Backup) -> None:
    (backup.node.base / "bin/ssh").write_text(PEER)
    before = {path: path.read_bytes() for path in backup.folder.iterdir()}
    status, answer, talk = backup.prove()
    assert (status, talk) == (0, "") and answer.startswith("vm=mail booted=yes seconds="), (answer, talk)
    assert "from mail_2026-12-21_020000: its console asks for a login" in backup.kept("prove")
    width, height = size_of(backup.node.lib / "screen/mail.png")
    assert width >= 640 and height >= 400
    assert (backup.node.lib / "screen/mail.txt").read_text().endswith("mail login:")
    for file in ("mail.png", "mail.txt"):
        there = backup.node.lib / "screen/of-the-peer" / file
        assert there.read_bytes() == (backup.node.lib / "screen" / file).read_bytes(), "the other node has it, too"
    assert {path: path.read_bytes() for path in backup.folder.iterdir()} == before


def test_an_archive_boots_as_a_folder_does(backup: Backup) -> None:
    raw = backup.folder / "disk0.raw"
    (backup.node.base / "disk.raw").rename(raw)
    (backup.folder / "disk0.qcow2").unlink()
    archive = backup.folder.with_suffix(".tar.zst")
    subprocess.run(["tar", "-C", backup.folder.parent, "--zstd", "-cf", archive, backup.folder.name], check=True)
    shutil.rmtree(backup.folder)
    backup.folder = archive
    status, answer, talk = backup.prove()
    assert (status, talk) == (0, "") and "booted=yes" in answer
    assert not backup.kept("prove"), "it need not be the newest"
    kept = sorted(path.name for path in (backup.node.lib / "screen").iterdir())
    assert kept == ["mail.other.png", "mail.other.txt"], "what the night has shown stays"


@pytest.mark.long(minutes=1)
def test_it_does_not_come_up(backup: Backup) -> None:
    """And the disk of the other node is full: it keeps no half pictures."""
    (backup.node.base / "bin/ssh").write_text(PEER)
    (backup.node.base / "bin/base64").write_text("#!/bin/sh\nhead -c 100\nexit 1\n")
    (backup.node.base / "bin/base64").chmod(0o755)
    backup.says("Kernel panic")
    limit = within(8)
    status, answer, talk = backup.prove(*limit)
    assert status == 1 and answer.startswith("vm=mail booted=no")
    assert f"no login, no agent and no screen at rest within {float(limit[1]):g} s; its screen: " in talk
    assert backup.kept("prove.bad") and not backup.kept("prove")
    assert size_of(backup.node.lib / "screen/mail.bad.png") and not (backup.node.lib / "screen/mail.png").exists()
    assert not list((backup.node.lib / "screen/of-the-peer").iterdir())


@pytest.mark.parametrize(("facts", "meminfo", "why"), [
    ({"plan": "start:web2"}, 4096, "guests start or move"),
    ({}, 100, "it needs 544 MiB of memory, and 100 are free"),
])
def test_not_now(backup: Backup, facts: dict[str, str | None], meminfo: int, why: str) -> None:
    backup.node.facts(facts)
    file = backup.node.base / "meminfo"
    file.write_text(f"MemTotal: 8000000 kB\nMemAvailable: {meminfo * 1024} kB\n")
    done = backup.node.call("kc-prove", str(backup.folder), KC_MEMINFO=str(file))
    assert done.returncode == 75 and why in done.stderr
    assert not backup.kept("prove.bad")


def test_the_sandbox_has_room_for_the_page_tables_of_a_large_guest(backup: Backup) -> None:
    (backup.folder / "mail.yml").write_text(CONF.replace("memory: 32", "memory: 128G"))
    file = backup.node.base / "meminfo"
    file.write_text(f"MemTotal: {256 << 20} kB\nMemAvailable: {200 << 20} kB\n")
    done = backup.node.call("kc-prove", "-n", str(backup.folder), KC_MEMINFO=str(file))
    assert f"MemoryMax={128 * 1024 + 512 + 873}M" in done.stdout, done.stderr


@pytest.mark.long(minutes=1)
def test_one_that_used_to_boot_and_does_not_is_told(backup: Backup) -> None:
    backup.says("Kernel panic")
    assert backup.prove(*within(8))[0] == 1
    assert "unbootable" not in backup.node.call("kc-status").stdout, "nobody knows that it ever did"
    good = backup.node.lib / "past/prove/mail"
    good.parent.mkdir()
    good.write_text("1700000000 in 30 s from web1_2026-12-14_020000: its console asks for a login\n")
    status = backup.node.call("kc-status").stdout
    assert "screen/mail.bad.png on node1" in status and "[unbootable]\n    kc-backup mail && kc-prove mail\n" in status
    good.write_text("9000000000 in 30 s\n")
    assert "unbootable" in backup.node.call("kc-status").stdout, "that clock was wrong"
    good.write_text(f"{time.time():.0f} in 30 s\n")
    assert "unbootable" not in backup.node.call("kc-status").stdout


@pytest.mark.long(minutes=1)
def test_it_no_longer_says_what_it_said(backup: Backup) -> None:
    """One that asked for a login the last time is not told that its screen does not rest."""
    assert backup.prove()[0] == 0
    backup.says("Welcome")
    assert "no agent within 5 s; the last time it had one" in backup.prove("--timeout", "5")[2]


def test_one_that_lacks_a_disk(backup: Backup) -> None:
    """Nobody waits for it."""
    (backup.folder / "disk0.qcow2").unlink()
    status, answer, talk = backup.prove()
    assert (status, "seconds=0" in answer, "the backup lacks disk 0" in talk) == (1, True, True), (answer, talk)


def test_a_dry_run_shows_a_line_for_a_shell(backup: Backup) -> None:
    status, line, talk = backup.prove("-n")
    words = shlex.split(line)
    assert (status, talk, words[0], words[-3:-1]) == (0, "", "systemd-run", ["sh", "-c"]) and "disk0" in words[-1]


def test_one_that_was_cut_off(backup: Backup) -> None:
    """Its guest boots all the same."""
    image = backup.folder / "disk0.qcow2"
    raw = backup.node.base / "disk.raw"
    raw.write_bytes(raw.read_bytes() + b"more" * (1 << 18))
    subprocess.run(["qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, image], check=True)
    os.truncate(image, image.stat().st_size - 700_000)
    assert backup.prove()[0] == 1 and "disk0.qcow2: it is damaged or truncated" in backup.kept("prove.bad")


def test_one_that_is_unreadable_where_the_boot_does_not_read(backup: Backup) -> None:
    image = backup.folder / "disk0.qcow2"
    raw = backup.node.base / "disk.raw"
    raw.write_bytes(raw.read_bytes() + b"".join(b"%d " % number for number in range(100_000)))
    subprocess.run(["qemu-img", "convert", "-c", "-f", "raw", "-O", "qcow2", raw, image], check=True)
    with image.open("r+b") as stream:
        stream.seek(-100_000, os.SEEK_END)
        stream.write(b"\xff" * 50_000)
    assert backup.prove()[0] == 1 and "error while reading" in backup.kept("prove.bad")


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_a_failover_that_ends_it_says_nothing_of_the_guest(backup: Backup, number: int) -> None:
    """Also where no guest starts or moves: some stood still for a moment."""
    backup.says("Kernel boots")
    own = f"{backup.node.run}/box/vm/mail/qmp"
    with ThreadPoolExecutor() as pool:
        ended = pool.submit(backup.prove)
        until(lambda: Path(own).exists())
        told = subprocess.run(["pgrep", "-f", f"^qemu-system.*{own}"], capture_output=True, text=True, check=True)
        assert Path(f"/proc/{int(told.stdout)}/oom_score_adj").read_text() == "500\n", "guests have -500"
        os.kill(int(told.stdout), number)
        status, _, talk = ended.result()
    assert status == 75 and "mail: not proven: its QEMU ended" in talk and not backup.kept("prove.bad")


def test_the_box_has_nothing_of_the_guest_that_runs(backup: Backup) -> None:
    """Neither its user, who owns its disks, nor any option that the backup names."""
    own = backup.node.etc / "vm/mail.conf"
    own.write_text(own.read_text() + "extra = -device pvpanic\n")
    disk = r"""extra: "-blockdev '{\"driver\":\"file\",\"filename\":\"/\\u0064ev/drbd11\"}'" """
    for hardware in (1, 4):
        text = re.sub("(?m)^extra: .*", lambda _: disk, CONF).replace("hardware: 4", f"hardware: {hardware}")
        (backup.folder / "mail.yml").write_text(text)
        line = backup.prove("-n")[1]
        assert "drbd11" not in line and "-device pvpanic" in line
        assert re.findall(r"--reuid=(\S+)", line) == [str(qemu.FIRST_USER + qemu.USERS)]


def test_one_whose_image_names_another_file(backup: Backup) -> None:
    backed = ["qemu-img", "create", "-qf", "qcow2", "-F", "raw", "-b", f"{backup.node.base}/disk.raw"]
    subprocess.run([*backed, backup.folder / "disk0.qcow2"], check=True)
    assert backup.prove()[0] == 1 and "disk0.qcow2: it needs another file" in backup.kept("prove.bad")


def test_a_disk_that_was_left_out_is_empty(backup: Backup) -> None:
    (backup.folder / "mail.yml").write_text(CONF.replace("disks: [3M]", "disks: [3M, 2T]\nbackup_skip: [1]"))
    assert "disk1" in backup.prove("-n")[1] and backup.prove()[0] == 0


def test_a_backup_in_restic_boots(backup: Backup) -> None:
    node, repository = backup.node, backup.node.base / "restic"
    new_repository(repository)
    (node.etc / "backup.password").write_text(PASSWORD)
    conf = node.etc / "kisscluster.conf"
    conf.write_text(conf.read_text().replace(str(backup.folder.parent), f"restic:{repository}"))
    (node.base / "disk.raw").rename(backup.folder / "disk0.raw")
    restic = f"restic -q --no-cache -r {repository} -p {node.etc}/backup.password backup --host kisscluster"
    line = f"tar -c mail.yml disk0.raw | {restic} --tag {backup.folder.name},bytes=1 --stdin --stdin-filename mail.tar"
    subprocess.run(line, shell=True, cwd=backup.folder, check=True)
    assert backup.prove()[0] == 0 and f"from {backup.folder.name}." in backup.kept("prove")
