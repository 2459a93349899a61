"""The steps of a node's shutdown. tests/scenario plays whole shutdowns."""

import pytest

from kisscluster.base import clock
from kisscluster.cluster.migration import leaving
from kisscluster.cluster.migration.leaving import Wait
from tests.unit.facts import PEER_PRIMARY, PRIMARY
from tests.unit.files_node import FilesNode


def test_node_shutdown_leaves_less_time_for_migrations_if_a_running_guest_has_a_long_stop_timeout(
        node1: FilesNode) -> None:
    node1.call.timeout = 3600
    node1.guest("web1", keys="stop_timeout = 900\n")
    idle = leaving.Deadline(node1.call).end - clock.boottime()
    node1.facts({"local/running/web1": ""})
    seconds = leaving.Deadline(node1.call).end - clock.boottime()
    assert seconds + 900 < 1800 and seconds < idle, "systemd forces the shutdown after 30 minutes"
    assert float(node1.run.read("deadline/leave") or "") == pytest.approx(clock.boottime() + seconds, abs=1)


@pytest.mark.parametrize(("seconds", "is_over"), [(100, False), (-30, False), (-61, True)])
def test_shutdown_stops_waiting_a_minute_after_the_deadline_of_a_battery(
        node1: FilesNode, seconds: int, is_over: bool) -> None:
    node1.call.timeout = 1500
    node1.facts({"deadline/power": f"{clock.boottime() + seconds}", "local/outgoing/web1": "go"})
    assert leaving.Deadline(node1.call).is_over() is is_over


@pytest.mark.parametrize(("disk", "disconnected"), [
    (PEER_PRIMARY, True), (PRIMARY, False), ("SyncTarget Secondary/Primary Inconsistent/UpToDate r", True),
    ("PausedSyncT Secondary/Secondary Inconsistent/UpToDate r", True),
    ("SyncTarget Primary/Secondary Inconsistent/UpToDate r", False),
    ("SyncSource Secondary/Primary UpToDate/Inconsistent r", False)])
def test_node_shutdown_disconnects_a_disk_that_receives_a_resync_or_whose_guest_runs_on_the_peer(
        node1: FilesNode, disk: str, disconnected: bool) -> None:
    node1.drbd(disk)
    node1.facts({"peer/ahead/web1": ""})
    leaving.disconnect_disks(node1.call, node1.local, [node1.guest("web1")])
    assert any("disconnect" in line for line in node1.programs) is disconnected


@pytest.mark.parametrize(("facts", "resync_gib", "waits"), [
    ({"peer/local/lan": "gone"}, 0, True), ({}, 10, True), ({}, 2000, False),
    ({"hung/web1": "sda"}, 0, False), ({"hung/web1": "sda", "local/outgoing/web1": "go"}, 0, False),
    ({"peer/local/hung/web1": "sda"}, 0, False), ({"local/missed/web1": "none: its disk is held open by dd"}, 0, False),
])
def test_shutdown_waits_only_90_seconds_for_a_fault_that_rarely_passes(
        node1: FilesNode, monkeypatch: pytest.MonkeyPatch, facts: dict[str, str], resync_gib: int, waits: bool) -> None:
    node1.guest("web1")
    node1.drbd("Connected Primary/Secondary UpToDate/UpToDate r")
    if resync_gib:
        node1.drbd("SyncSource Primary/Secondary UpToDate/Inconsistent r", f"oos:{resync_gib << 20}\n\tspeed: 100,000")
    node1.facts({"local/running/web1": "", "local/leaving": "", "local/outgoing/web2": "go",
                 "deadline/leave": f"{clock.boottime() + 1500}", **facts})
    monkeypatch.setattr("kisscluster.hypervisor.qemu.Process.gone", lambda *_: False)
    monkeypatch.setattr("kisscluster.cluster.observe.disk_holders.refusal", lambda _: "held")
    wait = Wait(node1.call)

    def continues_at(seconds: float) -> bool:
        monkeypatch.setattr(clock, "monotonic", lambda: seconds)
        return wait.continues()
    assert continues_at(0)
    node1.run.remove("local/outgoing/web2")
    assert [continues_at(seconds) for seconds in (1, 90, 91)] == [True, True, waits]
