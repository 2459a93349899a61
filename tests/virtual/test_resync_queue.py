"""The short queue of a resync, on the kernel's DRBD. `make bench PART=latency` measures its effect."""

import pytest

from tests.bench import guest_latency
from tests.lab import counted_machine, drbd_common
from tests.released.offer import modules

pytestmark = pytest.mark.hours
OLD, NEW = guest_latency.OF_0_7, drbd_common.on_ssds()
RESOURCE = """resource web1 {
  device minor 1; disk /dev/ram0; meta-disk internal;
  on node1 { address 127.0.0.1:7000; }
  on node2 { address 127.0.0.2:7001; }
}"""


@pytest.mark.parametrize("nodes", [(OLD, NEW), (NEW, OLD)], ids=["old primary", "new primary"])
def test_mixed_pair_resyncs(nodes):
    (result,) = guest_latency.measure([guest_latency.WHOLE._replace(sizes=[128])], *nodes)
    assert result.speed > 15, result


def test_disk_takes_either_queue_while_it_is_up_and_then_matches_its_files():
    script = f"""busybox hostname node1; modprobe -a drbd brd; cp web1.res /etc/drbd.d; cp long {drbd_common.PATH}
        drbdadm create-md --force web1; drbdadm up web1
        for queue in short long; do
            cp $queue {drbd_common.PATH}; {modules()["drbd_queue"].APPLY}
            echo $queue $(drbdsetup show web1 | grep -Eo '(c-fill|c-plan|resync-rate).*;') $(drbdadm -d adjust web1)
        done"""
    lines = counted_machine.run(script, {"web1.res": RESOURCE, "short": NEW, "long": drbd_common.installed()})
    assert lines[-2:] == ["short resync-rate 30720k; c-plan-ahead 2; c-fill-target 320s;", "long c-fill-target 2048s;"]
