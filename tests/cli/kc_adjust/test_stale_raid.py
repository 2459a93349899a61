"""kc-adjust attaches no copy from a software RAID that has started without its last good members."""

import shutil

import pytest

from kisscluster.base.config import load
from kisscluster.base.state import State
from kisscluster.cluster.for_tools.rehearsal_inputs import fingerprint
from tests.cli.drbd_states import BOTH_SECONDARY
from tests.cli.node import FakeNode, put

ALONE = "WFConnection Secondary/Unknown UpToDate/DUnknown r"
ARRAY = "0a1b2c3d-0000-0000-0000-000000000000"
SLOTS = {"sda": 0, "sdb": 1, "sdc": 0, "sdd": 1}
STALE = "its disk on node1 has old data"


def run_array(node: FakeNode, uuid: str = ARRAY, **states: str) -> None:
    """web1's volume lies on an encrypted partition of md0. udev knows each disk's UUID."""
    block = node.base / "root/sys/class/block"
    shutil.rmtree(block, ignore_errors=True)
    for upper, lower in (("drbd11", "dm-1"), ("dm-1", "dm-0"), ("dm-0", "md0p1")):
        put(block / upper / "slaves" / lower, "")
    put(block / "md0/md0p1/partition", "1")
    (block / "md0p1").symlink_to("md0/md0p1")
    put(block / "md0/md/uuid", uuid)
    put(node.base / "root/sys/block/md0/md/array_state", "clean")
    for disk, state in states.items():
        number = f"8:{16 * list(SLOTS).index(disk)}"
        for file, text in (("state", state), ("slot", str(SLOTS[disk])), ("block/dev", number)):
            put(block / f"md0/md/dev-{disk}/{file}", text)
        put(node.base / f"root/run/udev/data/b{number}", f"E:ID_FS_UUID={uuid}\nE:ID_FS_UUID_SUB={disk * 4}")


def use(node: FakeNode, **states: str) -> None:
    node.drbd("web1", BOTH_SECONDARY)
    run_array(node, **states)
    node.call("kc-housekeeping")


def boot(node: FakeNode, *disks: str, uuid: str = ARRAY) -> None:
    node.facts({"drbd/web1": None, "peer/drbd/web1": ALONE, "local/missing/web1": None})
    (node.base / "proc").write_text("version: 8.4.11 (api:1/proto:86-101)\n")
    shutil.rmtree(node.base / "by-res/web1", ignore_errors=True)
    run_array(node, uuid, **dict.fromkeys(disks, "in_sync"))
    node.called()


def changes(node: FakeNode) -> list[str]:
    verbs = [line.split()[1] for line in node.called() if line.startswith("drbdadm")]
    return [verb for verb in verbs if verb in ("adjust", "attach", "connect", "invalidate")]


def attaches(node: FakeNode, *options: str) -> bool:
    node.call("kc-adjust", *options, "web1")
    return "adjust" in changes(node)


@pytest.fixture
def degraded(node: FakeNode) -> FakeNode:
    """Linux has dropped sdb while web1's copy was attached."""
    node.answer("drbdadm", "sh-ll-dev", "echo /dev/vg0/web1")
    put(node.base / "root/dev/dm-1", "")
    (node.base / "root/dev/vg0").mkdir()
    (node.base / "root/dev/vg0/web1").symlink_to("../dm-1")
    use(node, sda="in_sync", sdb="in_sync,write_mostly")
    use(node, sda="in_sync", sdb="faulty")
    return node


def test_array_with_only_its_dropped_member_is_not_attached(degraded):
    boot(degraded, "sdb")
    degraded.call("kc-housekeeping")
    done = degraded.call("kc-adjust", "web1", SYSTEMD_EXEC_PID="")
    assert not changes(degraded) and done.returncode == 69 and STALE in done.stderr
    shown = degraded.call("kc-status").stdout
    assert f"web1: {STALE}" in shown and "with the right disk" in shown and "kc-adjust --discard-stale web1" in shown
    assert "is missing" not in shown


def test_rehearsal_from_before_the_arrays_start_hides_no_stale_copy_and_is_repeated(degraded, monkeypatch):
    for name, value in degraded.environment().items():
        monkeypatch.setenv(name, value)
    boot(degraded, "sdb")
    degraded.facts({"local/unready/web1": "its disk is missing: there is no volume group vg0 [group]"})
    config, run = load(str(degraded.etc / "kisscluster.conf")), State(str(degraded.run))
    before = fingerprint(config, run, False)
    degraded.call("kc-adjust", "web1")
    assert STALE in degraded.call("kc-status").stdout and fingerprint(config, run, False) != before


def test_right_disk_is_attached_by_itself(degraded):
    boot(degraded, "sdb")
    assert not attaches(degraded)
    run_array(degraded, sda="in_sync")
    assert attaches(degraded) and STALE not in degraded.call("kc-status").stdout


def test_member_that_was_rebuilt_is_good_again(degraded):
    use(degraded, sda="in_sync", sdb="spare")
    use(degraded, sda="in_sync", sdb="in_sync")
    boot(degraded, "sdb")
    assert attaches(degraded)


def test_member_that_is_missing_at_a_boot_is_stale_from_the_attach_on(degraded):
    use(degraded, sda="in_sync", sdb="in_sync")
    boot(degraded, "sdb")
    assert attaches(degraded)
    boot(degraded, "sda")
    assert not attaches(degraded)


def test_dropped_member_stays_stale_after_another_has_got_its_slot(degraded):
    use(degraded, sda="in_sync", sdd="in_sync")
    boot(degraded, "sdb")
    assert not attaches(degraded)


@pytest.mark.parametrize("added", ["sda", "sdc"])
def test_disk_that_is_resynced_from_the_stale_member_is_stale_too(degraded, added):
    for disks in (["sdb"], ["sdb", added], [added]):
        boot(degraded, *disks)
        assert not attaches(degraded)


def test_members_without_a_uuid_are_told_apart_by_their_slots(degraded):
    degraded.drbd("web1", BOTH_SECONDARY)
    shutil.rmtree(degraded.base / "root/run/udev")
    degraded.call("kc-housekeeping")
    for disk, is_good in (("sdb", False), ("sda", True)):
        boot(degraded, disk)
        shutil.rmtree(degraded.base / "root/run/udev")
        assert attaches(degraded) == is_good


def test_new_array_is_attached(degraded):
    boot(degraded, "sdc", "sdd", uuid="9" + ARRAY[1:])
    assert attaches(degraded)


def test_failed_disk_that_returns_stale_only_connects(degraded):
    degraded.drbd("web1", "Connected Secondary/Primary Diskless/UpToDate r")
    run_array(degraded, sdb="in_sync")
    degraded.call("kc-housekeeping")
    degraded.called()
    done = degraded.call("kc-adjust", "web1", SYSTEMD_EXEC_PID="")
    assert changes(degraded) == ["connect"] and done.returncode == 107 and STALE in done.stderr


def test_end_of_a_split_brain_does_not_attach_a_stale_disk(degraded):
    degraded.volume_states("web1", *["StandAlone Secondary/Unknown Diskless/DUnknown r"] * 2)
    put(degraded.lib / "split-brain/web1", "")
    degraded.facts({"peer/drbd/web1": ALONE})
    run_array(degraded, sdb="in_sync")
    degraded.called()
    done = degraded.call("kc-resolve", "--keep", "node2", "--yes", "--here", "web1")
    assert not changes(degraded) and done.returncode == 107 and STALE in done.stderr


def test_stale_copy_keeps_its_marker_ahead(degraded):
    """Its meta-data are from before the marker."""
    boot(degraded, "sdb")
    degraded.ahead("web1").touch()
    degraded.answer("drbdadm", "get-gi", "echo 1234:0:0:0:1:1:0:1:0:0:0")
    assert not attaches(degraded) and degraded.ahead("web1").exists()


def test_peer_reports_a_stale_copy_and_starts_its_guest_at_once(node):
    node.drbd("web2", ALONE)
    node.facts({"peer/drbd/web2": None, "peer/local/missing/web2": "stale", "decision": "home"})
    assert "web2: its disk on node2 has old data" in node.call("kc-status").stdout
    node.tick()
    node.call("kc-failover")
    assert (node.run / "claim/web2").exists()


def test_discarded_copy_is_invalidated_before_it_is_attached(degraded):
    boot(degraded, "sdb")
    assert degraded.call("kc-adjust", "--discard-stale", "web1").returncode == 0
    assert changes(degraded) == ["invalidate", "adjust"]
    boot(degraded, "sda")
    assert not attaches(degraded)


def test_copy_that_is_not_stale_is_not_discarded(degraded):
    boot(degraded, "sda")
    degraded.call("kc-adjust", "--discard-stale", "web1")
    assert changes(degraded) == ["adjust"]


def test_copy_stays_stale_after_a_dry_run_or_a_failed_invalidate(degraded):
    boot(degraded, "sdb")
    done = degraded.call("kc-adjust", "--dry-run", "--discard-stale", "web1")
    assert done.returncode == 0 and done.stdout.endswith("kc-adjust web1\n") and STALE not in done.stderr
    assert degraded.call("kc-adjust", "--first-copy", "--discard-stale", "web1").returncode == 2
    degraded.answer("drbdadm", "invalidate", "exit 20")
    assert not attaches(degraded, "--discard-stale") and not attaches(degraded)


@pytest.mark.parametrize("peer", [None, ALONE.replace("UpToDate", "Outdated")])
def test_copy_is_not_discarded_without_a_good_one_on_the_peer(degraded, peer):
    boot(degraded, "sdb")
    degraded.facts({"peer/drbd/web1": peer})
    assert degraded.call("kc-adjust", "--discard-stale", "web1").returncode == 107 and not changes(degraded)


def test_copy_that_was_ahead_is_discarded_only_after_the_peer_has_accepted_the_loss(degraded):
    boot(degraded, "sdb")
    degraded.ahead("web1").touch()
    done = degraded.call("kc-adjust", "--discard-stale", "web1")
    assert done.returncode == 107 and "kc-resolve web1" in done.stderr and not changes(degraded)
    degraded.facts({"peer/ahead/web1": ""})
    assert attaches(degraded, "--discard-stale") and not degraded.ahead("web1").exists()
