"""node2 has died, and web1 has failed over. node2's last report hinders no command."""

import json
import os
import signal
import time
from pathlib import Path
from unittest import mock

import pytest

from kisscluster.backup.pair.guest_list import members
from kisscluster.cluster.observe.last_good_config import known_vms, save_config
from kisscluster.configure.act import Actor
from kisscluster.configure.decide.steps import AwaitStart
from tests.cli.drbd_guest import drbd_guest, take_snapshot
from tests.cli.marks import needs_root
from tests.cli.night import DAY, HOUR, Night
from tests.cli.node import SILENCE, FakeNode, put
from tests.cli.situations import call_and_node
from tests.cli.small_pair import SmallPair

pytestmark = pytest.mark.long
RAN = {"peer/local/running/web1": ""}
SENT = RAN | {"peer/local/outgoing/web1": "go"}
SHUT_DOWN = {"peer/local/leaving": ""}  # with a fence command: node2 is never fenced, and never counts as dead


def fail_over(node: FakeNode, report: dict[str, str], boots: bool = False) -> None:
    """That was an hour ago. `boots`: node2's network card answers again."""
    node.links(str(SILENCE._replace(trace=boots, silence=time.clock_gettime(time.CLOCK_BOOTTIME) - HOUR)))
    for file in (node.base / "proc", *node.base.glob("proc.*"), *node.run.glob("drbd/*")):
        text = file.read_text().replace("Connected", "WFConnection").replace("/UpToDate", "/Outdated")
        put(file, text.replace("/Secondary", "/Unknown").replace("/Primary", "/Unknown").rstrip())
    node.ahead("web1").touch()
    node.facts(report)
    if report == SHUT_DOWN:
        conf = node.etc / "kisscluster.conf"
        conf.write_text(conf.read_text().replace('fence = ""', 'fence = "false"'))
        assert not json.loads(node.call("kc-status", "--json").stdout)["peer_dead"]


@needs_root
@pytest.mark.parametrize(("report", "boots"), [(RAN, False), (SENT, True), (SHUT_DOWN, False)],
                         ids=["ran it", "sent it, and boots", "unfenced"])
def test_guest_is_stopped_backed_up_restored_and_started(tmp_path: Path, report: dict[str, str], boots: bool) -> None:
    pair = SmallPair(tmp_path, tmp_path / "store")
    node = pair.node
    pair.create("web1")
    fail_over(node, report, boots)
    node.facts({"local/stopped/web1": None, "local/running/web1": ""})
    node.answer("systemctl", "stop", f"rm -f {node.run}/local/running/web1")
    for options in ([], ["--now"], []):
        assert pair.must("kc-vm-stop", *options, "web1").stdout == "vm=web1 running=no\n"
    pair.must("kc-backup", "web1")
    pair.write("web1", "lost")
    pair.must("kc-restore", "--yes", "web1")
    assert pair.data() == {"web1": "web1"}
    with node.qemu():
        assert pair.must("kc-vm-start", "web1").stdout == "vm=web1 running=node1\n"
    assert "systemctl start kc-vm@web1.service" in node.called()


@needs_root
@pytest.mark.parametrize("report", [SENT, SHUT_DOWN], ids=["sent it", "unfenced"])
def test_running_guest_is_backed_up_snapshotted_and_rolled_back(
        node: FakeNode, target: Path, report: dict[str, str]) -> None:
    with drbd_guest(node) as guest:
        fail_over(node, report)
        before = [disk.read_bytes() for disk in guest.disks]
        assert node.call("kc-backup", "web1", str(target)).returncode == 0
        assert node.call("kc-snapshot", "--delete", "web1").returncode == 0
        assert "node2" not in node.call("kc-rollback", "--yes", "web1").stderr
        take_snapshot(node)
        guest.io(0, "write -P 2 1M 1M")
        done = node.call("kc-rollback", "--yes", "web1")
        assert done.returncode == 0 and "mib=1" in done.stdout, done.stderr
        assert [disk.read_bytes() for disk in guest.disks] == before


@needs_root
def test_running_guest_is_stopped_at_once(node: FakeNode) -> None:
    with drbd_guest(node) as guest:
        fail_over(node, RAN)
        for _ in range(2):
            assert node.call("kc-vm-stop", "--now", "web1").returncode == 0
            assert guest.process.wait(60) in (0, -signal.SIGKILL)


@pytest.mark.parametrize(("standby", "report"), [("no 1", RAN), ("yes 1", RAN), ("no 1", SHUT_DOWN)],
                         ids=["ran it", "standby", "unfenced"])
def test_night_backs_up_stopped_and_running_guests_also_in_standby(
        node: FakeNode, standby: str, report: dict[str, str]) -> None:
    night = Night(node)
    node.drbd("web1", "WFConnection Secondary/Unknown UpToDate/Outdated r")
    fail_over(node, report)
    node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1", "local/standby": standby})
    assert sorted(night.run()) == ["web1", "web3"]


def test_guest_that_was_off_on_the_peer_is_expected_to_run_and_to_have_backups(node: FakeNode) -> None:
    night = Night(node)
    night.record("backup", "web1", 5 * DAY, "/srv/backup/web1")
    night.record("backup.since", "web1", 4 * DAY)
    fail_over(node, {"peer/local/off/web1": ""})
    assert "no good backup" in night.alarms().get("web1", "")
    with mock.patch.dict(os.environ, node.environment()):
        assert members(call_and_node(node)[1])[0].runs


def test_migration_is_refused_at_once_if_the_peer_died_after_a_handover(node: FakeNode) -> None:
    fail_over(node, {"local/running/web1": "", "peer/local/outgoing/web1": "gone"})
    begun = time.monotonic()
    assert node.call("kc-migrate", "web1").returncode == 75
    assert time.monotonic() - begun < 50


def test_guest_without_a_file_is_known_until_it_is_stopped(node: FakeNode) -> None:
    with mock.patch.dict(os.environ, node.environment()):
        local = call_and_node(node)[1]
        save_config(local)
        (node.etc / "vm/web1.conf").unlink()
        fail_over(node, RAN)
        assert [vm.name for vm in known_vms(local)[0]] == ["web1", "web2"]
        assert node.call("kc-vm-stop", "web1").returncode == 0
        vms, errors = known_vms(local)
    assert ([vm.name for vm in vms], errors) == (["web2"], [])


def test_kc_configure_does_not_report_that_the_guest_runs_on_the_dead_peer(node: FakeNode) -> None:
    fail_over(node, RAN | {"local/failed/web1": ""})
    with mock.patch.dict(os.environ, node.environment()):
        words = Actor(*call_and_node(node)).take(AwaitStart(node="node1", guest="web1", iso=""))
    assert words.startswith("failed to start on node1")
