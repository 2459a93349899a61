"""kc-backup with a real QEMU whose guest is this test: it writes through the guest's devices."""

import hashlib
import os
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from kisscluster.backup.store.disk_image import Image
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.signals import Signalled
from kisscluster.base.state import State
from kisscluster.hypervisor import block_filters
from kisscluster.hypervisor.qmp import Qmp
from tests.cli.node import HEALTHY, FakeNode, is_root, may_be_realtime, until
from tests.cli.qemu_guest import MIB, SIZES, Guest, start, under_way

yaml: Any = pytest.importorskip("yaml")  # what Ansible reads definitions with
pytestmark = pytest.mark.skipif(not is_root(), reason="needs root")


@pytest.fixture
def to(tmp_path: Path) -> Path:
    """Where backups go: a folder whose name people would think of."""
    folder = tmp_path / "Backups, täglich"
    folder.mkdir()
    return folder


@pytest.fixture
def guest(node: FakeNode) -> Iterator[Guest]:
    node.links(HEALTHY)
    guest = Guest(node)
    yield guest
    guest.process.kill()
    guest.process.wait()


def pattern(image: Path, offset: int, size: int) -> set[int]:
    raw = image.with_suffix(".content")
    subprocess.run(["qemu-img", "convert", "-O", "raw", image, raw], check=True)
    with open(raw, "rb") as stream:
        stream.seek(offset)
        return set(stream.read(size))


def children(pid: int) -> list[int]:
    return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]


@pytest.mark.long(minutes=1)
def test_the_disks_as_they_were_while_the_guest_writes_on(node: FakeNode, guest: Guest, to: Path) -> None:
    for number in (0, 1):
        guest.io(number, "write -P 1 1M 4M")
    with start(node, str(to), "--speed", "8") as process:
        until(lambda: under_way(guest))
        for number in (0, 1):
            guest.io(number, "write -P 2 1M 4M")
        out, err = process.communicate(timeout=120)
    assert process.returncode == 0, err
    assert "as after a power loss" in err and "at_rest=no" in out
    [made] = to.iterdir()
    assert str(made) in out and made.name.startswith("web1_20")
    for number in (0, 1):
        assert pattern(made / f"disk{number}.qcow2", MIB, 4 * MIB) == {1}
    assert guest.untouched()
    found = yaml.safe_load((made / "web1.yml").read_text())
    assert found["import"] == [f"{made}/disk0.qcow2", f"{made}/disk1.qcow2"] and found["disks"] == ["64M", "9M"]
    assert found["mac"] == ["52:54:00:12:34:56"] and found["memory"] == 64 and found["node"] == "node1"


def test_through_a_pipe(node: FakeNode, guest: Guest, tmp_path: Path) -> None:
    guest.io(0, "write -P 1 1M 4M")
    guest.io(1, "write -P 3 6M 1M")
    (node.etc / "definitions/vm").mkdir(parents=True)
    # as kc-configure takes them, too
    (node.etc / "definitions/defaults.yml").write_bytes("pool: vg1\r\nstop_timeout: 300\r\n".encode("utf-16"))
    (node.etc / "definitions/vm/web1.yml").write_text("node: node1\nstop_timeout: 120\npool: vg2")
    before = [hashlib.sha256(disk.read_bytes()).digest() for disk in guest.disks]
    with open(tmp_path / "archive", "wb") as archive, start(node, "-", out=archive) as process:
        assert process.wait(120) == 0
    subprocess.run(["tar", "-xf", tmp_path / "archive", "-C", tmp_path], check=True)
    [made] = tmp_path.glob("web1_*")
    assert [hashlib.sha256((made / f"disk{n}.raw").read_bytes()).digest() for n in (0, 1)] == before
    found = yaml.safe_load((made / "web1.yml").read_text())
    assert found["import"] == ["disk0.raw", "disk1.raw"]
    assert (found["pool"], found["stop_timeout"]) == ("vg2", 120)  # whatever a new pair's defaults say
    assert (made / "_defaults.yml").read_text() == "pool: vg1\nstop_timeout: 300\n"
    assert guest.untouched()


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_killed_half_way(node: FakeNode, guest: Guest, to: Path, number: int) -> None:
    guest.io(0, "write -P 1 1M 60M")
    with start(node, str(to), "--speed", "1") as process:
        until(lambda: under_way(guest))
        process.send_signal(number)
        process.wait(30)
    assert process.returncode == (1 if number == signal.SIGTERM else -number)
    until(lambda: not list(to.iterdir()) and guest.untouched())


@pytest.mark.parametrize(("why", "told"), [
    ("local/outgoing/web1", "it is migrating to node2"), ("local/stopping/web1", "it is shutting down"),
    ("dies", "its QEMU has ended"),
])
def test_a_guest_that_goes(node: FakeNode, guest: Guest, to: Path, why: str, told: str) -> None:
    guest.io(0, "write -P 1 1M 60M")
    with start(node, str(to), "--speed", "1") as process:
        until(lambda: under_way(guest))
        if why == "dies":
            guest.process.kill()
            guest.process.wait()
        else:
            node.facts({why: "going"})
        _, err = process.communicate(timeout=30)
    assert process.returncode not in (0, 70) and told in err
    assert not list(to.iterdir())
    assert why == "dies" or guest.untouched()


def test_no_room(node: FakeNode, guest: Guest, to: Path, tmp_path: Path) -> None:
    """For the backup, or for what the guest overwrites: it fails, and never the guest's writes."""
    data = tmp_path / "data"
    data.write_bytes(os.urandom(48 * MIB))
    small = tmp_path / "small"
    small.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4M", "none", small], check=True)
    try:
        guest.io(0, f"write -s {data} 1M 48M")
        done = node.call("kc-backup", "web1", str(small))
        assert done.returncode == 69 and done.stderr.endswith(": No space left on device\n")
        assert "Errno" not in done.stderr
        assert not list(small.iterdir()) and guest.untouched()
        with start(node, str(to), "--speed", "8", "--scratch", str(small)) as process:
            until(lambda: under_way(guest))
            guest.io(0, "write -P 5 40M 8M")
            _, err = process.communicate(timeout=60)
        assert process.returncode == 69 and f"could not be saved in {small}" in err
        assert guest.untouched() and guest.disks[0].read_bytes()[40 * MIB : 48 * MIB] == bytes([5]) * (8 * MIB)
    finally:
        subprocess.run(["umount", "--lazy", small], check=True)


@pytest.mark.parametrize("scratch", [False, True])
def test_a_node_keeps_room_for_its_own_files(node: FakeNode, guest: Guest, to: Path, scratch: bool) -> None:
    """A disk that a backup has filled would take no mark of a failover."""
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=40M", "none", node.lib], check=True)
    try:
        (node.lib / "others").write_bytes(os.urandom((37 if scratch else 30) * MIB))
        (node.base / "data").write_bytes(os.urandom(32 * MIB))
        guest.io(0, f"write -s {node.base}/data 1M 32M")
        places = [str(to), "--scratch", str(node.lib)] if scratch else [str(node.lib)]
        done = node.call("kc-backup", "web1", "--speed", "4", *places)
        assert done.returncode == 69 and f"{node.lib}: almost full" in done.stderr, done.stderr
        assert guest.untouched() and [path.name for path in node.lib.iterdir() if path.is_file()] == ["others"]
    finally:
        subprocess.run(["umount", "--lazy", node.lib], check=True)


def test_what_a_killed_one_left_in_the_guest(node: FakeNode, guest: Guest, to: Path) -> None:
    """Its child was killed, too. A guest that moves gets rid of it in the same way."""
    guest.io(0, "write -P 1 1M 1M")
    with Qmp(f"{guest.where}/qmp", 30) as qmp:
        disks = block_filters.disks(qmp)
        with block_filters.at_rest(qmp) as still:
            block_filters.attach_backup(still, disks, str(to))
    guest.io(0, "write -P 2 1M 1M")
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 0, done.stderr
    [made] = to.iterdir()
    assert pattern(made / "disk0.qcow2", MIB, MIB) == {2} and guest.untouched()


def test_refusals(node: FakeNode, guest: Guest, to: Path) -> None:
    gone = node.call("kc-backup", "web1", str(to / "gone"))
    assert gone.returncode == 2 and "expected an existing folder" in gone.stderr
    assert node.call("kc-backup", "web2", str(to)).returncode == 1
    with start(node, str(to), "--speed", "1") as process:
        until(lambda: under_way(guest))
        second = node.call("kc-backup", "web1", str(to))
        assert second.returncode == 75 and "held by `kc-backup " in second.stderr, second.stderr
        process.terminate()
    assert guest.untouched()


SSH = '#!/bin/sh\nfor line; do :; done\ncase $line in *kc-night*) exit 255 ;; esac\nexec sh -c "$line"\n'


@pytest.mark.parametrize("host", ["", "nas:"])
def test_into_the_store(node: FakeNode, guest: Guest, to: Path, host: str) -> None:
    """The newest stay, and whatever a person put there, or another guest has."""
    guest.io(0, "write -P 1 1M 4M")
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{host}{to}"\nbackups = 2\n{conf.read_text()}')
    (node.base / "bin/ssh").write_text(SSH)
    ending = ".tar.zst" if host else ""
    old = [f"web1_2026-11-{day}_020000" for day in (19, 20, 21)]
    others = [f"web1-a_2026-11-19_020000{ending}", f"web1_2026-11-19_020000.kept{ending}", "web1_2026-11-18_020000"]
    for name in (*old, *others):
        if host:
            (to / f"{name.removesuffix(ending)}{ending * (name != others[2])}").touch()
        else:
            (to / name).mkdir()
            (to / name / ("notes" if name == others[2] else f"{name.split('_')[0]}.yml")).touch()
    done = node.call("kc-backup", "web1")
    assert done.returncode == 0, done.stderr
    left = {path.name for path in to.iterdir()}
    [made] = left - {*others, f"{old[2]}{ending}"}
    assert len(left) == 5 and f"backup='{host}{to}/{made}'" in done.stdout
    assert (node.lib / "past/backup/web1").read_text().endswith("web1_" + made[5:] + "\n") and guest.untouched()
    if host:
        subprocess.run(["tar", "-xf", to / made, "-C", to], check=True)
    assert yaml.safe_load((to / made.removesuffix(ending) / "web1.yml").read_text())["disks"] == ["64M", "9M"]


def test_a_second_backup_of_a_day_replaces_the_first(node: FakeNode, guest: Guest, to: Path) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{to}"\nbackups = 2\n{conf.read_text()}')
    old, early = "web1_2020-11-19_020000", time.strftime("web1_%Y-%m-%d_000000", time.localtime(time.time() - 1))
    for name in (old, early):
        (to / name).mkdir()
        (to / name / "web1.yml").touch()
    assert node.call("kc-backup", "web1").returncode == 0
    kept, made = sorted(path.name for path in to.iterdir())
    assert kept == (old if made[:15] == early[:15] else early)  # midnight may have passed


def test_a_backup_that_is_being_restored_stays(node: FakeNode, guest: Guest, to: Path) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "{to}"\nbackups = 1\n{conf.read_text()}')
    old = to / "web1_2026-11-19_020000"
    old.mkdir()
    (old / "web1.yml").touch()
    with State(str(node.run)).lock("lock/web1:restore"):
        assert node.call("kc-backup", "web1").returncode == 0 and old.exists()
    assert node.call("kc-backup", "web1").returncode == 0 and len(list(to.iterdir())) == 1


@pytest.mark.parametrize("store", ["", "no", "/nowhere", "nas:/srv"])
def test_a_store_that_takes_nothing(node: FakeNode, guest: Guest, store: str) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {store or 'no'}\n{conf.read_text()}")
    done = node.call("kc-backup", "web1")
    assert done.returncode == (69 if "/" in store else 2) and (store or "kc-backup web1 FOLDER") in done.stderr
    assert guest.untouched() and not (node.lib / "past").exists()


def test_a_line_in_a_file_with_a_mistake(node: FakeNode, guest: Guest, to: Path) -> None:
    """The file does not count; nobody is told that the line is missing."""
    assert node.call("kc-quorum").returncode == 0  # it keeps the file as it is
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = {to}\nbackup_at = 25:00\n{conf.read_text()}")
    for command in ("kc-backup", "kc-restore"):
        done = node.call(command, "web1")
        assert done.returncode == 78 and "key backup_at, value '25:00'" in done.stderr, done.stderr


@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGKILL])
def test_killed_on_its_way_to_another_machine(node: FakeNode, guest: Guest, to: Path, number: int) -> None:
    guest.io(0, "write -P 1 1M 60M")
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f'backup = "nas:{to}"\n{conf.read_text()}')
    (node.base / "bin/ssh").write_text(SSH)
    with start(node, "--speed", "1") as process:
        until(lambda: under_way(guest) and list(to.iterdir()))
        process.send_signal(number)
        process.wait(30)
    until(lambda: not list(to.iterdir()) and guest.untouched())
    assert not (node.lib / "past").exists()


def test_no_room_on_another_machine(node: FakeNode, guest: Guest, tmp_path: Path) -> None:
    data, small = tmp_path / "data", tmp_path / "small"
    data.write_bytes(os.urandom(48 * MIB))
    guest.io(0, f"write -s {data} 1M 48M")
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"backup = nas:{small}\n{conf.read_text()}")
    (node.base / "bin/ssh").write_text(SSH)
    small.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4M", "none", small], check=True)
    try:
        done = node.call("kc-backup", "web1")
        assert done.returncode == 69 and f"nas:{small}: " in done.stderr and "No space left on device" in done.stderr
        assert not list(small.iterdir()) and guest.untouched()
    finally:
        subprocess.run(["umount", "--lazy", small], check=True)


# What ends a QEMU (docs/platform.md, "Backups"), tried on a real one


def test_its_disks_are_changed_again_and_again_while_it_writes(node: FakeNode, guest: Guest, to: Path) -> None:
    over = threading.Event()

    def write() -> None:
        while not over.is_set():
            guest.io(0, "write -P 3 8M 4M")
    writer = threading.Thread(target=write)
    writer.start()
    try:
        for _ in range(20):
            with Qmp(f"{guest.where}/qmp", 30) as qmp, block_filters.at_rest(qmp) as still:
                block_filters.attach_backup(still, block_filters.disks(qmp), str(to))
            block_filters.detach_backup(lambda: Qmp(f"{guest.where}/qmp", 30))
    finally:
        over.set()
        writer.join()
    assert guest.untouched()


def test_a_device_is_given_what_it_has(node: FakeNode, guest: Guest) -> None:
    with Qmp(f"{guest.where}/qmp", 30) as qmp, block_filters.at_rest(qmp) as still:
        for disk in block_filters.disks(qmp):
            still.write_to(disk, disk.node)
    assert guest.untouched()


def test_a_disk_that_grows_in_the_wrong_moment(node: FakeNode, guest: Guest, to: Path) -> None:
    """What is kept of it would have no room for a write at its new end."""
    with Qmp(f"{guest.where}/qmp", 30) as qmp:
        found = block_filters.disks(qmp)
        os.truncate(guest.disks[0], SIZES[0] + MIB)
        qmp.request("block_resize", {"node-name": "disk0", "size": SIZES[0] + MIB})
        with pytest.raises(Failure, match="has just grown"), block_filters.at_rest(qmp) as still:
            block_filters.attach_backup(still, found, str(to))
    guest.io(0, f"write -P 3 {SIZES[0]} 512")
    block_filters.detach_backup(lambda: Qmp(f"{guest.where}/qmp", 30))
    assert guest.untouched()


def test_who_takes_the_copy_dies(node: FakeNode, guest: Guest, to: Path) -> None:
    """An NBD server outside of QEMU, which only writes to it."""
    guest.io(0, "write -P 1 1M 60M")
    with start(node, str(to), "--speed", "1") as process:
        until(lambda: under_way(guest))
        [server] = [pid for pid in children(process.pid) if Path(f"/proc/{pid}/comm").read_text() == "qemu-nbd\n"]
        os.kill(server, signal.SIGKILL)
        assert process.wait(60) == 69
    assert guest.untouched()


@pytest.mark.skipif(not may_be_realtime(), reason="needs real-time priority")
def test_io_threads_are_real_time_only_while_the_guest_is_being_paused(guest: Guest) -> None:
    threads = [thread["thread-id"] for thread in guest.ask("query-iothreads")]
    policies = {}

    class Watched(Qmp):
        def execute(self, command: str, fds: tuple[int, ...] = (), /, **arguments: object) -> dict[str, Any]:
            policies[command] = [os.sched_getscheduler(thread) for thread in threads]
            return super().execute(command, fds, **arguments)

    with Watched(f"{guest.where}/qmp", 30) as qmp, block_filters.at_rest(qmp):
        pass
    assert policies["stop"] == [os.SCHED_RR | os.SCHED_RESET_ON_FORK] * 2
    assert policies["cont"] == [os.SCHED_OTHER] * 2


def test_a_signal_before_the_pause_is_not_swallowed(guest: Guest) -> None:
    class Interrupted(Qmp):
        def items(self, command: str, **arguments: object) -> list[dict[str, Any]]:
            raise Signalled(Exit.AGAIN, "interrupted")

    with pytest.raises(Signalled), Interrupted(f"{guest.where}/qmp", 30) as qmp, block_filters.at_rest(qmp):
        pass
    assert guest.running()


def test_a_backup_never_leaves_out_all_disks(node: FakeNode, guest: Guest, to: Path) -> None:
    with (node.etc / "vm/web1.conf").open("a") as conf:
        conf.write("backup_skip = 0, 1\n")
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 0 and "key backup_skip, value 0, 1: that leaves out every disk" in done.stderr
    assert len(list(to.glob("*/disk?.qcow2"))) == 2 and "backup_skip" not in next(to.glob("*/web1.yml")).read_text()


def test_a_shutdown_aborts_the_checksum_of_the_last_disk(node: FakeNode, guest: Guest, to: Path,
                                                         monkeypatch: pytest.MonkeyPatch) -> None:
    conf, finish = node.etc / "vm/web1.conf", Image.finish

    def shut_down(image: Image, size: int) -> None:
        finish(image, size)
        node.facts({"local/stopping/web1": ""})

    conf.write_text(f"{conf.read_text()}backup_skip = 0\n")
    monkeypatch.setattr(Image, "finish", shut_down)
    done = node.call("kc-backup", "web1", str(to))
    assert done.returncode == 75 and "it is shutting down" in done.stderr and not list(to.iterdir())
