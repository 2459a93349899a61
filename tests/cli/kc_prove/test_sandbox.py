"""The QEMU in which kc-prove boots a backup: its limits, its user and its disks."""

import os
import re
import shlex
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from kisscluster.hypervisor import qemu
from tests.cli.kc_prove.bootable_backup import Backup
from tests.cli.node import until
from tests.cli.printing_guest import DEFINITION


@pytest.mark.needs("namespaces")
def test_memory_limit_of_a_boot_test_includes_the_page_tables_of_a_large_guest(backup: Backup) -> None:
    (backup.folder / "mail.yml").write_text(DEFINITION.replace("memory: 32", "memory: 128G"))
    file = backup.node.base / "meminfo"
    file.write_text(f"MemTotal: {256 << 20} kB\nMemAvailable: {200 << 20} kB\n")
    done = backup.node.call("kc-prove", "-n", str(backup.folder), KC_MEMINFO=str(file))
    assert f"MemoryMax={128 * 1024 + 512 + 873}M" in done.stdout, done.stderr


@pytest.mark.needs("namespaces")
def test_boot_test_runs_qemu_as_another_user_and_without_extra_options_from_the_backup(backup: Backup) -> None:
    """That user owns the disks of the running guest."""
    own = backup.node.etc / "vm/mail.conf"
    own.write_text(own.read_text() + "extra = -device pvpanic\n")
    disk = r"""extra: "-blockdev '{\"driver\":\"file\",\"filename\":\"/\\u0064ev/drbd11\"}'" """
    for hardware in (1, 4):
        text = re.sub("(?m)^extra: .*", lambda _: disk, DEFINITION).replace("hardware: 4", f"hardware: {hardware}")
        (backup.folder / "mail.yml").write_text(text)
        line = backup.prove("-n")[1]
        assert "drbd11" not in line and "-device pvpanic" in line
        assert re.findall(r"--reuid=(\S+)", line) == [str(qemu.FIRST_USER + qemu.USERS)]


@pytest.mark.needs("namespaces")
def test_dry_run_of_a_boot_test_prints_one_shell_command(backup: Backup) -> None:
    status, line, err = backup.prove("-n")
    args = shlex.split(line)
    assert (status, err, args[0], args[-3:-1]) == (0, "", "systemd-run", ["sh", "-c"]) and "disk0" in args[-1]


@pytest.mark.needs("namespaces")
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_killed_boot_test_is_not_recorded_as_a_failed_boot(backup: Backup, number: int) -> None:
    """A failover kills it, even if that starts no guest."""
    backup.prints("Kernel boots")
    own = f"{backup.node.run}/box/vm/mail/qmp"
    with ThreadPoolExecutor() as pool:
        ended = pool.submit(backup.prove)
        search = ["pgrep", "-f", f"^qemu-system.*{own}"]
        until(lambda: not subprocess.run(search, capture_output=True, check=False).returncode)
        found = subprocess.run(search, capture_output=True, text=True, check=True)
        inside = Path(f"/proc/{int(found.stdout)}/root{own}")
        until(inside.exists)
        assert os.statvfs(inside).f_files == 64, "it could fill the folder of the state files"
        assert Path(f"/proc/{int(found.stdout)}/oom_score_adj").read_text() == "500\n", "guests have -500"
        os.kill(int(found.stdout), number)
        status, _, err = ended.result()
    assert status == 75 and "mail: not proven: its QEMU ended" in err and not backup.record("prove.bad")


@pytest.mark.needs("namespaces")
def test_boot_test_gives_the_guest_an_empty_disk_for_one_that_the_backup_skipped(backup: Backup) -> None:
    (backup.folder / "mail.yml").write_text(DEFINITION.replace("disks: [3M]", "disks: [3M, 2T]\nbackup_skip: [1]"))
    assert "disk1" in backup.prove("-n")[1] and backup.prove()[0] == 0


@pytest.mark.needs("namespaces")
def test_boot_test_leaves_the_place_of_a_removed_disk_empty(backup: Backup) -> None:
    (backup.folder / "mail.yml").write_text(DEFINITION.replace("disks: [3M]", "disks: [3M, absent, 3M]"))
    (backup.folder / "disk2.qcow2").write_bytes((backup.folder / "disk0.qcow2").read_bytes())
    command = backup.prove("-n")[1]
    assert "disk2" in command and "disk1" not in command and backup.prove()[0] == 0


@pytest.mark.needs("namespaces")
def test_other_users_cannot_enter_the_folders_of_a_boot_test(backup: Backup) -> None:
    base = backup.node.base
    (base / "bin/chrt").write_text(f"#!/bin/sh\nstat -c %a {backup.node.run}/box {base}/scratch/* > {base}/modes\n")
    backup.prove()
    assert (base / "modes").read_text().split() == ["710", "710"]
