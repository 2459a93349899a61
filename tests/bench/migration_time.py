"""Migrations on containers: their time beside QEMU with its defaults, and the guest's pause."""

from __future__ import annotations

import ctypes
import shlex
import shutil
import time
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager

from kisscluster.base.exits import Failure
from kisscluster.hypervisor import agent
from tests.lab import debian_guest, migration, package, setup
from tests.lab.container import DISKS, ContainerPair
from tests.lab.pair import NODES, STORAGE, other, wait

NARROW, WIDE, RANDOM = "narrowed link", "unnarrowed link", "random bytes"
MBIT, MEMORY = 120, 768  # the narrowed link; MiB of the guests that race
MOVES = 6  # for each size; the pause varies by a heartbeat's interval
PATIENCE = 600.0  # seconds
PR_SET_THP_DISABLE = 41
# UEFI starts the kernel from a file, and the root is on the mirrored disk. An emulator is slow at clearing pages.
EXTRA = """-bios /usr/share/ovmf/OVMF.fd -smbios type=11,value=io.systemd.stub.kernel-cmdline-extra=init_on_alloc=0
-blockdev driver=file,node-name=start,read-only=on,filename=/srv/start.raw
-device virtio-blk-pci,drive=start,bootindex=0,addr=0x1d
-blockdev driver=file,node-name=files,read-only=on,filename=/srv/files.tar
-device virtio-scsi-pci,id=more,addr=0x1e -device scsi-hd,bus=more.0,drive=files""".replace("\n", " ")
DEBIAN = {"memory": MEMORY, "hardware": 2, "disk": "scsi", "extra": f'"{EXTRA}"'}
# The guest reads a node's /usr into its page cache, which lasts while the device is open
FILES = f"tar -c /usr | head -c {MEMORY}M > /srv/files.tar"
USE_MEMORY = """disk=/dev/$(grep -l 1 /sys/block/sd?/ro | cut -d/ -f4)
sleep infinity < $disk > /dev/null 2>&1 &
busybox cat $disk > /dev/null"""
# What kc-weigh.service does for one guest, without its pauses
SAMPLE = f"""import sys, time
sys.path.insert(0, "/usr/share/kisscluster/lib")
from kisscluster.hypervisor import guest_memory, zstd
begun, pages = time.process_time(), guest_memory.Pages(int(sys.argv[1]), {MEMORY})
predicted = {MEMORY} * pages.used() * pages.ratio()
pages.changed(), pages.changed()
print(time.process_time() - begun, predicted, zstd.speed())"""


@contextmanager
def running(guests: Mapping[str, Mapping[str, object]], debian: str = "") -> Iterator[ContainerPair]:
    """A healthy pair with these guests. `debian` names the one that is a Debian system instead of a boot sector."""
    with closing(ContainerPair(package.deb())) as pair:
        setup.write_config(pair, {vm: DISKS[vm] for vm in guests}, setup.GUESTS, guests, settle=2)
        for node in NODES:
            if debian:
                start, root = debian_guest.disks()
                shutil.copyfile(start, pair.nodes[node].root / "srv/start.raw")
                shutil.copyfile(root, pair.nodes[node].root / DISKS[debian].lstrip("/"))
                pair.run(node, FILES, PATIENCE)
        setup.start(pair)
        probe = "kc-status -q && test -e /run/kisscluster/peer/local/zstd"
        wait(lambda: all(pair.run(node, probe, check=False).returncode == 0 for node in NODES), 90, "healthy", 0.5)
        yield pair


def use_memory(pair: ContainerPair, node: str, vm: str) -> None:
    where = str(pair.nodes[node].root_path(f"/run/kisscluster/vm/{vm}"))
    wait(lambda: agent.listens(where), PATIENCE, "Debian has booted", 1)
    with agent.Agent(where, 60) as guest:
        started = guest.execute("guest-exec", 60, path="/bin/sh", arg=["-c", USE_MEMORY], **{"capture-output": True})
        assert isinstance(started, dict)

        def has_ended() -> bool:
            status = guest.execute("guest-exec-status", 60, pid=started["pid"])
            assert isinstance(status, dict) and not status.get("exitcode"), status
            return bool(status["exited"])
        wait(has_ended, PATIENCE, "the guest has filled its memory", 1)


def by_qemu(pair: ContainerPair, node: str, vm: str) -> float:
    """Seconds to start a bare QEMU on the peer, and to send the guest there. The guest then continues where it was."""
    there, uri = other(node), f"tcp:{STORAGE[other(node)]}:15999"
    line = pair.run(node, f"cat /proc/$(cat /run/kisscluster/vm/{vm}/pid)/cmdline").stdout
    words = line.replace("/run/kisscluster/vm", "/run/bare").replace("ifname=", "ifname=bare").split("\0")[:-1]
    words = ["driver=null-co,node-name=disk0" if "node-name=disk0" in word else word for word in words]
    pair.run(node, f"systemctl set-property --runtime kc-vm@{vm} IPAddressAllow={STORAGE[there]}")
    begun = time.monotonic()
    pair.run(there, f"mkdir -p /run/bare/{vm} && systemd-run --unit=bare {shlex.join(words)} -S -incoming {uri}")
    wait(lambda: status(pair, there, vm, "/run/bare") == "inmigrate", 30, "the bare QEMU listens", 0.02)
    with migration.monitor(pair, node, vm) as qmp:
        qmp.execute("migrate", uri=uri)
        wait(lambda: qmp.execute("query-migrate")["status"] in ("completed", "failed"), PATIENCE, "QEMU has ended")
        wait(lambda: status(pair, there, vm, "/run/bare") == "paused", 30, "the guest has arrived", 0.02)
        seconds = time.monotonic() - begun
        pair.run(there, "systemctl stop bare")
        qmp.execute("cont")
    return seconds


def status(pair: ContainerPair, node: str, vm: str, folder: str = "/run/kisscluster/vm") -> str:
    try:
        with migration.monitor(pair, node, vm, folder) as qmp:
            return str(qmp.execute("query-status")["status"])
    except Failure:
        return ""


def by_kc_migrate(pair: ContainerPair, node: str, vm: str) -> float:
    """Seconds from the command until the guest runs on the peer."""
    begun = time.monotonic()
    pair.run(node, f"kc-migrate --no-wait {vm}")
    wait(lambda: status(pair, other(node), vm) == "running", PATIENCE, f"{vm} runs on {other(node)}")
    seconds = time.monotonic() - begun
    outgoing = f"/run/kisscluster/peer/local/outgoing/{vm}"
    wait(lambda: not pair.nodes[other(node)].inside(outgoing), 60, "the migration is over")
    return seconds


def race(pair: ContainerPair, node: str, vm: str) -> tuple[float, float, str]:
    before, theirs = migration.sent(pair, node), by_qemu(pair, node, vm)
    between, ours = migration.sent(pair, node), by_kc_migrate(pair, node, vm)
    return ours, theirs, f"{migration.sent(pair, node) - between:.0f} and {between - before:.0f} MiB on the wire"


def races() -> Iterator[tuple[str, float, float, str]]:
    """Name, our seconds, QEMU's seconds, and a remark. The first race is the pair's first migration."""
    with running({"web1": DEBIAN, "web2": {"memory": MEMORY}}, debian="web1") as pair:
        use_memory(pair, "node1", "web1")
        migration.narrow(pair, MBIT)
        yield NARROW, *race(pair, "node1", "web1")
        migration.narrow(pair, 0)
        yield WIDE, *race(pair, "node2", "web1")
        pair.run("node1", "kc-vm-stop --now web1")
        migration.fill(pair, "node2", "web2", MEMORY, migration.RANDOM)
        migration.narrow(pair, MBIT)
        yield RANDOM, *race(pair, "node2", "web2")


def sample() -> tuple[float, float, float]:
    """Processor seconds for a sample of the Debian guest, the MiB that it predicts, and the MiB/s of compression."""
    with running({"web1": DEBIAN}, debian="web1") as pair:
        use_memory(pair, "node1", "web1")
        done = pair.run("node1", f"python3 -c {shlex.quote(SAMPLE)} $(cat /run/kisscluster/vm/web1/pid)")
        seconds, predicted, speed = map(float, done.stdout.split())
        return seconds, predicted, speed


def pauses(memory: int) -> list[float]:
    """The longest time between two of the guest's writes in each migration. Small pages take longest to free."""
    prctl, found = ctypes.CDLL(None).prctl, []
    prctl(PR_SET_THP_DISABLE, 1, 0, 0, 0)  # the containers inherit it
    try:
        with running({"web1": {"memory": memory}}) as pair:
            migration.fill(pair, "node1", "web1", memory)
            for number in range(MOVES):
                time.sleep(number / MOVES / 2)  # each move begins at another moment between two heartbeats
                begun = time.monotonic()
                by_kc_migrate(pair, NODES[number % 2], "web1")
                found.append(pair.dots("web1").longest_pause(begun))
    finally:
        prctl(PR_SET_THP_DISABLE, 0, 0, 0, 0)
    return found
