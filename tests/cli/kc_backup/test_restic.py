"""kc-backup into a repository of the real restic. `make worlds` repeats the tests with Debian 13's restic."""

import json
import os
import re
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import pytest

from kisscluster.backup.store import restic, restic_store, untrusted
from tests.cli.node import until
from tests.cli.qemu_guest import start_backup
from tests.cli.stores import PASSWORD, Site

pytestmark = pytest.mark.parametrize("kind", ["restic", pytest.param("restic13", marks=pytest.mark.hours)])
OLD = "web1_2020-01-01_020000"


def repository_size(site: Site) -> int:
    return sum(path.stat().st_size for path in site.folder.rglob("*") if path.is_file())


def serve(site: Site, command: str) -> None:
    """Make every ssh to the host nas run that command, as a forced command does."""
    script = f'#!/bin/sh\ncase " $* " in *" nas "*) {command} ;; esac\nexit 255\n'
    (site.node.base / "bin/ssh").write_text(script)


@contextmanager
def other_restic(site: Site, *arguments: str) -> Iterator[subprocess.Popen[bytes]]:
    """Another restic holds its lock. It cannot finish, because nobody feeds or drains its pipes."""
    source, sink = os.pipe()
    os.set_blocking(sink, False)
    with suppress(BlockingIOError):
        while True:
            os.write(sink, bytes(4096))
    os.set_blocking(sink, True)
    variables = site.node.environment() | {"RESTIC_PASSWORD": PASSWORD}
    command = ["restic", "--no-cache", "-r", str(site.folder), *arguments]
    with subprocess.Popen(command, env=variables, stdin=subprocess.PIPE, stdout=sink) as process:
        try:
            until(lambda: list(site.folder.glob("locks/" + "?" * 64)))
            yield process
        finally:
            process.kill()
            os.close(source)
            os.close(sink)


def exclusive_command(site: Site) -> tuple[str, ...]:
    site.add(OLD)
    return "forget", "--keep-last", "9"


def test_second_restic_backup_stores_only_changes_and_both_can_be_restored(site: Site) -> None:
    done = site.node.call("kc-backup", "web1")
    [first] = site.listed()
    assert f"backup={site.store}/{first} " in done.stdout, done.stderr
    size, before = repository_size(site), site.guest.disks[1].read_bytes()
    site.guest.io(1, "write -P 9 900k 4k")
    until(lambda: time.strftime("%H%M%S") not in first)
    site.back_up()
    assert repository_size(site) < 1.8 * size and not list(site.folder.glob("locks/*"))
    assert not any(b"49998 49999" in path.read_bytes() for path in site.folder.rglob("*") if path.is_file())
    site.stop()
    assert site.restore("web1").returncode == 0 and site.is_restored()
    for name in (first, first.partition(".")[0], f"{site.store}/{first}"):
        site.reset_devices()
        done = site.restore(name)
        assert done.returncode == 0 and site.devices[1].read_bytes() == before, done.stderr
    assert done.stderr.count("warning") == 1 and "not frozen" in done.stderr  # the guest has no agent


def test_old_restic_backups_are_deleted_and_their_space_freed_unless_tagged_keep(site: Site) -> None:
    site.configure("backups = 1")
    site.add(OLD, os.urandom(4 << 20))
    site.add("web1_2020-01-02_020000")
    site.restic("tag", "--add", "keep", "--tag", "web1_2020-01-02_020000")
    site.restic("backup", "--stdin", given=b"somebody else's")
    site.back_up()
    assert [name[:15] for name in site.listed()[:-1]] == ["web1_2020-01-02"]
    size = repository_size(site)
    assert site.node.call("kc-backup", "--prune", "web1").returncode == 0
    assert repository_size(site) < size - (3 << 20) and len(json.loads(site.restic("snapshots", "--json"))) == 3
    assert (site.node.lib / "past/prune.wanted/web1").exists() and (site.node.lib / "past/prune/web2").exists()


@pytest.mark.hours
def test_backup_and_pruning_succeed_and_delete_nothing_in_an_append_only_restic_repository(site: Site) -> None:
    serve(site, f"exec rclone serve restic --stdio --append-only {site.folder}")
    site.configure("backup = restic:ssh:nas")
    site.configure("backups = 1")
    site.add(OLD)
    done = site.node.call("kc-backup", "--nightly", "web1")
    assert done.returncode == 0 and "remove" not in done.stderr and "deleted" not in done.stderr, done.stderr
    for day in (2, 3):
        site.add(f"web1_2020-01-0{day}_020000")
    done = site.node.call("kc-backup", "--prune", "--nightly", "web1")
    assert (done.returncode, done.stderr) == (0, ""), "a surplus that grows is usual there"
    before = sorted(site.folder.rglob("*"))
    done = site.node.call("kc-backup", "--prune", "web1")
    assert done.returncode == 0 and "deleted" not in done.stderr and sorted(site.folder.rglob("*")) == before
    assert len(site.listed()) == 4 and not list(site.folder.glob("locks/*"))


@pytest.mark.hours
def test_append_only_repository_with_a_week_of_backups_of_release_0_4_causes_no_warning(site: Site) -> None:
    serve(site, f"exec rclone serve restic --stdio --append-only {site.folder}")
    site.configure("backup = restic:ssh:nas")
    site.configure("backups = 1")
    for day in range(1, 6):
        site.add(f"web1_2020-01-0{day}_020000")
    for _ in range(2):
        assert "not deleted" not in site.node.call("kc-backup", "--nightly", "web1").stderr
    assert "[backup]" not in site.node.call("kc-status").stdout and len(site.listed()) == 7


def test_old_backups_are_deleted_later_if_another_backup_locks_the_restic_repository(site: Site) -> None:
    site.configure("backups = 1")
    site.add(OLD)
    with other_restic(site, "backup", "--stdin"):
        site.back_up()
        assert len(site.listed()) == 2 and site.node.call("kc-backup", "--prune", "web1").returncode == 75
    assert site.node.call("kc-backup", "--prune", "web1").returncode == 0, "the lock of a dead restic is removed"
    assert len(site.listed()) == 1


def test_exclusive_restic_lock_delays_a_backup_but_not_a_restore(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.back_up()
    with other_restic(site, *exclusive_command(site)) as holder:
        site.reset_devices()
        assert site.restore("-n", "web1").returncode == 0
        monkeypatch.setattr(restic_store, "LOCK_TIMEOUT", 0)
        done = site.node.call("kc-backup", "web1")
        assert done.returncode == 75 and "already locked" in done.stderr and "unlock --remove-all" in done.stderr
        with site.node.beating(), start_backup(site.node) as backup:
            assert backup.stderr and "web1: waiting: " in backup.stderr.readline()
            holder.kill()
            holder.wait()
            assert backup.wait(120) == 0


@pytest.mark.clock(None)  # restic dates its lock
def test_backup_does_not_remove_a_recent_restic_lock_whose_pid_now_belongs_to_another_program(
        site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """restic unlock would send that program a SIGHUP."""
    with other_restic(site, *exclusive_command(site)):
        monkeypatch.setattr(restic_store, "LOCK_TIMEOUT", 0)
        monkeypatch.setattr(restic, "_program", lambda pid: "qemu")
        done = site.node.call("kc-backup", "web1")
        assert done.returncode == 75
        own = restic.Restic(str(site.folder), "", str(site.node.etc))
        assert not own._may_unlock()
        monkeypatch.setattr(restic, "STALE_AFTER", -1)
        assert own._may_unlock()


def test_backup_is_retried_if_restic_fails_because_the_restic_repository_is_locked(site: Site) -> None:
    real, wrapper = site.node.base / "real", site.node.base / "bin/restic"
    wrapper.rename(real) if wrapper.exists() else real.symlink_to("/usr/bin/restic")
    once = f"mkdir {site.node.base}/once 2> /dev/null"
    refuse = "echo unable to create lock in backend: repository is already locked >&2; exit 1"
    wrapper.write_text(f'#!/bin/sh\nif test $1 = backup && {once}; then {refuse}; fi\nexec {real} "$@"\n')
    wrapper.chmod(0o755)
    site.back_up()
    assert len(site.listed()) == 1 and (site.node.base / "once").exists()


def test_restic_saves_no_backup_if_kc_backup_dies_during_the_upload(
        site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", site.node.environment()["PATH"])
    monkeypatch.setenv("KC_ROOT", str(site.node.base))
    upload = restic_store.Upload(restic_store.ResticStore(site.store, str(site.node.etc)), "web1")
    upload.begin(1 << 20)
    upload.put("web1.yml", os.urandom(1 << 20))
    upload.socket.close()  # as the kernel does when kc-backup is killed
    assert upload.process and upload.process.wait(60).status
    upload.undo()
    assert not site.listed()


def restic_of(pid: int) -> list[int]:
    found = subprocess.run(["pgrep", "-P", str(pid), "-f", "restic backup"], capture_output=True, text=True)
    return [int(pid_text) for pid_text in found.stdout.split()]


@pytest.mark.parametrize("moments", [2, pytest.param(20, marks=pytest.mark.rare)])
@pytest.mark.hours
def test_killing_kc_backup_or_restic_leaves_no_truncated_backup(site: Site, moments: int) -> None:
    """The kills are spread over the time for which restic runs. At each moment, both processes are tried."""
    def begin() -> tuple[subprocess.Popen[str], int]:
        backup = start_backup(site.node, "--speed", "2")
        until(lambda: restic_of(backup.pid))
        return backup, restic_of(backup.pid)[0]

    with site.node.beating():
        backup, _ = begin()
        begun = time.monotonic()
        backup.communicate()
        span, cut = time.monotonic() - begun, 0
        for moment in range(2 * moments):
            backup, program = begin()
            time.sleep(span * (moment // 2 + 0.5) / moments)
            with suppress(ProcessLookupError):
                os.kill(program if moment % 2 else backup.pid, signal.SIGKILL)
            backup.communicate()
            cut += backup.returncode != 0
            until(lambda: not site.node.call("kc-backup", "--thaw", "web1").returncode and not is_backup_locked(site))
    names = site.listed()
    assert cut >= moments
    assert not site.guest.ask("query-jobs") and site.guest.running()
    site.stop()
    for name in names:
        site.reset_devices()
        assert site.restore(name).returncode == 0 and site.is_restored(), name


def is_backup_locked(site: Site) -> bool:
    return subprocess.run(["flock", "-n", site.node.run / "lock/web1:backup", "true"]).returncode != 0


@pytest.mark.parametrize(("fault", "status", "why"), [
    ("echo other > etc/backup.password", 78, "wrong password.*expected the repository's password in .*backup.password"),
    ("rm etc/backup.password", 78, "backup.password: missing or empty: expected the password"),
    ("echo AWS KEY secret > etc/restic.env", 78, "restic.env: line 1, not shown: expected NAME=VALUE"),
    ("rm -r store", 69, "check the path.* is new, create it: restic -r .*/store -p .*backup.password init"),
])
def test_backup_and_doctor_report_a_bad_restic_password_env_file_or_repository_with_the_fix(
        site: Site, fault: str, status: int, why: str) -> None:
    assert "store for backups" not in site.node.call("kc-doctor").stdout
    subprocess.run(fault, shell=True, cwd=site.node.base, check=True)
    done = site.node.call("kc-backup", "web1")
    assert done.returncode == status and re.search(why, done.stderr), done.stderr
    assert re.search(f"node1: it cannot use the store for backups: .*{why}", site.node.call("kc-doctor").stdout)
    assert site.node.call("kc-restore").returncode == 69 and not (site.node.lib / "past").exists()


def test_backup_gives_up_on_a_hanging_restic_server(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(untrusted, "STALL_TIMEOUT", 1)
    monkeypatch.setattr(restic, "STOP_TIMEOUT", 0.2)
    serve(site, f"echo $$ > {site.node.base}/pid; exec sleep 1000")
    site.configure("backup = restic:sftp:nas:/srv")
    done = site.node.call("kc-backup", "web1")
    assert done.returncode == 69 and "restic:sftp:nas:/srv: no answer for 1 s" in done.stderr, done.stderr


@pytest.mark.needs("namespaces")
def test_full_restic_repository_fails_the_backup_but_still_allows_a_restore(
        site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(untrusted, "STALL_TIMEOUT", 5)
    monkeypatch.setattr(restic, "STOP_TIMEOUT", 1)
    site.back_up()
    copy = site.folder.rename(site.node.base / "copy")
    site.folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=8M", "none", site.folder], check=True)
    try:
        subprocess.run(f"cp -r {copy}/* . && ! cat /dev/zero > rest", shell=True, cwd=site.folder, check=True)
        done = site.node.call("kc-backup", "web1")
        assert done.returncode == 69 and "no space left on device" in done.stderr, done.stderr
        monkeypatch.undo()
        site.stop()
        assert site.restore("web1").returncode == 0 and site.is_restored()
    finally:
        subprocess.run(["umount", "--lazy", site.folder], check=True)


def test_doctor_names_a_line_of_restic_env_that_releases_read_differently(site: Site) -> None:
    (site.node.etc / "restic.env").write_text("A='one'\nB=~/hidden\n")
    report = site.node.call("kc-doctor").stdout
    assert re.findall(r"line (\d) of \S+restic.env has a value", report) == ["2"] and "hidden" not in report


def test_password_in_a_restic_url_is_not_on_restics_command_line_and_is_masked_in_errors(site: Site) -> None:
    program, log = site.node.base / "bin/restic", site.node.base / "seen"
    program.unlink(missing_ok=True)
    program.write_text(f'#!/bin/sh\necho "$* $KEY" >> {log}\necho "Fatal: no $RESTIC_REPOSITORY" >&2\nexit 1\n')
    program.chmod(0o755)
    (site.node.etc / "restic.env").write_text("# S3\r\nexport KEY = 'a b'\r\nOPTIONS=\"--limit-upload 5000\"\r\n")
    site.configure("backup = restic:rest:https://pair:hidden@nas.example/")
    done = site.node.call("kc-backup", "-v", "web1")
    assert "no rest:https://pair:***@nas.example/" in done.stderr and "hidden" not in done.stderr
    assert "--limit-upload 5000 --no-lock snapshots --json --host kisscluster a b\n" in log.read_text()
    assert "hidden" not in log.read_text()


def test_backup_deletes_an_empty_restic_snapshot(
        site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    site.add(OLD)
    [snapshot] = json.loads(site.restic("snapshots", "--json"))
    monkeypatch.setattr(restic_store, "EMPTY", snapshot["tree"])  # restic 0.14 saves none
    site.back_up()
    assert not (site.folder / "snapshots" / snapshot["id"]).exists() and len(site.listed()) == 1


def test_backup_into_a_locked_restic_repository_gives_up_before_it_freezes_the_guest(
        site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(restic_store, "LOCK_TIMEOUT", 0)
    with other_restic(site, *exclusive_command(site)):
        done = site.node.call("kc-backup", "web1")
    assert done.returncode == 75 and "not frozen" not in done.stderr
