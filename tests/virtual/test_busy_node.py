"""Our services beside a busy disk, and the guests' memory beside a backup, on Debian's kernel."""

import re

import pytest

from tests.lab import build, counted_machine, package, setup

pytestmark = pytest.mark.hours

READER = """\
import mmap, os
disk, block = os.open("/dev/sda", os.O_RDONLY | os.O_DIRECT), mmap.mmap(-1, 4096)
while True:
    os.preadv(disk, [block], (260 << 20) + (os.getpid() << 13))
"""
TRIAL = """\
import types
from kisscluster.base.config import Vm
from kisscluster.hypervisor.trial_start import attempt
runner = types.SimpleNamespace(timeout=60, announce=bool)
vm = Vm("web1", "node1", memory=16, cpus=1, bridge=(), accel="tcg")
exit(attempt(runner, vm, "/run/kisscluster", [], [], 1).why or 0)
"""
# QEMU, its libraries and the hook's program are on a disk whose requests take 5 ms, and not in the page cache.
BUSY_DISK = """\
modprobe sd_mod; modprobe scsi_debug dev_size_mb=300 ndelay=5000000; until test -b /dev/sda; do sleep 1; done
grep -F '[mq-deadline]' /sys/block/sda/queue/scheduler
busybox mke2fs -b 4096 -i 262144 /dev/sda 250000 >/dev/null; mount /dev/sda /mnt; mkdir /mnt/lib kisscluster
libraries() { ldd "$@" | grep -o '/lib/[^ ]*' | sort -u; }
libraries /usr/bin/python3 /usr/lib/systemd/systemd /usr/bin/ip > cached
cp -L $(libraries /usr/bin/qemu-system-x86_64 | comm -23 - cached) /mnt/lib
cp /usr/bin/qemu-system-x86_64 /usr/bin/busybox /mnt
busybox hostname node1; cp kisscluster.conf /etc/kisscluster; rm -f /etc/kisscluster/notify.d/*
cp hook /etc/kisscluster/notify.d
cold() {
    umount /mnt; mount /dev/sda /mnt; ls -lR /mnt >/dev/null; TIMEFORMAT="%R s"
    time PATH=/mnt:$PATH LD_LIBRARY_PATH=/mnt/lib "${@:2}" >log 2>&1 && echo "$1 works" || echo "$1: $(tail -1 log)"
}
cold "quiet rehearsal" python3 trial; cold "quiet alarm" kc-notify --test
for reader in 1 2 3; do python3 reader & sleep 0.3; done
"""
HOOK = "#!/bin/sh\nexec /mnt/busybox dd of=/mnt/spool conv=fsync\n"


def priority(service):
    unit = dict(re.findall(r"^(\w+)=(.*)", (build.CHECKOUT / f"systemd/{service}.service").read_text(), re.M))
    processor = f"nice -n {unit['Nice']} chrt --{unit['CPUSchedulingPolicy']} 0"
    return f"{processor} ionice -c {unit.get('IOSchedulingClass', 'none')}"


def test_rehearsal_and_alarm_succeed_beside_steady_readers():
    script = f"""{BUSY_DISK}
        cold rehearsal {priority("kc-rehearse")} python3 trial
        cold alarm {priority("kc-notify")} kc-notify --test
        cold "idle alarm" ionice -c idle kc-notify --test"""
    files = {"reader": READER, "trial": TRIAL, "hook": HOOK, "kisscluster.conf": setup.kisscluster_conf()}
    lines = counted_machine.run(script, files, package.deb())
    print(*lines, sep="\n")
    assert {"rehearsal works", "alarm works"} <= set(lines)
    assert "idle alarm works" not in lines, "the disk is not busy enough to prove anything"


IDLE_GUEST = """\
import subprocess
memory = b"x" * (300 << 20)
subprocess.run(["python3", "backup"], check=True)
print(*[line for line in open("/proc/self/status") if line.startswith("VmSwap")])
"""
BACKUP = """\
import os, tempfile
from kisscluster.backup.store import checksums, write_image
with tempfile.TemporaryFile(dir="/var/tmp") as file:
    for at in range(0, 900 << 20, len(cluster := bytes(30_001))):
        write_image.write(file.fileno(), cluster, at)
    os.fsync(file.fileno())
    for at in range(0, 900 << 20, checksums.BLOCK):  # as checksums.of_file, whose hash takes minutes here
        os.pread(file.fileno(), checksums.BLOCK, at)
"""


def test_backup_through_the_page_cache_leaves_an_idle_guest_in_memory():
    """With Debian 13's defaults, and with the older way to reclaim pages and the advice of docs/guests.md."""
    script = """fallocate -l 300M /swap; chmod 600 /swap; mkswap -q /swap; swapon /swap
                python3 guest; echo n > /sys/kernel/mm/lru_gen/enabled; sysctl vm.swappiness=0; python3 guest"""
    lines = counted_machine.run(script, {"guest": IDLE_GUEST, "backup": BACKUP}, package.deb(), memory="600M")
    swapped = [int(line.split()[1]) / 1024 for line in lines if line.startswith("VmSwap")]
    print("MiB swapped out:", swapped)
    assert len(swapped) == 2 and max(swapped) < 3
