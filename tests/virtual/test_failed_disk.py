"""A guest with several volumes lives through the replacement of its node's disk."""

import pytest

from tests.lab import manual_steps, setup, virtual
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, has_all_writes

pytestmark = pytest.mark.hours
SLOW = 400  # seconds; a migration takes over a minute here


def type_steps(pair, steps):
    """The laboratory has one physical disk for each guest."""
    first, second = (pair.disk_prefix + letter for letter in "bc")
    for line in (line for step in steps for line in step.lines):
        line = line.replace("/dev/disk/by-id/NEW_DISK", f"{first} {second}")
        line = line.replace("vg0; done", f"vg0 $(case $name in web1*) echo {first};; *) echo {second}; esac); done")
        for vm in VMS if manual_steps.EACH_GUEST in line else ["web1"]:
            pair.run("node2", line.replace("web1", vm), SLOW * pair.slower)


def await_guest(pair, node):
    pair.wait(lambda: virtual.counts(pair, "web2", node), SLOW * pair.slower, f"web2 runs on {node}")


def test_guest_neither_boots_nor_loses_a_write_while_its_disk_is_replaced(shared):
    pair, shared.spoiled = shared.take(), True
    standby, _poweroff, volume_group, volumes, end = manual_steps.BY_HAND["A disk"]
    pair.run("node1", "systemctl start ssh")
    mark(pair, "node2", "web2")
    for vm in VMS:
        pair.fail_disk("node2", vm, True)
    await_guest(pair, "node1")
    type_steps(pair, [standby])
    pair.run("node2", "systemctl poweroff --no-block")
    pair.wait(lambda: not pair.is_on("node2"), SLOW * pair.slower, "node2 is off")
    pair.install_empty_disks("node2")
    pair.power_on("node2")
    pair.booted_without_volumes("node2", SLOW * pair.slower)
    pair.run("node2", "until kc-status | grep -q 'disk on node2 is missing'; do sleep 2; done", SLOW * pair.slower)
    type_steps(pair, [volume_group, volumes, end])
    for node in NODES:
        pair.write(node, setup.CONFIG, setup.kisscluster_conf(**setup.SLOW, failback_after=10))
    await_guest(pair, "node2")
    pair.wait(lambda: virtual.settled(pair), SLOW * pair.slower, "the pair has settled")
    assert marked(pair, "node2", "web2") and has_all_writes(pair)
    pair.wait(lambda: all(map(pair.has_equal_copies, VMS)), 30, "the copies are equal")
