"""kc-restore on two nodes: in its place, beside itself, on new nodes, and killed on its way."""

from __future__ import annotations

import re
import shutil
import subprocess
import time
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.container.checks import looks_once_more
from tests.container.definitions import DEFAULTS, DEFINITIONS, configure
from tests.container.preparation import STORE, new_pair
from tests.lab import container_root, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, wait

pytestmark = pytest.mark.hours  # CI has cli/test_restore and virtual/test_real_stack

MIB = 48  # of shop's disk: so much that a kill finds it half written
SPOILT, SAVED = b"?" * 4096, b"!" * 4096


def disks(pair: ContainerPair, vm: str) -> list[bytes]:
    """What lies below DRBD, on each node."""
    return [(pair.nodes[node].root / f"{container_root.DISKS}/{vm}".lstrip("/")).read_bytes() for node in NODES]


def runs(pair: ContainerPair, vm: str) -> list[str]:
    """On which nodes it has a QEMU."""
    look = f"test -e /proc/$(cat /run/kisscluster/vm/{vm}/pid)/exe"
    return [node for node in NODES if not pair.run(node, look, check=False).returncode]


def restored(pair: ContainerPair, node: str, words: str, vm: str) -> None:
    """By one command; the image is on both disks, and nothing else."""
    done = pair.run(node, f"kc-restore --yes {words}", timeout=600)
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
    """A pair with the guest shop, and one backup of it, on node1. Since then its disk has become another one."""
    pair = containers
    new_pair(pair)
    disk = setup.guest().ljust(1 << 20, b"\0").ljust(MIB - 8 << 20, b"!").ljust(MIB << 20, b"\0")
    (pair.nodes["node1"].root / "root/shop.raw").write_bytes(disk)
    pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
    pair.write("node1", f"{DEFINITIONS}/vm/shop.yml", f"node: node1\ndisks: [{MIB}M]\nimport: /root/shop.raw\n")
    configure(pair, "node1")
    wait(lambda: runs(pair, "shop") == ["node1"], 30, "shop runs")
    pair.run("node1", f"kc-backup shop {STORE}", timeout=300)
    pair.run("node1", "kc-vm-stop shop", timeout=60)
    spoil(pair)
    return pair


def spoil(pair: ContainerPair) -> None:
    """Below DRBD, on both nodes; nobody has it open."""
    for node in NODES:
        with (pair.nodes[node].root / f"{container_root.DISKS}/shop".lstrip("/")).open("r+b") as disk:
            disk.seek(1 << 20)
            disk.write(SPOILT * (MIB - 2 << 8))


def test_by_one_command_each(pair: ContainerPair, tmp_path: Path) -> None:
    [name] = [path.name for path in (pair.nodes["node1"].root / STORE.lstrip("/")).iterdir()]
    restored(pair, "node2", f"node1:{STORE}/{name}", "shop")
    pair.run("node1", "kc-vm-start shop", timeout=60)
    restored(pair, "node1", f"{STORE}/{name} --as shop2", "shop2")
    for node in NODES:
        looks_once_more(pair, node)
    assert runs(pair, "shop2") == [] and runs(pair, "shop") == ["node1"]
    pair.run("node1", "kc-vm-stop shop; kc-vm-start shop2", timeout=60)
    assert runs(pair, "shop2") == ["node1"]

    kept = tmp_path / name
    shutil.copytree(pair.nodes["node1"].root / STORE.lstrip("/") / name, kept)
    new_pair(pair)
    shutil.copytree(kept, pair.nodes["node1"].root / STORE.lstrip("/") / name)
    done = pair.run("node1", f"kc-restore {STORE}/{name}", timeout=600, check=False)
    assert done.returncode == 69 and "vg0" in done.stderr and len(done.stderr) < 1000, done.stderr
    assert "not taken over from the backup: pool" in done.stderr
    pair.run("node1", f"sed -i 's/^#   pool/pool/' {DEFINITIONS}/defaults.yml")
    done = pair.run("node1", f"kc-restore {STORE}/{name}", timeout=600)
    assert "vm=shop running=node1" in done.stdout and runs(pair, "shop") == ["node1"]
    image = image_of(pair)
    for disk in disks(pair, "shop"):
        assert disk[1024 : len(image)] == image[1024:]  # its guest counts on the second sector
    there = pair.read("node2", f"{DEFINITIONS}/defaults.yml").splitlines()
    assert {line for line in there if line[0] != "#"} == set(DEFAULTS.replace("br0", "[br0]").splitlines())


def test_killed_at_ten_points_and_typed_again(pair: ContainerPair) -> None:
    """At none of them a guest starts on a disk that is half written."""
    [name] = [path.name for path in (pair.nodes["node1"].root / STORE.lstrip("/")).iterdir()]
    line = f"kc-restore {STORE}/{name} --yes"
    pair.run("node1", "kc-vm-start shop", timeout=60)
    for seconds in range(4):  # while it reads, tells the other node, and shuts the guest down
        if is_begun(pair, line, passed(seconds)):
            stays_down(pair)
        else:
            wait(lambda: runs(pair, "shop") == ["node1"], 30, "it runs on")
    half, told = 0, re.compile(rf"! shop: .*was interrupted.*type on node1.*\n +{line}\n")
    for sixth in range(6):
        stays_down(pair) if sixth else pair.run("node1", "kc-vm-stop shop", timeout=60)
        spoil(pair)
        assert is_begun(pair, line, saved(pair, 1 + (MIB - 9) * sixth // 6))
        half += all(SPOILT in disk and SAVED in disk for disk in disks(pair, "shop"))
        assert pair.run("node2", "kc-vm-start shop", timeout=60, check=False).returncode == 107
        wait(lambda: told.search(pair.run("node2", "kc-status", check=False).stdout), 30, "node2 says what to type")
    assert half > 2
    for node in NODES:
        pair.power_off(node)
    for node in NODES:
        pair.power_on(node)
    well = "test $(cat /run/kisscluster/decision | cut -d' ' -f1) = home"
    wait(lambda: not any(pair.run(node, well, check=False).returncode for node in NODES), 60, "both are back")
    stays_down(pair)
    pair.run("node1", "kc-vm-stop shop", timeout=60)
    restored(pair, "node1", f"{STORE}/{name}", "shop")
    pair.run("node1", "kc-vm-start shop", timeout=60)
    assert runs(pair, "shop") == ["node1"]


def is_begun(pair: ContainerPair, line: str, reached: Callable[[], bool]) -> bool:
    """Killed as soon as that is so: had it begun to write?"""
    pid = pair.run("node1", f"setsid {line} > /dev/null 2>&1 & echo $!").stdout.strip()
    end = time.monotonic() + 120
    while not reached() and time.monotonic() < end:
        time.sleep(0.002)
    pair.run("node1", f"kill -KILL {pid}", check=False)
    mark = pair.run("node1", "cat /run/kisscluster/local/unfinished/shop", check=False).stdout
    return mark.startswith("yes") and "# not begun" not in mark


def passed(seconds: float) -> Callable[[], bool]:
    end = time.monotonic() + seconds
    return lambda: time.monotonic() > end


def saved(pair: ContainerPair, mebibytes: int) -> Callable[[], bool]:
    """Has the image been written so far?"""
    path = pair.nodes["node1"].root / f"{container_root.DISKS}/shop".lstrip("/")

    def look() -> bool:
        with path.open("rb") as disk:
            disk.seek(mebibytes << 20)
            return disk.read(len(SAVED)) == SAVED

    return look


def stays_down(pair: ContainerPair) -> None:
    wait(lambda: not runs(pair, "shop"), 30, "it is shut down, where that had not come yet")
    end = time.monotonic() + 5
    while time.monotonic() < end:
        assert runs(pair, "shop") == []
