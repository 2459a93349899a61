"""The node that a drill resets: what it checks first, and the order of its steps."""

import fcntl
import os
import time
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.state import State
from kisscluster.drill import lead
from kisscluster.drill.session import failed
from tests.cli.node import FakeNode, put

MDSTAT = Path(__file__).parents[2] / "samples/mdstat"


@pytest.mark.parametrize(("sample", "status"), [("failed", 107), ("rebuild", 107), ("check", 0), ("container", 0)])
def test_drill_refuses_while_a_software_raid_is_degraded(pair: FakeNode, sample: str, status: int) -> None:
    put(pair.base / "root/proc/mdstat", (MDSTAT / sample).read_text())
    done = pair.call("kc-drill", "-n")
    assert done.returncode == status and ("on node1, a software RAID is degraded" in done.stderr) == bool(status)


def test_drill_refuses_during_a_backup(pair: FakeNode) -> None:
    pair.facts({"lock/web1:backup": ""})
    with (pair.run / "lock/web1:backup").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "busy with a job for web1" in pair.call("kc-drill", "--yes").stderr


def test_drill_marks_the_guests_that_it_migrates_so_that_they_do_not_fail_back(
        pair: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    def migrate(_: str, name: str, timeout: float) -> MagicMock:
        pair.facts({f"local/kept/{name}": ""})
        return MagicMock(status=0)

    pair.facts({"local/running/web2": "", "local/running/kc-drill": ""})
    drill = MagicMock()
    drill.local.run, drill.local.state, drill.call.runner.do = State(str(pair.run)), State(str(pair.lib)), migrate
    monkeypatch.setattr(lead, "check", MagicMock())
    lead.empty_node(drill)
    assert drill.local.run.names("local/kept") == ["web1", "web2"]
    drill.call.write.assert_any_call(drill.call.state, "words/standby", "yes 1 drill")


def test_no_guest_migrates_if_the_drills_network_test_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    steps = MagicMock()
    for name in ("check", "mirror_disk", "start_guest", "test_network", "empty_node"):
        monkeypatch.setattr(lead, name, getattr(steps, name))
    steps.test_network.side_effect = failed("network", "br1")
    with pytest.raises(Failure, match="br1"):
        lead.lead(MagicMock(), 900)
    steps.empty_node.assert_not_called()


@pytest.mark.parametrize(("boot", "age", "status"), [("", 0, 107), ("", 200, 0), ("/dev/sda1 /boot ext4 rw", 0, 0)])
def test_drill_refuses_if_the_boot_folder_is_on_xfs_and_has_just_changed(
        pair: FakeNode, boot: str, age: int, status: int) -> None:
    put(pair.base / "root/proc/mounts", f"/dev/sda2 / xfs rw\n{boot}")
    put(pair.base / "root/boot/initrd.img", "")
    os.utime(pair.base / "root/boot", (time.time() - age,) * 2)
    assert pair.call("kc-drill", "-n").returncode == status
