"""The guests of a booting node share one slow disk. The kernel attaches one volume at a time, and calls time out."""

import pytest

from kisscluster.cluster.decide.drbd_config import OPTIONS
from tests.lab import counted_machine, package, setup

GUESTS, MILLISECONDS = 20, 60  # for a request, as on a hard disk during a RAID's rebuild
SECTORS = (2048 << 11, 8 << 11, 8 << 11)  # of each guest's volumes
RESOURCE = """resource web{number} {{ protocol C; {options} {volumes}
  on node1 {{ address 127.0.0.1:{port}; }} on node2 {{ address 127.0.0.2:{port}; }} }}
"""
# kc-failover queues kc-adjust for each resource that is not up, or does not seek its peer
TICKS = """
import argparse, collections, threading, time
from kisscluster.base import run
from kisscluster.base.cli import Call
from kisscluster.cluster.commands import kc_adjust
from kisscluster.cluster.observe import kernel
run.MAX_POLL = 0.5  # saves the emulator time
options = dict(config="", run_dir="/run", dry_run=False, verbose=False, quiet=True, timeout=kc_adjust.main.timeout)
call, began = Call("kc-adjust", argparse.Namespace(**options)), time.monotonic()
for tick in range(30):
    up = [name for name, disk in kernel.read().items() if disk.connection != "StandAlone"]
    names = [name for name in kernel.minors(kernel.by_res()) if name not in up]
    threads = [threading.Thread(target=kc_adjust.adjust, args=(call, name, True)) for name in names]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    states = collections.Counter(one.disk for disk in kernel.read().values() for one in disk.volumes)
    print(f"after {time.monotonic() - began:.0f} s: {dict(states)}", flush=True)
    if not names:
        break
    time.sleep(10)
"""
# A first attach writes much more, so each volume gets the meta-data of one that was in use
SCRIPT = f"""
hostname node1; modprobe -a drbd dm-mod; cp drbd.conf /etc
modprobe null_blk nr_devices=1 gb=200 memory_backed=1 cache_size=256 fua=0 irqmode=2 hw_queue_depth=1 \
    completion_nsec={MILLISECONDS}000000
echo mq-deadline > /sys/block/nullb0/queue/scheduler
dmsetup create --noudevsync --concise "$(cat tables)"
(drbdadm create-md --force web0; drbdadm up web0; drbdadm down web0) &> /dev/null
for number in $(seq 0 {GUESTS - 1}); do
    mkdir -p /dev/drbd/by-res/web$number
    for volume in 0 1 2; do
        minor=$((3 * number + volume)) end=$(($(cat /sys/block/dm-$volume/size) / 256 - 1))
        ln -s ../../../drbd$minor /dev/drbd/by-res/web$number/$volume
        dd if=/dev/dm-$volume of=/dev/dm-$minor bs=128k skip=$end seek=$end oflag=direct status=none
    done
done
python3 ticks
"""


@pytest.mark.hours
def test_twenty_guests_of_three_volumes_are_all_attached_on_a_slow_disk():
    conf = "global { usage-count no; disable-ip-verification; } common { disk { al-extents 6433; } }\n"
    options = OPTIONS.replace("connect-int 1;", "connect-int 120;").replace(setup.HANDLER, "true")
    tables, start = [], 0
    for number in range(GUESTS):
        volumes = ""
        for volume, size in enumerate(SECTORS):
            minor = len(tables)
            volumes += f"volume {volume} {{ device minor {minor}; disk /dev/dm-{minor}; meta-disk internal; }} "
            tables.append(f"disk{minor},,{minor},rw,0 {size} linear /dev/nullb0 {start}")
            start += size
        conf += RESOURCE.format(number=number, options=options, volumes=volumes, port=7800 + number)
    lines = counted_machine.run(SCRIPT, {"drbd.conf": conf, "tables": ";".join(tables), "ticks": TICKS}, package.deb())
    print(*lines, sep="\n")
    assert any("within" in line for line in lines), "the disk is too fast to show anything"
    assert lines[-1].endswith(f"{{'Inconsistent': {3 * GUESTS}}}")  # the state of a new volume
