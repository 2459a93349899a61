"""A repair loses no write, and an old instance never writes again; also in a pair that is being upgraded."""

import time
from functools import partial

import pytest

from tests.lab import long_resync, package, virtual
from tests.lab.long_resync import Site
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, has_all_writes, other

pytestmark = pytest.mark.hours
DETACHED = "! drbdadm dstate {} | grep -qv ^Diskless"


@pytest.fixture(scope="module")
def new_site(shared):
    """A test that passes leaves a green pair to the next."""
    pairs = {}

    def take(volumes=virtual.SEVERAL):
        if shared.spoiled or not shared.pair or pairs.get(volumes) is not shared.pair:
            pairs[volumes] = shared.replace(lambda: long_resync.boot(volumes=volumes))
            shared.spoiled = False
        site = Site(shared.pair)
        site.go_home()
        return site
    yield take
    shared.close()


def fail_and_repair(site, node, vm):
    """The disk works again, and is not attached yet."""
    site.pair.fail_disk(node, vm, True)
    site.until(node, DETACHED.format(vm))
    site.until(other(node), f"test -e /var/lib/kisscluster/ahead/{vm}")
    site.pair.repair_disk(node, vm)


def test_guest_with_one_volume_loses_no_write_on_its_repaired_disk(shared, new_site):
    site = new_site(volumes=1)
    mark(site.pair, "node1", "web1")
    site.hold(True)
    fail_and_repair(site, "node1", "web1")
    site.type("node1", "kc-adjust web1")
    for _ in range(3):
        site.until("node1", "drbdadm cstate web1 | grep -q SyncTarget")
        site.writes("node1", "web1")
        site.power_off("node2")
        site.takes_for_dead("node1")
        site.power_on("node2")
        site.writes("node1", "web1")
        assert site.pair.acknowledged("web1") <= site.pair.counter("node2", "web1")
    site.hold(False)
    site.is_whole()
    assert marked(site.pair, "node1", "web1")


def old_instance_wakes(site, node, vm, meanwhile):
    """That node hangs while the guest runs there without a good copy. It resets itself when it wakes."""
    site.pair.pause(node)
    site.writes(other(node), vm)
    meanwhile()
    woken, writes = time.monotonic(), site.pair.counter(other(node), vm)
    site.boots[node] += 1
    site.pair.resume(node)

    def has_written():
        return len(site.pair.dots(vm).after(woken, node)) > 2  # two dots may have been on their way

    site.wait(lambda: has_written() or site.pair.boots(node) == site.boots[node], f"{node} resets itself")
    assert not has_written() and site.pair.counter(other(node), vm) >= writes
    site.has_booted(node)


def stop(site, node, vm):
    site.type(node, f"kc-vm-stop --now --timeout 5 {vm}", None)  # the silent peer confirms nothing
    site.has_demoted(node, vm)


@pytest.mark.parametrize(("state", "end"), [("resyncing", "stop"), ("migrating", "stop and reboot")])
def test_old_instance_writes_nothing_after_its_guest_has_ended_on_the_peer(shared, new_site, state, end):
    site = new_site(volumes=1 if state == "resyncing" else virtual.SEVERAL)
    site.hold(True)
    fail_and_repair(site, "node1", "web1")
    if state == "resyncing":
        site.type("node1", "kc-adjust web1")
        site.until("node1", "drbdadm cstate web1 | grep -q SyncTarget")
    else:
        site.type("node1", "systemd-run --quiet kc-migrate web1 --to node2")
        site.until("node2", "drbdadm role web1 | grep -q Primary/Primary")

    def meanwhile():
        stop(site, "node2", "web1")
        if end == "stop and reboot":
            site.reboots("systemctl reboot", "node2")
            site.writes("node2", "web2")

    old_instance_wakes(site, "node1", "web1", meanwhile)
    site.hold(False)
    site.type("node1", "kc-vm-start web1")
    site.is_whole()


def test_repaired_disk_is_not_attached_under_a_guest_with_several_volumes(shared, new_site, tmp_path):
    site = new_site()
    fail_and_repair(site, "node1", "web1")
    assert "kc-migrate web1 --to node2" in site.type("node1", "kc-adjust web1", 107)
    site.type("node1", "dd if=/dev/zero of=/dev/vg0/web1_1 bs=1M count=4 oflag=direct && drbdadm create-md web1/1")
    done = site.configure(tmp_path / "definitions", {"web1": "3M, 3M, 3M", "web2": "6M, 3M, 3M"})
    assert len(done.errors) == 1 and "kc-migrate web1 --to node2" in done.errors[0]
    assert "disk 0 grown to 6M" in done.lines[-1]
    site.pair.cable("node1", "storage", False)
    site.until("node1", "journalctl -k | grep -q 'web1: conn( Disconnecting -> StandAlone'")  # kc-adjust has run
    site.pair.cable("node1", "storage", True)
    site.writes("node1", "web1")
    site.type("node1", DETACHED.format("web1"))
    site.type("node1", "kc-migrate web1 --to node2")
    assert not site.configure(tmp_path / "definitions", {"web1": "3M, 3M, 3M"}).errors
    site.is_whole()


def upgrade_during_a_resync(site, node):
    site.new_disk()
    for vm in VMS:
        mark(site.pair, "node1", vm)
    site.upgrade(node)
    site.writes("node1")
    assert site.is_partly_resynced()
    site.hold(False)
    assert all(marked(site.pair, "node1", vm) for vm in VMS)


def test_pair_of_the_last_release_upgrades_during_a_resync_and_either_node_can_die_or_hang_meanwhile(shared):
    """node1 is the newer one. A frozen node resets itself, also without a disk."""
    site = Site(shared.replace(lambda: long_resync.boot(package.released(package.RELEASED[-1]))))

    def settle():
        site.wait(lambda: all(virtual.all_up_to_date(site.pair, node) for node in NODES), "all is in sync")
        site.go_home()
        site.wait(lambda: virtual.settled(site.pair), "the pair has settled")

    upgrade_during_a_resync(site, "node1")
    for vm, (node, *_) in VMS.items():
        settle()
        site.power_off(node)
        site.writes(other(node))
        site.power_on(node)
        settle()
        fail_and_repair(site, node, vm)
        old_instance_wakes(site, node, vm, partial(stop, site, other(node), vm))
        site.until(other(node), f"! drbdadm cstate {vm} | grep -qvE '^(Connected|SyncSource)'")
        site.type("node1", f"kc-vm-start {vm}")  # that of 0.10 can report a failure if the resync ends meanwhile
    settle()
    upgrade_during_a_resync(site, "node2")
    site.is_whole()


def test_copy_that_is_ahead_refuses_a_resync_until_a_copy_is_chosen(shared):
    """A promotion that hangs with its disk leaves that marker. Here, maintenance keeps the promotion away."""
    pair, shared.spoiled = shared.take(), True
    pair.run("node2", "kc-maintenance on")
    pair.power_off("node1")
    pair.wait(lambda: "WFConnection" in pair.run("node2", "drbdadm cstate web1").stdout, 60, "node2 is alone")
    pair.run("node2", "mkdir -p /var/lib/kisscluster/ahead && touch /var/lib/kisscluster/ahead/web1")
    pair.power_on("node1")
    pair.booted("node1")
    pair.run("node1", "kc-adjust web1")
    pair.wait(lambda: "Outdated" in pair.run("node2", "drbdadm dstate web1").stdout, 60, "node2 refuses the resync")
    for first in ("true", "drbdadm down web1"):  # the second as after a boot
        pair.run("node2", f"{first} && kc-adjust web1; test -e /var/lib/kisscluster/ahead/web1")
    pair.wait(lambda: "disagree" in pair.run("node2", "kc-status", check=False).stdout, 60, "node2 reports it")
    pair.run("node2", "kc-maintenance off")
    pair.run("node1", "kc-resolve --yes --keep node1 web1", timeout=120 * pair.slower)
    pair.wait(lambda: virtual.counts(pair, "web1", "node1"), 120 * pair.slower, "web1 runs")
    pair.wait(lambda: pair.has_equal_copies("web1"), 60 * pair.slower, "the copies are equal")
    assert has_all_writes(pair)
