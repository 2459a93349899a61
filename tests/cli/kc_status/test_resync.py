"""kc-status and kc-metrics while a guest's disks are not mirrored."""

import json
import os

import pytest

from tests.cli.drbd_states import PRIMARY_ALONE
from tests.cli.node import DEAD, FakeNode, put

SOURCE = "SyncSource Primary/Secondary UpToDate/Inconsistent r"
TARGET = "SyncTarget Secondary/Primary Inconsistent/UpToDate r"
GIB = 1 << 20  # in KiB


def row(node: FakeNode, vm: str) -> str:
    return next(line for line in node.call("kc-status").stdout.splitlines() if line.startswith(f"  {vm}"))


@pytest.fixture
def in_resync(node: FakeNode) -> FakeNode:
    """Each guest gets half of 100 MiB/s."""
    node.drbd("web1", SOURCE, 750 * GIB)
    node.drbd("web2", TARGET, 15 * GIB)
    node.facts({"local/running/web1": "", "peer/local/running/web2": "", "peer/drbd/web2": SOURCE})
    node.progress("web1", "25.1% (768000/1024000)M", "4:16:00 speed: 51,200 (50,112) K/sec")
    node.progress("web2", "40.1% (15360/25600)M", "0:05:07 speed: 51,200 (50,112) want: 61,440 K/sec")
    return node


def test_status_shows_the_resync_progress_of_each_guest_and_the_total(in_resync: FakeNode) -> None:
    shown = in_resync.call("kc-status").stdout
    assert "\n  resync    2 guests: 765.0 GiB left at 100.0 MiB/s, about 2.2 h\n" in shown
    assert "UpToDate/Inconsistent  resync at 25 %: 750.0 GiB left, about 2.2 h\n" in shown
    assert "Inconsistent/UpToDate  resync at 40 %: 15.0 GiB left, about 5 min\n" in shown
    in_resync.facts({"peer/local/stopped/web2": "yes 1", "peer/local/running/web2": None})
    assert row(in_resync, "web2").endswith("stopped by the administrator, resync at 40 %: 15.0 GiB left, about 5 min")


def test_json_and_metrics_include_the_resync_progress(in_resync: FakeNode) -> None:
    facts = json.loads(in_resync.call("kc-status", "--json").stdout)
    assert facts["vms"][1]["resync"] == {"state": "running", "percent": 40, "bytes_left": 15 << 30,
                                         "bytes_per_second": 50 << 20, "seconds_left": 307}
    assert (facts["resync"]["guests"], facts["resync"]["seconds_left"]) == (2, 7834)
    metrics = in_resync.call("kc-metrics").stdout
    assert f'kisscluster_guest_resync_left_bytes{{guest="web2"}} {15 << 30}\n' in metrics
    assert 'kisscluster_guest_resync_left_seconds{guest="web1"} 7834\n' in metrics


def test_status_shows_no_progress_without_a_resync(node: FakeNode) -> None:
    facts = json.loads(node.call("kc-status", "--json").stdout)
    assert facts["resync"] == facts["vms"][0]["resync"] == {}
    assert "resync" not in node.call("kc-status").stdout + node.call("kc-metrics").stdout


def test_disk_with_a_dead_peer_is_shown_as_not_mirrored_with_time_and_size(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", PRIMARY_ALONE, 120 << 10)
    node.facts({"local/running/web1": ""})
    node.ahead("web1").touch()
    put(node.lib / "same/web1", "")
    os.utime(node.lib / "same/web1", (1_700_000_000, 1_700_000_000))
    assert row(node, "web1").endswith("UpToDate/Outdated  not mirrored (since 2023-11-14 22:13, 120 MiB)")
