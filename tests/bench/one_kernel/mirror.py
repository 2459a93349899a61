"""Both nodes of a pair in one kernel: their disks, the storage link, and a DRBD resource for each guest."""

import re
import subprocess
import time
from pathlib import Path

import hard_disk

MIB = 1 << 20
ADDRESSES = "127.0.0.1", "127.0.0.2"
PEER = 100  # the second node's first minor
SPACING = 100 << 30  # bytes from one logical volume to the next
LINK = "984mbit"  # 1 Gbit/s, without the 24 bytes of each frame that tc does not count


def shell(script):
    subprocess.run(["sh", "-e"], input=script.encode(), check=True)


def ssds(keep_data):
    """Each works on two requests of up to 64 KiB at once, for 0.25 ms: 500 MiB/s, or 8,000 small requests a second."""
    shell("modprobe null_blk nr_devices=2 gb=4096 max_sectors=2048 irqmode=2 completion_nsec=250000 hw_queue_depth=2 "
          f"memory_backed={keep_data:d}")
    for queue in Path("/sys/block").glob("nullb*/queue"):
        for name, value in {"scheduler": "mq-deadline", "nr_requests": "64", "max_sectors_kb": "64"}.items():
            (queue / name).write_text(value)
    return ["/dev/nullb0", "/dev/nullb1"]


def hard_disks():
    shell("modprobe nbd nbds_max=2 max_part=0")
    return [hard_disk.attach(f"nbd{node}") for node in (0, 1)]


def plug_link():
    """Each direction has Debian's default queue."""
    shell("ip link set lo mtu 1500; tc qdisc add dev lo root handle 1: prio")
    for band, address in enumerate(ADDRESSES, 1):
        shell(f"""tc qdisc add dev lo parent 1:{band} handle 1{band}: tbf rate {LINK} burst 128k latency 1s
                  tc qdisc add dev lo parent 1{band}:1 fq_codel
                  tc filter add dev lo parent 1: protocol ip u32 match ip dst {address}/32 flowid 1:{band}""")


def volume(minor):
    return f"/dev/mapper/volume{minor}"


def set_up(disks, sizes, options):
    """All guests are primary on the first node. `sizes`: MiB. `options`: drbdsetup's, for each node and section."""
    shell("modprobe dm-mod; modprobe drbd usermode_helper=/bin/true")
    shell(f"modprobe brd rd_nr={2 * len(sizes)} rd_size=1024")
    shell("drbdmeta --force 0 v08 /dev/ram0 flex-external create-md --peer-max-bio-size=1M >/dev/null 2>&1")
    plug_link()
    tables, commands, new_meta_data = [], [], Path("/dev/ram0").read_bytes()
    for guest, size in enumerate(sizes):
        for node in (0, 1):
            minor, meta = PEER * node + guest, f"/dev/ram{2 * guest + node}"
            ends = " ".join(f"{ADDRESSES[end]}:{7000 + guest}" for end in (node, 1 - node))
            tables += [f"volume{minor},,,,0 {size * MIB // 512} linear {disks[node]} {guest * SPACING // 512}"]
            Path(meta).write_bytes(new_meta_data)
            commands += [f"drbdsetup-84 new-resource r{minor}; drbdsetup-84 new-minor r{minor} {minor} 0",
                         f"drbdsetup-84 attach {minor} {volume(minor)} {meta} flexible {options[node]['disk']}",
                         f"drbdsetup-84 connect r{minor} {ends} --protocol=C {options[node]['net']}"]
    shell("\n".join([f"dmsetup --noudevsync create --concise '{';'.join(tables)}'; dmsetup mknodes", *commands]))
    until("cs:Connected", 2 * len(sizes))
    drbdsetup("new-current-uuid --clear-bitmap", range(len(sizes)))
    until("UpToDate/UpToDate", 2 * len(sizes))
    drbdsetup("primary", range(len(sizes)))


def drbdsetup(command, guests):
    shell("; ".join(f"drbdsetup-84 {command} {guest}" for guest in guests))


def status():
    return Path("/proc/drbd").read_text()


def until(state, count):
    end = time.monotonic() + 600
    while status().count(state) != count:
        assert time.monotonic() < end, status()
        time.sleep(0.1)


def counter(name, guests):
    """MiB, from the first node's lines in /proc/drbd."""
    found = dict(re.findall(rf"^ *(\d+): cs:.*\n.* {name}:(\d+)", status(), re.M))
    return sum(int(found[str(guest)]) for guest in guests) / 1024
