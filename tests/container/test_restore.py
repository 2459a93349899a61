"""kc-restore on two nodes: in place, as a copy, on new nodes, and when it is killed."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.cli.terminal import on_terminal
from tests.container.checks import run_failover_once
from tests.container.definitions import DEFAULTS, DEFINITIONS, configure
from tests.container.preparation import STORE, renew_without_guests
from tests.lab import container_root, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, wait

pytestmark = pytest.mark.hours  # CI has cli/kc_restore

MIB = 48  # of shop's disk; enough for a kill to find it half written
OVERWRITTEN, SAVED = b"?" * 4096, b"!" * 4096
HELD_COPY = """#!/bin/sh
case $* in *convert*) touch /tmp/copying; until test -e /tmp/dropped; do sleep 0.1; done ;; esac
exec /usr/bin/qemu-img "$@"
"""


def disks(pair: ContainerPair, vm: str) -> list[bytes]:
    """The content of each node's backing file."""
    return [(pair.nodes[node].root / f"{container_root.DISKS}/{vm}".lstrip("/")).read_bytes() for node in NODES]


def running_on(pair: ContainerPair, vm: str) -> list[str]:
    """The nodes on which the guest's QEMU runs."""
    probe = f"test -e /proc/$(cat /run/kisscluster/vm/{vm}/pid)/exe"
    return [node for node in NODES if not pair.run(node, probe, check=False).returncode]


def restore_and_check(pair: ContainerPair, node: str, arguments: str, vm: str) -> None:
    """Run kc-restore, and check that both copies hold the image."""
    done = pair.run(node, f"kc-restore --yes {arguments}", timeout=600)
    assert f"vm={vm} running=no" in done.stdout
    image = image_of(pair)
    for disk in disks(pair, vm):
        assert disk[: len(image)] == image


def image_of(pair: ContainerPair) -> bytes:
    """The disk in the only backup."""
    [image] = (pair.nodes["node1"].root / STORE.lstrip("/")).glob("shop_*/disk0.qcow2")
    raw = image.with_name("raw")
    subprocess.run(["qemu-img", "convert", "-O", "raw", image, raw], check=True)
    try:
        return raw.read_bytes()
    finally:
        raw.unlink()


@pytest.fixture
def pair(containers: ContainerPair) -> ContainerPair:
    """A pair with the guest shop on node1, and one backup of it. Its disk has been overwritten since."""
    pair = containers
    renew_without_guests(pair)
    disk = setup.guest().ljust(1 << 20, b"\0").ljust(MIB - 8 << 20, b"!").ljust(MIB << 20, b"\0")
    (pair.nodes["node1"].root / "root/shop.raw").write_bytes(disk)
    pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
    pair.write("node1", f"{DEFINITIONS}/vm/shop.yml", f"node: node1\ndisks: [{MIB}M]\nimport: /root/shop.raw\n")
    configure(pair, "node1")
    wait(lambda: running_on(pair, "shop") == ["node1"], 30, "shop runs")
    pair.run("node1", f"kc-backup shop {STORE}", timeout=300)
    pair.run("node1", "kc-vm-stop shop", timeout=60)
    overwrite_disks(pair)
    return pair


def overwrite_disks(pair: ContainerPair) -> None:
    """Change both copies below DRBD, while the guest is stopped."""
    for node in NODES:
        with (pair.nodes[node].root / f"{container_root.DISKS}/shop".lstrip("/")).open("r+b") as disk:
            disk.seek(1 << 20)
            disk.write(OVERWRITTEN * (MIB - 2 << 8))


def test_kc_restore_restores_a_guest_in_place_as_a_copy_or_on_new_nodes(pair: ContainerPair, tmp_path: Path) -> None:
    [name] = [path.name for path in (pair.nodes["node1"].root / STORE.lstrip("/")).iterdir()]
    restore_and_check(pair, "node2", f"node1:{STORE}/{name}", "shop")
    pair.run("node1", "kc-vm-start shop", timeout=60)
    restore_and_check(pair, "node1", f"{STORE}/{name} --as shop2", "shop2")
    for node in NODES:
        run_failover_once(pair, node)
    assert running_on(pair, "shop2") == [] and running_on(pair, "shop") == ["node1"]
    pair.run("node1", "kc-vm-stop shop; kc-vm-start shop2", timeout=60)
    assert running_on(pair, "shop2") == ["node1"]

    kept = tmp_path / name
    shutil.copytree(pair.nodes["node1"].root / STORE.lstrip("/") / name, kept)
    renew_without_guests(pair)
    shutil.copytree(kept, pair.nodes["node1"].root / STORE.lstrip("/") / name)
    done = pair.run("node1", f"kc-restore {STORE}/{name}", timeout=600, check=False)
    assert done.returncode == 69 and "vg0" in done.stderr and len(done.stderr) < 1000, done.stderr
    assert "not accepted from the backup: pool" in done.stderr
    pair.run("node1", f"sed -i 's/^#   pool/pool/' {DEFINITIONS}/defaults.yml")
    done = pair.run("node1", f"kc-restore {STORE}/{name}", timeout=600)
    assert "vm=shop running=node1" in done.stdout and running_on(pair, "shop") == ["node1"]
    image = image_of(pair)
    for disk in disks(pair, "shop"):
        assert disk[1024 : len(image)] == image[1024:]  # its guest counts on the second sector
    there = pair.read("node2", f"{DEFINITIONS}/defaults.yml").splitlines()
    assert {line for line in there if line[0] != "#"} == set(DEFAULTS.replace("br0", "[br0]").splitlines())


def test_guest_does_not_start_after_a_killed_kc_restore_until_the_restore_is_repeated(pair: ContainerPair) -> None:
    """It is killed at ten points, and then run to its end."""
    [name] = [path.name for path in (pair.nodes["node1"].root / STORE.lstrip("/")).iterdir()]
    line = f"kc-restore {STORE}/{name} --yes"
    pair.run("node1", "kc-vm-start shop", timeout=60)
    for seconds in range(4):  # while it reads, informs the peer, and shuts the guest down
        if kill_restore_when(pair, line, after_seconds(seconds)):
            assert_stays_down(pair)
        else:
            wait(lambda: running_on(pair, "shop") == ["node1"], 30, "it keeps running")
    half, problem = 0, re.compile(rf"! shop: .*was interrupted.*type on node1.*\n +{line}\n")
    for sixth in range(6):
        if sixth:
            assert_stays_down(pair)
        else:
            pair.run("node1", "kc-vm-stop shop", timeout=60)
        overwrite_disks(pair)
        assert kill_restore_when(pair, line, written_up_to(pair, 1 + (MIB - 9) * sixth // 6))
        half += all(OVERWRITTEN in disk and SAVED in disk for disk in disks(pair, "shop"))
        assert pair.run("node2", "kc-vm-start shop", timeout=60, check=False).returncode == 107
        wait(lambda: problem.search(pair.run("node2", "kc-status", check=False).stdout), 30, "node2 suggests a command")
    assert half > 2
    for node in NODES:
        pair.power_off(node)
    for node in NODES:
        pair.power_on(node)
    is_back = "test $(cat /run/kisscluster/decision | cut -d' ' -f1) = home"
    wait(lambda: not any(pair.run(node, is_back, check=False).returncode for node in NODES), 60, "both are back")
    assert_stays_down(pair)
    pair.run("node1", "kc-vm-stop shop", timeout=60)
    restore_and_check(pair, "node1", f"{STORE}/{name}", "shop")
    pair.run("node1", "kc-vm-start shop", timeout=60)
    assert running_on(pair, "shop") == ["node1"]


def kill_restore_when(pair: ContainerPair, line: str, reached: Callable[[], bool]) -> bool:
    """Start the restore, and kill it once `reached` holds. Had it begun to write?"""
    pid = pair.run("node1", f"setsid {line} > /dev/null 2>&1 & echo $!").stdout.strip()
    end = time.monotonic() + 120
    while not reached() and time.monotonic() < end:
        time.sleep(0.002)
    pair.run("node1", f"kill -KILL {pid}", check=False)
    mark = pair.run("node1", "cat /run/kisscluster/local/unfinished/shop", check=False).stdout
    return mark.startswith("yes") and "# not begun" not in mark


def after_seconds(seconds: float) -> Callable[[], bool]:
    end = time.monotonic() + seconds
    return lambda: time.monotonic() > end


def written_up_to(pair: ContainerPair, mebibytes: int) -> Callable[[], bool]:
    """A condition: has the image been written up to that MiB?"""
    path = pair.nodes["node1"].root / f"{container_root.DISKS}/shop".lstrip("/")

    def probe() -> bool:
        with path.open("rb") as disk:
            disk.seek(mebibytes << 20)
            return disk.read(len(SAVED)) == SAVED

    return probe


def assert_stays_down(pair: ContainerPair) -> None:
    wait(lambda: not running_on(pair, "shop"), 30, "the guest has stopped")
    end = time.monotonic() + 5
    while time.monotonic() < end:
        assert running_on(pair, "shop") == []


def drop_connection_during(pair: ContainerPair, line: str, writer: str) -> None:
    """Log in from node2 to node1, start `line` under nohup, and end the connection while `writer` copies a disk."""

    def holds(test: str, node: str = "node1") -> bool:
        return not pair.run(node, test, check=False).returncode

    pair.run("node1", "rm -f /root/status")
    with on_terminal(pair.nodes["node2"].login_shell(), os.environ) as prompt:
        prompt.expect("# ")
        prompt.type("ssh 10.0.0.1\n")
        prompt.expect("root@node1")
        prompt.enter(f"nohup sh -c '{line}; echo $? > status' & sleep 600 & echo $! > unprotected")
        prompt.status()
        wait(lambda: holds("test -e /tmp/copying", writer), 120, "the command is at work")
        prompt.type("\r~.")
        wait(lambda: holds("test ! -e /proc/$(cat /root/unprotected)"), 30, "the shell has sent SIGHUP to its jobs")
    pair.run(writer, "touch /tmp/dropped")
    wait(lambda: holds("test -s /root/status"), 600, "the command has ended")
    assert holds("grep -x 0 /root/status"), pair.run("node1", "cat /root/nohup.out").stdout


def test_restore_and_configure_under_nohup_complete_after_their_connection_is_dropped(pair: ContainerPair) -> None:
    """Each is held where it writes a disk. For kc-configure that is on the peer, so Ansible's ssh is running."""
    for node in NODES:
        pair.write(node, "/usr/local/bin/qemu-img", HELD_COPY, 0o755)
    drop_connection_during(pair, f"kc-restore --yes {STORE}/shop_*", "node1")
    image = image_of(pair)
    assert all(disk.startswith(image) for disk in disks(pair, "shop"))

    pair.run("node1", "scp /root/shop.raw 10.0.0.2:")
    pair.write("node1", f"{DEFINITIONS}/vm/mail.yml", f"node: node2\ndisks: [{MIB}M]\nimport: /root/shop.raw\n")
    drop_connection_during(pair, "kc-configure", "node2")
    wait(lambda: running_on(pair, "mail") == ["node2"], 30, "mail runs")
    pair.run("node2", f"test -e {DEFINITIONS}/vm/mail.yml")
