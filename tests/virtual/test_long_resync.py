"""Ordinary events during a resync that lasts hours. Four guests have three volumes, of which only the first is left."""

from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.lab import long_resync, setup
from tests.lab.long_resync import BAD, GOOD, Site
from tests.lab.pair import NODES, VMS, other

STORE = "/var/backups/guests"
END_WAIT = ('until journalctl -b -t kc-leave | grep -q "the shutdown waits"; do sleep 2; done; '
            'pkill -KILL -f "kc-failove[r] --leave"')
AWAY = "web2"  # its home node has the incomplete copy


@pytest.fixture(scope="module")
def sites(shared):
    with long_resync.four_guests():
        yield {}
        shared.close()


@pytest.fixture
def site(shared, sites, cause):
    """The events follow each other in one resync. After a failure, or after its end, a new pair begins another."""
    if shared.spoiled or cause not in sites or sites[cause].pair is not shared.pair:
        sites[cause] = Site(shared.replace(long_resync.boot))
        cause(sites[cause])
        shared.spoiled = False
    return sites[cause]


def reboot(site, node):
    """The good node's shutdown waits for the resync. DRBD forecasts no end for a held one, so that is cut short."""
    if node == GOOD:
        site.type(node, f"systemd-run --quiet --property=DefaultDependencies=no sh -c '{END_WAIT}'")
    site.reboots("systemctl reboot", node)


def power_loss(site, node):
    site.power_off(node)
    site.takes_for_dead(other(node))
    if node == GOOD:
        assert f"reconnect {GOOD} or switch it on" in site.type(BAD, "kc-status", 1)
    else:
        site.writes(GOOD)
    site.power_on(node)


def hang(site, node):
    site.pair.pause(node)
    site.takes_for_dead(other(node))
    if node == BAD:
        site.writes(GOOD)
    site.pair.resume(node)


def restart_waits(site, node, way_out):
    """A guest that runs is left alone. After a stop, it waits while the good node takes no guests."""
    site.until(other(node), "grep -q ^all /run/kisscluster/decision")
    site.writes(GOOD)
    site.type(GOOD, f"kc-vm-stop {AWAY}")
    site.type(BAD, f"kc-vm-start {AWAY}", 75 if node == GOOD else 0)
    for each in NODES if node == GOOD else ():
        shown = site.type(each, "kc-status", 1)
        assert f"{AWAY}: not running: its only good copy is on {GOOD}" in shown and way_out in shown


def lost_lan(site, node):
    site.pair.cable(node, "production", False)
    restart_waits(site, node, "or check its cable and its switch port")
    site.pair.cable(node, "production", True)


def standby(site, node):
    site.type(node, "kc-standby on")
    restart_waits(site, node, "or end that standby")
    site.type(node, "kc-standby off")


def low_battery(site, node):
    """As upsmon calls it."""
    site.reboots("kc-power --low", *(NODES if node == "both" else [node]))


def storage_cable(site, node):
    site.pair.cable(node, "storage", False)
    site.until(GOOD, "! grep -q -e cs:Connected -e cs:Sync /proc/drbd")
    site.writes(GOOD)
    site.pair.cable(node, "storage", True)


def power_cut(site, first):
    site.power_off(*NODES)
    site.power_on(first)
    site.takes_for_dead(first)
    site.power_on(other(first))


def stop_and_start(site, node):
    for vm in ("web1", AWAY):
        site.type(node, f"kc-vm-stop {vm}")
        assert f"running={GOOD}" in site.type(node, f"kc-vm-start {vm}")


def saved_counts(site, backup):
    lines = (f"qemu-img convert {backup}/disk{volume}.qcow2 /run/raw && busybox xxd -p -l 516 /run/raw"
             for volume in range(site.pair.written))
    return [setup.count_on(bytes.fromhex(site.type(GOOD, line))) for line in lines]


def back_up(site, node, folder, refusal):
    line = f"kc-backup {AWAY} {folder}"
    if node == BAD:
        assert refusal in site.type(BAD, f"! {line} && rmdir {folder}")
    site.type(node, line if node == GOOD else f"ssh {GOOD} {line}")


def backup(site, node):
    """Of a running guest and of a stopped one. Both are read from the good copy."""
    site.pair.both(f"systemctl start ssh; rm -rf {STORE}; mkdir -p {STORE}/running {STORE}/stopped")
    before = site.pair.acknowledged(AWAY)
    back_up(site, node, f"{STORE}/running", f"runs on {GOOD}")
    saved = saved_counts(site, f"{STORE}/running/{AWAY}_*")
    assert before <= min(saved) <= max(saved) <= site.pair.counter(GOOD, AWAY)
    site.type(node, f"kc-vm-stop {AWAY}")
    back_up(site, node, f"{STORE}/stopped", "no good copy")
    assert saved_counts(site, f"{STORE}/stopped/{AWAY}_*") == site.pair.counters(GOOD, AWAY)
    site.type(node, f"kc-vm-start {AWAY}")


def restore(site, node):
    """It writes every block, and so ends that guest's resync."""
    site.pair.both(f"systemctl start ssh; rm -rf {STORE}; mkdir -p {STORE}")
    site.type(GOOD, f"kc-vm-stop {AWAY} && kc-backup {AWAY} {STORE} && kc-vm-start {AWAY}")
    site.type(GOOD, f"tar -c {STORE} | ssh {BAD} tar -x -C /")
    saved = saved_counts(site, f"{STORE}/{AWAY}_*")
    site.writes(GOOD, AWAY)
    site.type(node, f"kc-vm-stop {AWAY} && kc-restore --yes {STORE}/{AWAY}_*")
    assert site.pair.counters(GOOD, AWAY) == saved and site.pair.has_equal_copies(AWAY)
    site.pair.restart_count(AWAY, min(saved))
    site.type(node, f"kc-vm-start {AWAY}")
    site.writes(BAD, AWAY)
    site.new_disk(AWAY)


def grow(site, vm):
    with TemporaryDirectory() as folder:
        done = site.configure(Path(folder, "definitions"), {vm: "6M, 3M, 3M"})
    assert not done.errors
    return " ".join(done.lines)


def larger_disk(site, node):
    """kc-configure takes its steps on both nodes, wherever it is typed. The guest's home node leads them.

    DRBD must find its meta-data after a boot, although they are not at the end of the logical volume.
    """
    vm = "web1" if node == GOOD else AWAY
    assert "it can grow only when in sync" in grow(site, vm)
    site.waiting.append(vm)
    power_loss(site, node)


def end(site, _):
    """The pair becomes green by itself, and the disks that have waited can grow."""
    site.finish()
    for vm in site.waiting:
        grow(site, vm)
        sizes = site.pair.both(f"cat /sys/block/drbd{VMS[vm].minor}/size")
        assert all(int(size) * setup.SECTOR >= 6 << 20 for size in sizes)
    site.writes(GOOD)
    site.is_whole()


ON_EITHER_NODE = (reboot, power_loss, hang, lost_lan, standby, low_battery, power_cut, stop_and_start, backup, restore)
CASES = [(Site.new_disk, event, node) for event in ON_EITHER_NODE for node in NODES]
CASES += [(Site.new_disk, storage_cable, GOOD), (Site.new_disk, low_battery, "both")]
CASES += [(Site.new_disk, larger_disk, node) for node in NODES]
CASES += [(Site.new_disk, end, "")]
CASES += [(Site.crash, event, node) for event in (reboot, power_loss, power_cut) for node in NODES]
CASES += [(Site.crash, end, "")]
MAIN = {"new_disk-reboot-node1", "new_disk-standby-node1", "new_disk-restore-node2", "new_disk-end"}


def marked(cause, event, node):
    name = f"{cause.__name__}-{event.__name__}-{node}".rstrip("-")
    return pytest.param(cause, event, node, id=name, marks=pytest.mark.hours if name in MAIN else pytest.mark.rare)


@pytest.mark.parametrize(("cause", "event", "node"), [marked(*case) for case in CASES])
def test_guests_stay_on_the_good_copy_and_lose_no_write(site, shared, event, node):
    event(site, node)
    if event is end:
        shared.spoiled = True
    else:
        site.still_resyncs()
