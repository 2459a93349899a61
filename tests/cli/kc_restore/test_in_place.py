"""kc-restore overwrites the disks of an existing guest. The disks are files here."""

import os
import pty
import re
import subprocess
import threading
import time
from pathlib import Path

import pytest

from kisscluster.backup.store import reader
from kisscluster.backup.store.disk_image import Progress
from kisscluster.base import clock
from kisscluster.base.state import State
from kisscluster.toolkit import peer_lock
from tests.cli.drbd_states import DISCONNECTED
from tests.cli.kc_restore.sample_backup import SIZES, is_restored
from tests.cli.node import ISOLATED, FakeNode, is_waited_for, until


def test_restore_asks_first_then_overwrites_the_disks_and_starts_the_guest(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    before = node.snapshot()
    asked = node.call("kc-restore", str(backup))
    assert asked.returncode == 107 and node.snapshot() == before and disks[0].read_bytes()[:4] == b"old "
    assert "web1 will be as it was at 2026-12-21 02:00:00 +0000" in asked.stderr
    assert "disk 0, 4M: will be overwritten; its image has 3M, and the rest will be empty" in asked.stderr
    assert "disk 1, 2M: will be overwritten\n" in asked.stderr
    assert "firmware variables: will be overwritten" in asked.stderr
    node.called()
    with node.qemu():
        done = node.call("kc-restore", "--yes", str(backup))
    assert (done.returncode, done.stdout) == (0, "vm=web1 running=node1\n"), done.stderr
    assert is_restored(disks)
    calls = [line for line in node.called() if "web1" in line and "show" not in line and "journalctl" not in line]
    assert calls[:4] == ["systemctl stop kc-vm@web1.service", "systemctl stop kc-promote@web1.service",
                         "drbdadm primary web1", "drbdadm secondary web1"]
    assert calls[-1] == "systemctl start kc-vm@web1.service"


@pytest.mark.parametrize(("spoil", "why"), [
    ("rm disk1.qcow2", "incomplete backup: disk 1"),
    ("truncate -s 300k disk1.qcow2", "disk1.qcow2: it is damaged or truncated"),
    ("truncate -s -1000 disk1.qcow2", "disk1.qcow2: it is damaged or truncated: copy it again"),
    ("rm web1.yml", "expected a backup"),
    ("qemu-img resize -q -f qcow2 disk1.qcow2 3M", "disk1.qcow2: it has 3 MiB: expected at most 2"),
    ("qemu-img resize -q -f qcow2 disk1.qcow2 3M; sed -i s/2M]/3M]/ web1.yml", "disk 1 has 2M, but its image has 3M"),
])
def test_incomplete_or_oversized_backup_is_refused_before_the_guest_is_stopped(
        node: FakeNode, disks: dict[int, Path], backup: Path, spoil: str, why: str) -> None:
    subprocess.run(spoil, shell=True, cwd=backup, check=True)
    (node.run / "lock").mkdir(exist_ok=True)
    (node.run / "lock/web1:restore").touch()  # left by an earlier restore
    before = node.snapshot()
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode in (69, 78) and why in done.stderr, done.stderr
    assert node.snapshot() == before and disks[1].read_bytes()[:4] == b"old "
    assert not [line for line in node.called() if "drbdadm" in line or "stop" in line]


def test_backup_deleted_while_it_is_checked_leaves_the_guest_untouched(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    """The peer's nightly job may delete it."""
    subprocess.run("rm firmware.fd; sed -i /^nvram/d web1.yml", shell=True, cwd=backup, check=True)
    qemu_img = node.base / "bin/qemu-img"
    qemu_img.write_text(f"""#!/bin/sh
PATH={os.environ["PATH"]} qemu-img "$@" || exit
case $* in *convert*size=2097152) rm -r {backup} ;; esac
""")
    qemu_img.chmod(0o755)
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 69 and "No such file" in done.stderr, done.stderr
    assert disks[0].read_bytes()[:4] == b"old " and not (node.run / "local/unfinished/web1").exists()


def test_restore_asks_before_it_overwrites_the_disks_of_an_interrupted_rollback(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    """The rollback could still be finished."""
    node.facts({"local/unfinished/web1": "yes 3 node1 kc-rollback --yes web1"})
    asked = node.call("kc-restore", str(backup))
    assert asked.returncode == 107 and "add --yes to confirm" in asked.stderr and disks[0].read_bytes()[:4] == b"old "


def test_restore_times_out_after_a_day_without_progress_but_not_while_it_makes_progress(
        node: FakeNode, disks: dict[int, Path], backup: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write = reader.Folder.write

    def slowly(source: reader.Folder, found: reader.Found, devices: dict[int, str], progress: Progress) -> None:
        for day in range(3):
            with monkeypatch.context() as patch:
                patch.setattr(clock, "monotonic", lambda day=day: time.monotonic() + day * 90000)
                progress(day * step)
        write(source, found, devices, progress)

    monkeypatch.setattr(reader.Folder, "write", slowly)
    node.facts({"local/stopped/web1": "yes 1"})
    step = 0
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 124 and "writing: no progress for 86400 s" in done.stderr
    step = 1
    assert node.call("kc-restore", "--yes", str(backup)).returncode == 0 and is_restored(disks)


def test_restore_leaves_a_disk_unchanged_that_the_backups_definition_does_not_list(
        node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    """The definition lists its disks one per line, and has only one of the two."""
    own = backup / "web1.yml"
    own.write_text(own.read_text().replace("disks: [3M, 2M]", "disks:\n  - 3M"))
    node.facts({"local/stopped/web1": "yes 1"})
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 0 and "disk 0, 4M: will be overwritten" in done.stderr
    assert disks[0].read_bytes()[:4] != b"old "
    assert "disk 1, 2M: unchanged" in done.stderr and disks[1].read_bytes()[:4] == b"old "


@pytest.mark.parametrize("identity", ["", "identity: first\n"])
def test_backup_of_a_renamed_guest_is_restored_under_the_new_name(
        node: FakeNode, disks: dict[int, Path], backup: Path, identity: str) -> None:
    """No second guest is created under the old name."""
    with (backup / "web1.yml").open("a") as stream:
        stream.write(identity)
    volumes = node.volumes("shop", SIZES, 31)
    old = node.etc / "vm/web1.conf"
    (node.etc / "vm/shop.conf").write_text(f"{old.read_text()}identity = {'first' if identity else 'web1'}\n")
    old.unlink()
    if identity:  # the backup alone does not decide whose disks are overwritten
        claimed = node.call("kc-restore", "--yes", str(backup))
        assert claimed.returncode == 107 and f"kc-restore {backup} --as shop\n" in claimed.stderr
        assert "shop will be as it was at" in node.call("kc-restore", str(backup), "--as", "shop").stderr
        (node.etc / "definitions/vm").mkdir(parents=True)
        (node.etc / "definitions/vm/shop.yml").write_text("was: web1\n")
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {backup.parent}\n{conf.read_text()}")
    for typed in (str(backup), "shop"):
        assert "shop will be as it was at 2026-12-21 02:00:00 +0000" in node.call("kc-restore", typed).stderr
    assert re.search(rf"^  shop +{backup.name} ", node.call("kc-restore").stdout, re.M)
    node.facts({"local/stopped/shop": "yes 1"})
    done = node.call("kc-restore", "--yes", str(backup))
    assert (done.returncode, done.stdout) == (0, "vm=shop running=no\n") and is_restored(volumes), done.stderr
    assert disks[0].read_bytes()[:4] == b"old " and "host name and IP address" not in done.stderr
    taken = "first" if identity else "web1"
    done = node.call("kc-restore", str(backup), "--as", taken)
    assert done.returncode == 2 and f"--as {taken}: shop had that name" in done.stderr, "kc-configure would refuse it"
    done = node.call("kc-restore", str(backup), "--as", "SHOP")
    assert done.returncode == 2 and "--as SHOP: shop differs from it only in case" in done.stderr, "and this name too"
    assert len(list(node.etc.glob("definitions/vm/*"))) == bool(identity)


@pytest.mark.parametrize(("name", "owner"), [("kc-drill", "KISScluster"), ("proxy", "DRBD")])
def test_restore_under_a_reserved_name_leaves_nothing_behind(
        node: FakeNode, disks: dict[int, Path], backup: Path, name: str, owner: str) -> None:
    done = node.call("kc-restore", str(backup), "--as", name)
    assert done.returncode == 2 and f"{name}: that name is reserved by {owner}: choose" in done.stderr, done.stderr
    assert not list(node.etc.glob("definitions/vm/*")) and not list(node.run.glob("local/unfinished/*"))


def test_only_one_of_two_simultaneous_restores_runs(
        node: FakeNode, disks: dict[int, Path], backup: Path, peer: Path) -> None:
    """The other reports at once on which node the restore runs."""
    node.facts({"local/stopped/web1": "yes 1"})
    there, here = (folder / "lock/web1:restore" for folder in (peer, node.run))
    for lock in (there, here):
        lock.parent.mkdir(exist_ok=True)
    args = ["flock", str(here), "bash", "-c", "echo; read line", "/kc-restore on node2"]  # as node2 does by ssh
    with subprocess.Popen(args, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout and holder.stdout.readline()
        done = node.call("kc-restore", "--yes", str(backup))
        assert done.returncode == 75 and "held by `kc-restore on node2`, try again" in done.stderr, done.stderr
        assert holder.stdin
        holder.stdin.close()
    conf = node.etc / "kisscluster.conf"
    first = conf.read_text()
    for late in (False, True):  # both begin at the same moment; node1 is the pair's first node, or its second
        if late:
            nodes = first.partition("[nodes]\n")
            node1, node2 = nodes[2].split("  [[node2]]\n")
            conf.write_text(f"{nodes[0]}[nodes]\n  [[node2]]\n{node2}{node1}")
        with subprocess.Popen(["flock", "--no-fork", there, "sleep", "300"]) as holder:
            until(lambda: State(str(peer)).locked("lock/web1:restore"))

            def give_up() -> None:
                until(lambda: is_waited_for(there))
                holder.kill()

            if not late:
                threading.Thread(target=give_up).start()
            done = node.call("kc-restore", "--yes", str(backup))
            holder.kill()
        assert done.returncode == (75 if late else 0), done.stderr
        assert ("web1 is being restored on node2" in done.stderr) == late, done.stderr


def test_restore_succeeds_if_ssh_to_the_peer_connects_and_hangs(
        node: FakeNode, disks: dict[int, Path], backup: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """That happens when the peer's system disk hangs."""
    monkeypatch.setattr(peer_lock, "PEER_TIMEOUT", 0.5)
    (node.base / "bin/ssh").write_text(f"#!/bin/sh\necho $$ >> {node.base}/hangs\nexec sleep 1000\n")
    node.facts({"local/stopped/web1": "yes 1"})
    done = node.call("kc-restore", "--yes", str(backup))
    assert done.returncode == 0 and is_restored(disks), done.stderr
    [pid] = (node.base / "hangs").read_text().split()
    assert not Path(f"/proc/{pid}").exists()


@pytest.mark.parametrize("point", ["primary", "secondary"])
def test_killed_restore_can_be_repeated(node: FakeNode, disks: dict[int, Path], backup: Path, point: str) -> None:
    """If it was killed before the first write, the guest starts again. After the last write, it stays down."""
    there, held = node.base / "there", node.base / "held"
    held.touch()
    node.answer("drbdadm", point, f"touch {there}; while test -e {held}; do sleep 0.05; done")
    with node.started("kc-restore", "--yes", str(backup)) as process:
        until(there.exists)
        process.kill()
        process.wait()
    held.unlink()
    assert is_restored(disks) == (point == "secondary")
    assert node.call("kc-quorum").returncode == 0
    assert ("start:web1" in node.call("kc-failover").stdout) == (point == "primary")
    assert point == "primary" or node.call("kc-vm-start", "web1").returncode == 107
    node.facts({"local/stopped/web1": "yes 1"})
    assert node.call("kc-restore", "--yes", str(backup)).returncode == 0 and is_restored(disks)
    node.facts({"local/stopped/web1": "no 2"})
    assert "start:web1" in node.call("kc-failover").stdout


@pytest.mark.parametrize(("reply", "status"), [("yes", 0), ("no", 1)])
def test_restore_on_a_terminal_warns_of_a_missing_vm_generation_id_and_overwrites_only_after_yes(
        node: FakeNode, disks: dict[int, Path], backup: Path, reply: str, status: int) -> None:
    node.facts({"local/stopped/web1": "yes 1"})
    assert "Windows" not in node.call("kc-restore", str(backup)).stderr
    with (node.etc / "vm/web1.conf").open("a") as conf:
        conf.write("clock = localtime\n")
    (backup / "web1.yml").write_text((backup / "web1.yml").read_text().replace("clock: utc", "clock: localtime"))
    pid, terminal = pty.fork()
    if not pid:
        os.execve(node.argv("kc-restore")[0], node.argv("kc-restore", str(backup)), node.environment())
    with node.beating():
        shown = b""
        while b"Type yes to continue: " not in shown:
            shown += os.read(terminal, 1000)
        assert b"warning: web1 has no VM generation ID" in shown
        os.write(terminal, f"{reply}\n".encode())
        try:
            while more := os.read(terminal, 1000):
                shown += more
        except OSError:
            pass  # it has ended
        assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == status, shown
    assert is_restored(disks) == (reply == "yes")


def test_dry_run_of_a_repeated_restore_succeeds(node: FakeNode, disks: dict[int, Path], backup: Path) -> None:
    node.facts({"local/unfinished/web1": f"yes 2 node1 kc-restore {backup}"})
    done = node.call("kc-restore", "-n", str(backup))
    assert done.returncode == 0 and done.stdout.endswith("kc-vm-start web1\n"), done.stderr


def test_dry_restore_is_refused_like_the_real_one_if_the_peer_may_use_the_disk(
        node: FakeNode, disks: dict[int, Path], backup: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kisscluster.backup.overwrite_disks.ROLE_TIMEOUT", 0.01)
    node.links(ISOLATED)
    node.facts({"drbd/web1": DISCONNECTED})
    proc = node.base / "proc"  # node.drbd() knows only one volume
    proc.write_text(proc.read_text().replace("Connected ro:Secondary/Secondary", "WFConnection ro:Secondary/Unknown"))
    for option in ("-n", "--yes"):
        done = node.call("kc-restore", option, str(backup))
        assert done.returncode == 107 and "nothing was changed: the disks are not connected" in done.stderr


@pytest.mark.parametrize(("file", "options"), [("snapshot/web1", []), ("peer/local/snapshot/web1", ["-n"])])
def test_restore_names_the_snapshot_before_it_asks(
        node: FakeNode, disks: dict[int, Path], backup: Path, file: str, options: list[str]) -> None:
    node.facts({file: "0"})
    assert "web1: the restore ends its snapshot" in node.call("kc-restore", *options, str(backup)).stderr
