"""New space on the kernel's DRBD and on LVM, beside guests that write. web1's disk is encrypted, and web2's is not."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from unittest import mock

import pytest

from tests.lab import healthy_pair, playbook, virtual
from tests.lab.pair import NODES, VMS
from tests.lab.virtual import VirtualPair

pytestmark = pytest.mark.hours

SLOW = 600.0  # seconds
DISKS = {"encrypted": "/dev/labb", "plain": "/dev/labc"}
# Of dd's speed. The cipher limits both alike, and its speed here varies so much that their ratio scatters by a tenth.
LEAST_SHARE = {"encrypted": 0.7, "plain": 0.9}
ENCRYPT = """modprobe dm-crypt; key=$(head -c 64 /dev/urandom | od -An -v -tx1 | tr -d ' \\n')
dmsetup create guests --table "0 $(blockdev --getsz {0}b) crypt aes-xts-plain64 $key 0 {0}b 0" &&
dmsetup mknodes && ln -s mapper/guests /dev/labb && ln -s {0}c /dev/labc"""
RETIRE = """lvcreate --yes --extents 100%FREE --name retired vg0 {} &&
{{ yes SALARIES $(uname -n) | dd of=/dev/vg0/retired bs=4M iflag=fullblock oflag=direct
lvremove --yes vg0/retired; }}"""
# Data, a hole, data, and an end that is no whole MiB
IMAGE = "yes x | head -c 1M > /srv/image && truncate -s 12M /srv/image && yes x | head -c 1052672 >> /srv/image"
GUEST = "node: node1\nmemory: 32\ncpus: 1\nbridge: br0\naccel: tcg\nstop_timeout: 1\n"
IMPORT = "import: [{file: /srv/image, format: raw}]\n"
SMALL_PIECES = "from kisscluster.configure import zeroing; zeroing.PIECE = 16 << 20; print("
# The bytes that are not zero, behind the image if there is one
OLD_BYTES = """import os, sys
name, size, image = sys.argv[1], int(sys.argv[2]), b"".join(open(file, "rb").read() for file in sys.argv[3:])
data = open(f"/dev/vg0/{name}", "rb").read(size)
assert len(data) == size and data.startswith(image)
print(size - len(image) - data.count(0, len(image)))
"""
# Only the writes and the flush count. A program, such as dd or fallocate, takes as long to start here as they do.
SPEED = """import json, re, subprocess, sys, time
sys.path.insert(0, "/usr/share/kisscluster/lib")
from kisscluster.base.atomic_write import sync
from kisscluster.configure import zeroing
ours, dd, end = [], [], time.monotonic() + 90
while len(ours) < 5 or time.monotonic() < end:
    line = "LC_ALL=C dd if=/dev/zero of=/dev/vg0/speed bs=4M count=32 oflag=direct conv=fsync 2>&1"
    dd.append(float(re.search(r"copied, (\\S+) s", subprocess.check_output(line, shell=True, text=True))[1]))
    begun = time.monotonic()
    zeroing.write_zeroes("/dev/vg0/speed", 0, 128 << 20)
    sync("/dev/vg0/speed")
    ours.append(time.monotonic() - begun)
print(json.dumps([128 * len(seconds) / sum(seconds) for seconds in (ours, dd)]))
"""


@pytest.fixture(scope="module")
def pair() -> Iterator[VirtualPair]:
    make_volumes = virtual.make_volumes

    def encrypt_first(nodes: VirtualPair) -> None:
        nodes.both(ENCRYPT.format(nodes.disk_prefix), SLOW)
        nodes.disk_prefix = "/dev/lab"
        make_volumes(nodes)

    with (
        mock.patch.object(VirtualPair, "disks", dict.fromkeys(VMS, 160)),
        mock.patch.object(virtual, "make_volumes", encrypt_first),
    ):
        nodes = healthy_pair.boot(volumes=1, deadtime=8)
        try:
            nodes.both(f"systemctl start ssh.service && {IMAGE}", SLOW)
            for node in NODES:
                nodes.write(node, "/root/old_bytes.py", OLD_BYTES)
            yield nodes
        finally:
            nodes.close()


def configure(pair: VirtualPair, folder: Path, name: str, text: str, interrupts: bool = False) -> playbook.Run:
    """`interrupts`: the run ends after the first piece of zeroing."""

    def ask(node: str, verb: str, request: Any) -> dict[str, Any]:
        if interrupts and verb == "take":
            request = [step | {"seconds": 0} for step in request]
        answer = playbook.ask_node(pair, SLOW * pair.slowdown, node, verb, request)
        return {"error": answer["progress"][0]} if interrupts and answer.get("paused") is not None else answer

    (folder / "vm").mkdir(parents=True, exist_ok=True)
    (folder / f"vm/{name}.yml").write_text(text)
    with (
        mock.patch.object(playbook, "SERVE", playbook.SERVE.replace("print(", SMALL_PIECES)),
        ThreadPoolExecutor(len(NODES)) as pool,
    ):
        done = playbook.play(ask, NODES, folder, [name], each=pool.map)
    print(done.lines, done.errors)
    assert bool(done.errors) == interrupts
    return done


def compare(pair: VirtualPair, name: str, volumes: int) -> str:
    """Return its output. The connection must only verify meanwhile."""
    quick = "drbdadm disk-options --c-plan-ahead=0 --resync-rate=50M"
    pair.both(" && ".join(f"{quick} {name}/{number}" for number in range(volumes)) + " && dmesg --clear", SLOW)
    later = f"kc-compare --share 100 {name}; test $? = 75"
    done = pair.run("node1", f"while {later}; do sleep 2; done", SLOW)
    assert done.stdout, done.stderr
    for log in pair.both("dmesg"):
        assert "Verify" in log and "Inconsistent" not in log and "Disconnecting" not in log, log
    return done.stdout


@pytest.mark.parametrize("kind", DISKS)
def test_imported_new_and_enlarged_disk_show_no_old_data_and_their_copies_are_equal(
        pair: VirtualPair, tmp_path: Path, kind: str) -> None:
    folder = tmp_path / "definitions"
    pair.both(RETIRE.format(DISKS[kind]), SLOW)
    (other,) = set(DISKS.values()) - {DISKS[kind]}
    pair.both(f"pvchange --allocatable n {other}", SLOW)
    configure(pair, folder, kind, f"{GUEST}{IMPORT}disks: [40M, 20M]\n")
    pair.wait(lambda: bool(pair.files("node1", [f"/run/kisscluster/local/running/{kind}"])), SLOW, "it runs")
    larger = f"{GUEST}{IMPORT}disks: [40M, 64M]\n"
    assert "16 MiB of 44 MiB zeroed" in configure(pair, folder, kind, larger, interrupts=True).errors[0]
    assert configure(pair, folder, kind, larger).lines[-1] == f"{kind}: disk 1 grown to 64M"
    for number, name, image in ((0, kind, "/srv/image"), (1, f"{kind}.1", "")):
        size = f"$(($(cat /sys/class/block/$(basename $(realpath /dev/drbd/by-res/{kind}/{number}))/size) * 512))"
        check = f"blockdev --flushbufs /dev/vg0/{name} && python3 /root/old_bytes.py {name} {size} {image}"
        assert pair.both(check, SLOW) == ["0\n", "0\n"]
    assert compare(pair, kind, 2) == f"vm={kind} same=yes differing=0\n"
    assert {*pair.run("node2", "lvs --noheadings -o lv_tags vg0", SLOW).stdout.split()} == {"kisscluster"}
    pair.run("node1", f"kc-vm-stop --now {kind}", SLOW)
    configure(pair, folder, kind, "state: absent\nremove_disks: true\n")
    pair.both(f"pvchange --allocatable y {other}", SLOW)


@pytest.mark.parametrize(("kind", "vm"), zip(DISKS, VMS, strict=True))
def test_zeroing_is_as_fast_as_dd_and_the_guest_on_that_disk_keeps_writing(
        pair: VirtualPair, kind: str, vm: str) -> None:
    node, begun = VMS[vm].home, time.monotonic()
    pair.write(node, "/root/speed.py", SPEED)
    pair.run(node, f"lvcreate --yes --size 128M --name speed vg0 {DISKS[kind]}", SLOW)
    ours, dd = json.loads(pair.run(node, "python3 /root/speed.py", SLOW).stdout)
    status, pause = pair.run(node, "kc-status", SLOW, check=False).stdout, pair.dots(vm).longest_pause(begun)
    pair.run(node, "lvremove --yes vg0/speed", SLOW)
    print(f"{kind}: zeroing {ours:.0f} MiB/s, dd {dd:.0f} MiB/s; {vm} paused for at most {pause:.1f} s\n{status}")
    assert ours > LEAST_SHARE[kind] * dd and pause < 5 * pair.slower * pair.slowdown
    assert vm in status and "[slow]" not in status and "[hung]" not in status


def test_first_comparison_of_a_disk_that_was_never_zeroed_warns_and_leaves_both_copies_good(pair: VirtualPair) -> None:
    """The nodes have different keys, so web1's unwritten space differs."""
    assert compare(pair, "web1", 1).startswith("vm=web1 same=no ")
    status = pair.run("node1", "kc-status", SLOW, check=False).stdout
    print(status)
    command = "kc-compare --mend --share 100 web1"
    assert "was not zeroed" in " ".join(status.split()) and command in status
    assert "cannot fail over" in pair.run("node1", command, SLOW).stderr
    assert compare(pair, "web1", 1) == "vm=web1 same=yes differing=0\n"
