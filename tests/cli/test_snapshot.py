"""kc-snapshot with a real QEMU whose guest is this test: it writes through the guest's devices."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import signal
import subprocess
import threading
import time
from argparse import Namespace
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from kisscluster.backup.snapshot.kc_rollback import write_back
from kisscluster.base.cli import Call
from kisscluster.base.exits import Failure
from kisscluster.cluster.for_tools import snapshot_control
from kisscluster.hypervisor.block_filters import detach_snapshot
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.node import FakeNode, is_root, looks_again, put, until
from tests.cli.qemu_guest import MIB, Guest, start, under_way
from tests.cli.test_backup import pattern

pytestmark = pytest.mark.skipif(not is_root(), reason="needs root")
PROC = "cs:Connected ro:Primary/Secondary ds:UpToDate/UpToDate C r-----\n    ns:0 nr:0 dw:{} dr:0 lo:0 oos:0"
# systemd's part: a unit that is ready once it answers
START = """
case $3$2 in *kc-snapshot@web1*)
    rm -f {run}/snapshot/.web1
    setsid {command} --direct web1 < /dev/null > {base}/keeper.log 2>&1 &
    echo $! > {base}/keeper
    until test -S {run}/snapshot/.web1; do kill -0 $! || exit 1; sleep 0.05; done
esac"""
STOP = """
case $2 in kc-vm@web1*)
    rm -f {run}/local/running/web1
    sed -i s,Primary/,Secondary/, {base}/proc.web1 {base}/proc
esac
test $2 = kc-snapshot@web1.service && pid=$(cat {base}/keeper) &&
    while grep -q {run} /proc/$pid/cmdline; do kill $pid; sleep 0.05; done 2> /dev/null"""


class Pair(Guest):
    """Its disks are DRBD's, by the kernel's word."""

    def __init__(self, node: FakeNode) -> None:
        super().__init__(node)
        for number, disk in enumerate(self.disks):
            link = node.base / f"by-res/web1/{number}"
            link.unlink(missing_ok=True)
            disk.rename(disk.with_name(f"drbd{number + 100}"))
            link.symlink_to(f"../../drbd{number + 100}")
        self.disks = [disk.with_name(f"drbd{number + 100}") for number, disk in enumerate(self.disks)]
        self.written(0)
        command = shlex.join(node.unit("kc-snapshot"))
        places = {"base": node.base, "run": node.run, "command": command}
        node.answer("systemctl", "start", START.format(**places))
        node.answer("systemctl", "stop", STOP.format(**places))

    def begin_anew(self, end: int = signal.SIGKILL, disks: int = 2) -> bool:
        """By its unit, as kc-vm-start has it; does it save what it overwrites?"""
        self.process.send_signal(end)
        self.process.wait()
        try:
            snapshot_control.ask(f"{self.node.run}/snapshot/.web1", f"{snapshot_control.ATTACH} {disks}")
            self.begin(f"{self.where}/saved")
            return True
        except Failure:
            self.begin()
            return False

    def back(self, folder: Path | None = None) -> None:
        """All that kc-rollback does with its disks."""
        self.process.kill()
        self.process.wait()
        snapshot_control.ask(f"{self.node.run}/snapshot/.web1", snapshot_control.SEAL)
        options = Namespace(run_dir=str(self.node.run), config="", dry_run=False, verbose=False, timeout=60.0)
        devices = {number: str(disk) for number, disk in enumerate(self.disks)}
        write_back(Call("kc-rollback", options), "web1", f"{folder or self.node.lib}/web1.snapshot", devices)

    def written(self, size: int) -> None:
        """By whomever."""
        put(self.node.base / "proc.web1", "\n".join(f"{100 + number}: {PROC.format(size)}" for number in (0, 1)))
        self.node._kernel()


@pytest.fixture
def guest(node: FakeNode) -> Iterator[Pair]:
    guest = Pair(node)
    yield guest
    guest.process.kill()
    guest.process.wait()
    with suppress(FileNotFoundError, ProcessLookupError):  # its number may be somebody else's by now
        pid = int((node.base / "keeper").read_text())
        if str(node.run).encode() in Path(f"/proc/{pid}/cmdline").read_bytes():
            os.kill(pid, signal.SIGTERM)


def snapshot(node: FakeNode, *more: str) -> None:
    done = node.call("kc-snapshot", "web1", *more)
    assert done.returncode == 0 and "snapshot=yes" in done.stdout, done.stderr


def unread(path: Path) -> bool:
    """Has anything come by this socket that nobody has read yet?"""
    shown = subprocess.run(["ss", "-xnH"], capture_output=True, text=True, check=True).stdout
    return any(int(row[2]) for row in map(str.split, shown.splitlines()) if str(path) in row and row[1] == "ESTAB")


def fill(path: Path) -> None:
    """Take all free space of its file system."""
    with suppress(OSError), open(path, "wb", buffering=0) as stream:
        while True:
            stream.write(bytes(4096))


def void(node: FakeNode) -> str:
    """Why, once it is."""
    until(lambda: " void " in (node.lib / "snapshot/web1").read_text())
    return (node.lib / "snapshot/web1").read_text()


def test_what_came_first_is_kept_however_often_the_guest_begins_anew(node: FakeNode, guest: Pair) -> None:
    guest.io(0, "write -P 1 1M 4M")
    guest.io(1, "write -P 1 8388608 512")  # the last, which is no whole piece
    before = [disk.read_bytes() for disk in guest.disks]
    snapshot(node)
    guest.io(0, "write -P 2 1M 1M")
    guest.io(1, "write -P 2 8388608 512")
    for number, end in enumerate((signal.SIGKILL, signal.SIGTERM, signal.SIGKILL)):
        guest.written(1000 + number)  # by itself, until it ends
        assert guest.begin_anew(end)
        guest.io(0, f"write -P {3 + number} 1M {2 + number}M")
    guest.back()
    assert [disk.read_bytes() for disk in guest.disks] == before


def test_no_room(node: FakeNode, guest: Pair, tmp_path: Path) -> None:
    """The guest writes on, a part of the file system stays free for others, and all of it once that is known."""
    small, data = tmp_path / "small", tmp_path / "data"
    small.mkdir()
    data.write_bytes(os.urandom(48 * MIB))
    guest.io(0, f"write -s {data} 1M 48M")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=20M", "none", small], check=True)
    try:
        snapshot(node, "--scratch", str(small))
        guest.io(0, "write -P 5 1M 16M")
        until(lambda: int((node.run / "snapshot/web1").read_text()) >= 16 * MIB)
        guest.io(0, "write -P 5 17M 16M")
        assert "No space left" in void(node) and guest.running()
        until(lambda: shutil.disk_usage(small).used == 0)
        with open(guest.disks[0], "rb") as stream:
            stream.seek(MIB)
            assert stream.read(32 * MIB) == bytes([5]) * (32 * MIB)
        assert not guest.begin_anew() and guest.running()
    finally:
        subprocess.run(["umount", "--lazy", small], check=True)


@pytest.fixture
def small(tmp_path: Path) -> Iterator[Path]:
    """A file system of 20 MiB."""
    folder = tmp_path / "small"
    folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=20M", "none", folder], check=True)
    yield folder
    subprocess.run(["umount", "--lazy", folder], check=True)


def test_the_way_back_is_there_once_there_is_room_for_it(node: FakeNode, guest: Pair, small: Path) -> None:
    """Others have filled the file system; the guest has ended by then."""
    before = [disk.read_bytes() for disk in guest.disks]
    snapshot(node, "--scratch", str(small))
    guest.io(0, "write -P 5 1M 4M")
    fill(small / "others")
    for _ in range(2):
        with pytest.raises(Failure, match=f"{small}: No space left on device$"):
            guest.back()
    assert [path.name for path in small.iterdir()] == ["others"]
    (small / "others").unlink()
    guest.back(small)
    assert [disk.read_bytes() for disk in guest.disks] == before


def test_a_keeper_that_stands_still_and_dies(node: FakeNode, guest: Pair) -> None:
    """Its watchdog ends it; the write that waited succeeds, and the next guest starts without."""
    snapshot(node)
    pid = int((node.base / "keeper").read_text())
    os.kill(pid, signal.SIGSTOP)
    writer = threading.Thread(target=guest.io, args=(0, "write -P 7 1M 1M"))
    writer.start()
    until(lambda: unread(guest.where / "saved"))
    assert writer.is_alive()
    os.kill(pid, signal.SIGKILL)
    writer.join(20)
    assert not writer.is_alive() and guest.running()
    assert guest.disks[0].read_bytes()[MIB : 2 * MIB] == bytes([7]) * MIB
    assert not guest.begin_anew() and guest.running()
    snapshot(node)


def test_written_by_others(node: FakeNode, guest: Pair) -> None:
    """While the guest was off, such as by the other node."""
    snapshot(node)
    guest.process.kill()
    guest.process.wait()
    looks_again(int((node.base / "keeper").read_text()))
    guest.written(8)
    assert "written while the guest was not running" in void(node)


@pytest.mark.parametrize(("disks", "more", "why"), [(3, 0, "it had 2 disks, and now 3"), (2, 512, "changed size")])
def test_other_disks_than_before(node: FakeNode, guest: Pair, disks: int, more: int, why: str) -> None:
    """A QEMU with the filter would not start, or end with a write to the new part."""
    snapshot(node)
    os.truncate(guest.disks[0], guest.disks[0].stat().st_size + more)
    assert not guest.begin_anew(disks=disks) and guest.running()
    assert why in void(node)


def test_its_unit_starts_it_with_the_filter_where_that_is_good(node: FakeNode, guest: Pair) -> None:
    snapshot(node)
    guest.process.kill()
    guest.process.wait()
    setpriv = node.base / "bin/setpriv"
    setpriv.write_text(f"#!/bin/sh\necho \"$@\" > {node.base}/qemu\n")
    setpriv.chmod(0o755)
    for good in (True, False):  # the second finds that no QEMU has come after the first
        done = node.call("kc-vm-start", "--direct", "web1")
        assert done.returncode == 0, done.stderr
        assert ("drive=kc-kept0" in (node.base / "qemu").read_text()) == good
        assert ("starts without its snapshot: a QEMU did not start with it" in done.stderr) != good


def test_a_filter_that_somebody_takes_away(node: FakeNode, guest: Pair) -> None:
    snapshot(node)
    detach_snapshot(lambda: Qmp(f"{guest.where}/qmp", 30))
    assert "stopped saving" in void(node) and guest.untouched()


def test_beside_a_backup(node: FakeNode, guest: Pair, tmp_path: Path) -> None:
    for number in (1, 2):
        guest.io(0, f"write -P {number} {number}M 1M")
    before = [disk.read_bytes() for disk in guest.disks]
    snapshot(node)
    guest.io(0, "write -P 3 1M 1M")
    to = tmp_path / "to"
    to.mkdir()
    with start(node, str(to), "--speed", "8") as process:
        until(lambda: under_way(guest))
        guest.io(0, "write -P 4 1M 2M")
        assert node.call("kc-snapshot", "web1", "--delete").returncode == 75
        assert process.wait(60) == 0
    [made] = to.iterdir()
    assert pattern(made / "disk0.qcow2", MIB, MIB) == {3} and pattern(made / "disk0.qcow2", 2 * MIB, MIB) == {2}
    guest.io(0, "write -P 5 1M 4M")
    guest.back()
    assert [disk.read_bytes() for disk in guest.disks] == before


def test_one_of_a_guest_that_runs_on_the_other_node_is_deleted_there(node: FakeNode, guest: Pair) -> None:
    node.facts({"peer/local/running/web2": ""})
    done = node.call("kc-snapshot", "--delete", "web2")
    assert (done.returncode, done.stdout) == (1, "") and "ssh -t node2 kc-snapshot " in done.stderr


# On node2 the marks are in another folder
NODE2 = """#!/bin/sh
for line; do :; done
echo "$line" | sed 's,{lib},{there},; s,kc-snapshot.*,echo & >> {there}/log; rm {there}/snapshot/web1,' | sh
"""


def test_one_that_the_other_node_has_is_deleted_too(node: FakeNode, guest: Pair) -> None:
    """It is void since the guest has come here, or the guest is off."""
    there = node.base / "there"
    left = there / "snapshot/web1"
    assert "could not check node2 for a void snapshot" in node.call("kc-snapshot", "--delete", "web1").stderr
    (node.base / "bin/ssh").write_text(NODE2.format(lib=node.lib, there=there))
    for running in ("", None):
        node.facts({"local/running/web1": running})
        put(left, f"{int(time.time())} void the guest was elsewhere")
        done = node.call("kc-snapshot", "--delete", "web1")
        assert (done.returncode, done.stdout, done.stderr) == (0, "vm=web1 snapshot=no\n", "") and not left.exists()
    assert (there / "log").read_text() == "kc-snapshot --delete web1\n" * 2
    put(node.lib / "snapshot/web1", f"{int(time.time())} void its guest has moved")
    put(left, f"{int(time.time())} kept {there}")
    assert node.call("kc-snapshot", "--delete", "web1").returncode == 0 and left.exists(), "that one may be good"


def test_a_place_that_no_fact_can_hold(node: FakeNode, tmp_path: Path) -> None:
    """It would be another one by the time that the keeper begins."""
    for name in ("G\u00e4ste", "x" * 240):
        (tmp_path / name).mkdir()
        done = node.call("kc-snapshot", "web1", "--scratch", str(tmp_path / name))
        assert done.returncode == 2 and "ASCII path" in done.stderr, done


def test_one_at_a_time(node: FakeNode, guest: Pair) -> None:
    assert node.call("kc-snapshot", "web2").returncode == 1
    assert node.call("kc-snapshot", "web1", "--scratch", str(node.base / "none")).returncode == 2
    snapshot(node)
    second = node.call("kc-snapshot", "web1")
    assert second.returncode == 1 and "kc-snapshot --delete web1" in second.stderr
    node.facts({"local/stopped/web1": "yes 1"})
    assert "stopped by the administrator, snapshot of " in node.call("kc-status").stdout
    node.facts({"local/stopped/web1": None})
    assert node.call("kc-snapshot", "web1", "--delete").returncode == 0
    assert guest.untouched() and not (node.lib / "snapshot/web1").exists()
    snapshot(node)


@pytest.mark.parametrize(("failback", "move"), [("migrate", "outgoing/web1"), ("restart", "stop kc-vm@web1")])
def test_a_guest_goes_home_only_after_its_snapshot(node: FakeNode, guest: Pair, failback: str, move: str) -> None:
    """A standby moves it anyway."""
    conf, file = node.etc / "kisscluster.conf", node.etc / "vm/web1.conf"
    conf.write_text(f"failback = {failback}\nfailback_after = 0\n{conf.read_text()}")
    file.write_text(file.read_text().replace("node1", "node2"))
    node.facts({"drbd/web1": "Connected Primary/Secondary UpToDate/UpToDate r",
                "peer/drbd/web1": "Connected Secondary/Primary UpToDate/UpToDate r"})

    def planned() -> str:
        return node.call("kc-failover", "-n").stdout

    assert move in planned()
    snapshot(node)
    assert move not in planned()
    assert "away from home: stays until its snapshot ends" in node.call("kc-status").stdout
    assert "the migration ends its snapshot" in node.call("kc-migrate", "-n", "web1").stderr
    node.facts({"local/standby": "yes 1"})
    assert "outgoing/web1" in planned()
    node.facts({"local/standby": "no 2"})
    assert node.call("kc-snapshot", "web1", "--delete").returncode == 0
    assert move in planned()


def test_the_home_node_leaves_a_guest_to_the_node_with_its_snapshot(node: FakeNode) -> None:
    """As after kc-vm-stop and kc-vm-start, or after a crash."""
    assert "start kc-vm@web1" in node.call("kc-failover", "-n").stdout
    node.facts({"peer/local/snapshot/web1": ""})
    assert "start kc-vm@web1" not in node.call("kc-failover", "-n").stdout
    node.facts({"peer/local/running/web1": ""})
    assert "away from home: stays until its snapshot ends" in node.call("kc-status").stdout


def test_killed_half_way(node: FakeNode, guest: Pair) -> None:
    """By whom the guest's agent is asked, say; nothing of it stays."""
    node.answer("systemctl", "start", "sleep 60")
    with subprocess.Popen(node.argv("kc-snapshot", "web1"), env=node.environment()) as process:
        until(lambda: (node.lib / "snapshot/web1").exists())
        process.kill()
    until(lambda: not (node.lib / "snapshot/web1").exists())
    assert guest.untouched()


@pytest.fixture
def heard(node: FakeNode) -> None:
    """node2 keeps in mind what it hears."""
    beat = node.beat

    def echo() -> None:
        beat()
        for mark in (node.run / "local/unfinished").glob("*"):
            node.facts({f"peer/local/unfinished/{mark.name}": mark.read_text().strip()})

    node.beat = echo  # type: ignore[method-assign, assignment]


def test_there_and_back(node: FakeNode, guest: Pair, heard: None) -> None:
    before = [disk.read_bytes() for disk in guest.disks]
    assert node.call("kc-rollback", "web1", "--yes").returncode == 1
    snapshot(node)
    guest.io(0, "write -P 2 1M 4M")
    guest.io(1, "write -P 2 1M 1M")
    told = json.loads(node.call("kc-status", "--json").stdout)["vms"][0]["snapshot"]
    assert told["void"] == "" and told["mib"] <= 5
    asked = node.call("kc-rollback", "web1")
    assert asked.returncode == 107 and "will be lost: add --yes" in asked.stderr and guest.running()
    assert "Windows" not in asked.stderr
    done = node.call("kc-rollback", "web1", "--yes")
    assert done.returncode == 0 and "mib=5" in done.stdout, done.stderr
    assert [disk.read_bytes() for disk in guest.disks] == before
    assert not (node.lib / "web1.snapshot").exists() and not (node.lib / "snapshot/web1").exists()
    assert "kc-vm@web1" in node.call("kc-failover", "-n").stdout


def test_a_rollback_without_room_leaves_the_guest_running(node: FakeNode, guest: Pair, heard: None,
                                                          small: Path) -> None:
    before = [disk.read_bytes() for disk in guest.disks]
    snapshot(node, "--scratch", str(small))
    guest.io(0, "write -P 5 1M 4M")
    fill(small / "others")
    done = node.call("kc-rollback", "web1", "--yes")
    assert guest.process.poll() is None and guest.running() and not (node.lib / "words").exists()
    assert done.returncode == 69 and f"{small}: No space left on device: expected 2 MiB free" in done.stderr
    os.truncate(small / "others", (small / "others").stat().st_size - 2 * MIB)
    # others take the rest while the guest ends
    node.answer("drbdadm", "primary", f"cat /dev/zero > {small}/more 2> /dev/null")
    done = node.call("kc-rollback", "web1", "--yes")
    assert done.returncode == 0, done.stderr
    assert [disk.read_bytes() for disk in guest.disks] == before


@pytest.mark.parametrize(("state", "starts"), [("kept", True), ("sealed", False)])
def test_a_power_loss_in_a_rollback(node: FakeNode, state: str, starts: bool) -> None:
    """Nothing is written to the disks before the snapshot is sealed."""
    put(node.lib / "words/unfinished/web1", "yes 2 node1 kc-rollback --yes web1")
    put(node.lib / "snapshot/web1", f"{int(time.time())} {state} {node.lib}")
    assert node.call("kc-quorum").returncode == 0
    assert ("start kc-vm@web1" in node.call("kc-failover", "-n").stdout) == starts


def test_a_void_snapshot_does_not_release_a_half_restored_guest(node: FakeNode) -> None:
    put(node.lib / "words/unfinished/web1", "yes 2 node1 kc-restore /srv/kc-rollback/web1")
    put(node.lib / "snapshot/web1", f"{int(time.time())} kept {node.lib}")
    assert node.call("kc-quorum").returncode == 0
    assert "kc-vm@web1" not in node.call("kc-failover", "-n").stdout


def test_a_void_one_changes_nothing(node: FakeNode, guest: Pair, heard: None) -> None:
    snapshot(node)
    guest.io(0, "write -P 2 1M 4M")
    os.kill(int((node.base / "keeper").read_text()), signal.SIGKILL)
    until(lambda: "is void" in node.call("kc-status").stdout)
    done = node.call("kc-rollback", "web1", "--yes")
    assert done.returncode == 1 and "is void" in done.stderr and guest.running()
    assert node.call("kc-snapshot", "web1", "--delete").returncode == 0
    assert "snapshot" not in node.call("kc-status").stdout and guest.untouched()


@pytest.mark.parametrize("number", [signal.SIGKILL, signal.SIGINT])
def test_the_way_back_is_killed(node: FakeNode, guest: Pair, heard: None, number: int) -> None:
    """Half-way: nobody starts the guest, and it is typed again."""
    before = [disk.read_bytes() for disk in guest.disks]
    snapshot(node)
    guest.io(0, "write -P 2 1M 60M")
    line, environment = node.argv("kc-rollback", "web1", "--yes"), node.environment()
    with node.beating(), subprocess.Popen(line, env=environment, stderr=subprocess.PIPE, text=True) as process:
        until(lambda: (node.lib / "web1.snapshot").exists())
        process.send_signal(number)
        said = process.communicate(timeout=60)[1]
    assert number == signal.SIGKILL or process.returncode == 1 and "web1 stays down" in said, said
    assert "kc-vm@web1" not in node.call("kc-failover", "-n").stdout
    assert "kc-rollback --yes web1" in node.call("kc-status").stdout
    assert node.call("kc-snapshot", "web1", "--delete").returncode == 107
    done = node.call("kc-rollback", "web1")
    assert done.returncode == 0, done.stderr
    assert [disk.read_bytes() for disk in guest.disks] == before
    assert "kc-vm@web1" in node.call("kc-failover", "-n").stdout
