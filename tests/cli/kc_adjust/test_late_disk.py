"""kc-adjust waits for a disk that has not appeared, and takes a slow one for no failed disk."""

import shutil
import time

import pytest

from tests.cli.drbd_states import FAILED_FROZEN
from tests.cli.node import FakeNode, put

MARK = "local/missing/web1"


@pytest.fixture
def booted(node: FakeNode) -> FakeNode:
    """web1's resource is down, and only the first of its two volumes exists."""
    node.facts({"drbd/web1": None, "peer/drbd/web1": "WFConnection Secondary/Unknown UpToDate/DUnknown r"})
    (node.base / "proc").write_text("version: 8.4.11 (api:1/proto:86-101)\n")
    shutil.rmtree(node.base / "by-res/web1")
    node.answer("drbdadm", "sh-ll-dev", "echo /dev/vg0/web1; echo /dev/vg0/web1.1")
    put(node.base / "root/dev/vg0/web1", "")
    return node


def changes(node: FakeNode) -> list[str]:
    verbs = [line.split()[1] for line in node.called() if line.startswith("drbdadm")]
    return [verb for verb in verbs if verb in ("adjust", "attach", "connect", "detach")]


def test_resource_stays_down_until_all_its_volumes_exist(booted):
    done = booted.call("kc-adjust", "web1", SYSTEMD_EXEC_PID="")
    assert done.returncode == 69 and "its disk /dev/vg0/web1.1 is missing" in done.stderr
    assert booted.call("kc-adjust", "web1").returncode == 75 and not changes(booted)
    shown = booted.call("kc-status").stdout
    assert "web1: its disk on node1 is missing" in shown and "failed" not in shown
    put(booted.base / "root/dev/vg0/web1.1", "")
    assert booted.call("kc-adjust", "web1").returncode == 0 and changes(booted) == ["adjust"]
    assert not (booted.run / MARK).exists()


@pytest.mark.parametrize(("seconds", "is_overdue"), [(0, False), (120, True)])
def test_missing_disk_is_overdue_after_two_minutes(booted, seconds, is_overdue):
    booted.facts({MARK: str(int(time.clock_gettime(time.CLOCK_BOOTTIME)) - seconds)})
    booted.call("kc-adjust", "web1")
    assert ((booted.run / MARK).read_text() == "overdue\n") == is_overdue


def test_disk_that_has_vanished_in_use_is_not_waited_for(booted):
    booted.drbd("web1", "Connected Secondary/Primary Diskless/UpToDate r")
    booted.answer("drbdadm", "adjust", "exit 1")
    booted.call("kc-adjust", "web1")
    assert changes(booted) == ["adjust", "connect"] and not (booted.run / MARK).exists()
    assert "adjust web1" not in booted.call("kc-failover", "--dry-run").stderr


@pytest.mark.parametrize(("verb", "status"), [("adjust", 20), ("adjust", 124), ("get-gi", 124), ("role", 20)])
def test_secondary_is_neither_detached_nor_connected_after_a_timeout(booted, verb, status):
    put(booted.base / "root/dev/vg0/web1.1", "")
    booted.answer("drbdadm", "adjust", "exit 1")
    booted.answer("drbdadm", "role", "echo Secondary/Unknown Unconfigured")
    booted.answer("drbdadm", verb, f"exit {status}")
    assert booted.call("kc-adjust", "web1").returncode == 69
    assert set(changes(booted)) <= {"adjust"}


@pytest.mark.parametrize("verb", ["adjust", "get-gi"])
def test_guest_on_a_failed_disk_reaches_the_peer_after_a_timeout(node, verb):
    node.drbd("web1", FAILED_FROZEN)
    node.answer("drbdadm", verb, "exit 124")
    node.call("kc-adjust", "web1")
    assert changes(node)[-1] == "connect"


def test_missing_disk_starts_mdadms_timer_for_each_raid_that_waits_for_a_member(booted):
    arrays = ("md0", "clean", "1.2"), ("md126", "inactive", "external:imsm"), ("md127", "inactive", "1.2")
    for name, state, kind in arrays:
        put(booted.base / f"root/sys/block/{name}/md/array_state", state)
        put(booted.base / f"root/sys/block/{name}/md/metadata_version", kind)
    booted.call("kc-adjust", "web1")
    assert [line for line in booted.called() if "mdadm" in line] == [
        "systemctl --no-block start mdadm-last-resort@md127.timer"]
