"""A second fault while the volumes of a guest are in different states. The simulator's DRBD has no volumes."""

import random
import time

import pytest

from tests.lab import setup, virtual
from tests.lab.pair import NODES, VMS
from tests.scenario import language, real

pytestmark = pytest.mark.hours
HEAD = """title: Unequal volumes
group: Disks
happens: the guest continues, or boots
admin: nothing
survived: yes
config: failback=manual

never node1 resets
never node2 resets
"""
FAIL = "fail disk node1 web1\nwithin 2 web1 is ahead on node2\n"
ONE_RESYNCS = """type {} until test "$(drbdadm dstate web1 | cut -c1 | xargs)" = "I U U"; do sleep 2; done\n"""
RESUME = "type {} drbdadm resume-sync web1/0 || true\n"  # a boot has done so
# DRBD can stall if the peer connects while a disk is attached: see test_stalled_resync.py
MEND = "within 20 web1 is Connected on node1\nmend disk node1 web1\n"
# How web1 gets into each state, and out of it
STATES = {
    "failed": (f"{FAIL}within 2 web1 is Diskless on node1\n", MEND),
    "not detached yet": (
        f"type node1 systemctl mask kc-outdate@web1 && sync\n{FAIL}",
        f"{MEND}type node1 systemctl unmask kc-outdate@web1\n"),
    "second copy resyncs": (
        "type node1 drbdadm pause-sync web1/0\ntype node2 drbdadm invalidate web1/0\n" + ONE_RESYNCS.format("node2"),
        RESUME.format("node1")),
}
FAULTS = {
    "cable": ("unplug node1 storage\n", "plug node1 storage\n"),
    "node1": ("power off node1\n", "power on node1\n"),
    "node2": ("power off node2\n", "power on node2\n"),
    "both": ("power off node1\npower off node2\n", "power on node1\npower on node2\n"),
}
# Where web1 runs during the fault, by the node with the whole copy
MEANWHILE = {"node1": {"cable": "node1", "node2": "node1"}, "node2": {"node1": "node2"}}
# Scenarios have the other faults after a detach. The peer's reboot before a detach has a test of its own.
CASES = [(state, fault) for state in STATES for fault in FAULTS
         if (state != "failed" or fault == "both") and (state, fault) != ("not detached yet", "node2")]
# `make worlds` plays each state once. During a resync, the node with the only whole copy dies.
MAIN = {("failed", "both"), ("not detached yet", "cable"), ("second copy resyncs", "node1")}


@pytest.fixture
def play(tmp_path):
    def run(pair, steps):
        (file := tmp_path / "volumes.scenario").write_text(HEAD + steps)
        print(real.run(language.load(file), pair))
    return run


@pytest.mark.parametrize(("state", "fault"), [
    pytest.param(*case, marks=() if case in MAIN else pytest.mark.rare) for case in CASES])
def test_guest_survives_a_second_fault(shared, play, state, fault):
    (begin, end), (harm, repair) = STATES[state], FAULTS[fault]
    where = MEANWHILE["node1" if state == "second copy resyncs" else "node2"].get(fault, "none")
    play(shared.take(any_config=True),
         f"{begin}for 1 web1 runs on node1\n{harm}wait 4\nfor 5 web1 runs on {where}\n{repair}"
         f"within 20 web1 runs on one\nwithin 20 node1 sees storage=up,starting=no\n"
         f"{end}within 30 healthy\n")


def test_guest_on_a_partly_failed_copy_stays_frozen_after_the_peers_reboot_until_its_node_is_reset(shared, play):
    pair = shared.take(any_config=True)
    play(pair, f"""{STATES["not detached yet"][0]}power off node2
within 3 web1 is frozen on node1
within 15 web1 is StandAlone on node1
power on node2
within 20 node1 says only a part of its disk is good on node1
type node1 [107] kc-adjust web1
for 8 web1 is frozen on node1
power off node1
within 10 web1 runs on node2
power on node1
within 20 node1 sees storage=up,starting=no
{STATES["not detached yet"][1]}within 30 healthy
""")


def test_rebooted_peer_gets_the_frozen_write_to_a_later_volume(shared, play):
    """Its DRBD connects before it can yield, and a damage is on record. The scenario's end compares all volumes."""
    write = "echo new | dd of=/dev/drbd/by-res/web1/2 bs=4k seek=9 conv=sync oflag=direct"
    pair = shared.take(any_config=True)
    pair.write("node1", "/var/lib/kisscluster/past/compare/web1", f"{time.time():.0f} 1 block of 4 KiB differs\n")
    play(pair, f"""type node2 rm /etc/systemd/system/*.wants/kisscluster.target && sync
ping address off
type node1 setsid -f sh -c 'while ping -c1 -W0.2 10.0.0.2; do :; done; {write}' > /dev/null 2>&1
power off node2
within 3 web1 is frozen on node1
power on node2
type node2 until drbdadm adjust web1; do sleep 1; done
within 10 web1 runs on node1
ping address on
type node2 systemctl enable --now kisscluster.target
within 30 healthy
type node1 journalctl -k | grep 'drbd210: No resync, but'
""")
    assert pair.data("node2", "web1", 2)[9 << 12:].startswith(b"new")


def test_rebooted_peer_leaves_a_frozen_guest_frozen_while_its_node_is_unheard(shared, play):
    play(shared.take(any_config=True), """never web1 runs on node2
type node1 systemctl stop kc-heartbeat
power off node2
within 5 web1 is frozen on node1
power on node2
within 20 web1 is StandAlone on node2
for 10 web1 is frozen on node1
type node1 sh -c '! drbdadm get-gi web1 | cut -d: -f2 | grep [^0]'
type node1 systemctl start kisscluster.target
within 15 web1 runs on node1
within 40 healthy
""")


def test_guest_boots_on_the_newer_copy_that_no_marker_shows(shared, play):
    """Without kc-failover, as in a shutdown, node2 does not set `ahead` when node1's disk fails."""
    play(shared.take(any_config=True), """type node1 systemctl mask --runtime --now kc-failover.service
type node2 systemctl mask --runtime --now kc-failover.service
fail disk node1 web1
within 5 web1 is Primary on node1
for 4 web1 runs on node1
type node2 test ! -e /var/lib/kisscluster/ahead/web1
power off node2
power off node1
mend disk node1 web1
unplug node1 storage
wait 2
never web1 runs on node1
power on node1
power on node2
within 30 web1 runs on node2
within 5 web2 runs on node2
plug node1 storage
within 40 healthy
""")


def test_failover_completes_a_promotion_that_is_killed_after_the_first_volume(shared, play):
    pair = shared.take()
    pair.write("node2", "/usr/local/sbin/drbdadm", """#!/bin/sh
        [ "$*" = "primary web1" ] || exec /usr/sbin/drbdadm "$@"
        /usr/sbin/drbdadm primary web1/0 && rm $0 && kill -KILL $PPID""", 0o755)
    play(pair, "power off node1\nwithin 10 web1 runs on node2\ntype node2 test ! -e /usr/local/sbin/drbdadm\n"
               "power on node1\nwithin 30 healthy\n")


def test_guest_with_an_added_volume_survives_a_pulled_cable_and_a_crash_of_its_qemu(shared, play):
    """The new volume is secondary until the guest's next start."""
    pair = shared.take(volumes=2)
    shared.spoiled = True
    setup.write_resources(pair, {"web1": virtual.DISKS["web1"]}, volumes=3)
    pair.both("lvcreate --yes --size=4m --name=web1_2 vg0 && drbdadm create-md --force web1/2")
    pair.run("node1", "kc-adjust web1")
    pair.run("node2", "drbdadm disconnect --force web1 && kc-adjust web1")
    pair.wait(lambda: pair.run("node1", "drbdadm cstate web1").stdout.split() == ["Connected"] * 3,
              30 * pair.slower, "all three volumes are connected")
    pair.run("node1", "drbdadm new-current-uuid --clear-bitmap web1/2")
    play(pair, """
within 10 healthy
unplug node1 storage
within 4 web1 is Outdated on node2
for 3 web1 runs on node1
plug node1 storage
within 20 healthy
within 0 not web1 is Primary on node1
kill node1 qemu web1
within 10 web1 is Primary on node1
for 3 web1 runs on node1
within 10 healthy
""")


@pytest.mark.rare
def test_every_guest_returns_after_each_of_ten_power_cuts(shared, play):
    pair, rng = shared.take(), random.Random(1)
    shared.spoiled = True
    for number, delay in enumerate((0, 0.5, 1, 2, 3, 4, 6, 9, 15, 30)):
        if number % 3 == 1:  # its home node then starts a guest whose disk was primary on the peer
            vm = rng.choice(list(VMS))
            pair.run(pair.dots(vm).last().node, f"kc-migrate {vm}", virtual.BOOT)
        pair.power_off(*NODES)
        first, second = rng.sample(NODES, 2)
        pair.switch_on(first)
        time.sleep(delay * pair.slower)
        pair.switch_on(second)
        for node in NODES:
            pair.booted(node)
        play(pair, "within 30 healthy\n")
