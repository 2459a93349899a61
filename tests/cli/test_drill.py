"""kc-drill: what it prints and refuses, how it cleans up, and how its result is shown."""

from __future__ import annotations

import fcntl
import json
import os
import time
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.state import State
from kisscluster.drill import guest, lead
from kisscluster.drill.guest import HEADER
from kisscluster.drill.session import failed
from tests.cli.node import DEAD, SILENCE, FakeNode, put

FAILED = "yes 4 0 0.0 node2 fencing: the fence command on node1 ended with 1"
MDSTAT = Path(__file__).parents[1] / "samples/mdstat"


@pytest.fixture
def able(node: FakeNode) -> FakeNode:
    """web1 runs here, web2 on the peer, and the peer's release has kc-drill."""
    node.drbd("web1", "Connected Primary/Secondary UpToDate/UpToDate r")
    node.drbd("web2", "Connected Secondary/Primary UpToDate/UpToDate r")
    node.facts({"peer/local/drills": "", "local/running/web1": "", "peer/local/running/web2": ""})
    return node


@pytest.mark.parametrize(("options", "status"), [(["-n"], 0), ([], 107)])
def test_it_prints_its_steps_and_does_nothing_unasked(able: FakeNode, options: list[str], status: int) -> None:
    before = able.snapshot()
    done = able.call("kc-drill", *options)
    assert done.returncode == status and ("add --yes" in done.stderr) == bool(status)
    for step in ("2. migrate web1 live to node2", "network on br0", "reset node1 without", "end the standby"):
        assert step in done.stdout + done.stderr
    assert able.snapshot() == before and able.called() == []


@pytest.mark.parametrize(("facts", "status", "reason"), [
    ({"peer/local/drills": None}, 69, "node2 runs a release without kc-drill"),
    ({"peer/local/drill": "0a0b emptying"}, 107, "another drill"),
    ({"local/ups": "battery primary 12.0"}, 107, "battery"),
    ({"peer/local/ups": "low secondary 12.0"}, 107, "battery"),
    ({"peer/local/maintenance": "yes 1"}, 107, "maintenance"),
    ({"peer/local/wrong/raid": "a software RAID is degraded: md0 [raid md0]"}, 107, "on node2, a software RAID is"),
])
def test_refusals(able: FakeNode, facts: dict[str, str | None], status: int, reason: str) -> None:
    able.facts(facts)
    done = able.call("kc-drill", "--yes")
    assert done.returncode == status and reason in done.stderr and able.called() == []


@pytest.mark.parametrize(("sample", "status"), [("failed", 107), ("rebuild", 107), ("check", 0), ("container", 0)])
def test_not_on_a_degraded_array(able: FakeNode, sample: str, status: int) -> None:
    put(able.base / "root/proc/mdstat", (MDSTAT / sample).read_text())
    done = able.call("kc-drill", "-n")
    assert done.returncode == status and ("on node1, a software RAID is degraded" in done.stderr) == bool(status)


@pytest.mark.parametrize("state", ["0", "1"])
def test_it_warns_of_spanning_tree_before_it_asks(able: FakeNode, state: str) -> None:
    put(able.base / "root/sys/class/net/br0/bridge/stp_state", state)
    put(able.base / "root/sys/class/net/br0/bridge/forward_delay", "1500")
    done = able.call("kc-drill", "-n")
    assert done.returncode == 0
    assert ("spanning tree on br0 cuts a guest off for up to 30 s" in done.stdout) == (state == "1")


def test_not_during_a_backup(able: FakeNode) -> None:
    able.facts({"lock/web1:backup": ""})
    with (able.run / "lock/web1:backup").open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert "busy with a job for web1" in able.call("kc-drill", "--yes").stderr


@pytest.mark.parametrize(("file", "text"), [("etc/vm/kc-drill.conf", "node = node1"),
                                            ("root/etc/drbd.d/nfs.res", "on node1 { address 10.0.0.1:31999; }")])
def test_what_is_not_the_drills_stays(able: FakeNode, file: str, text: str) -> None:
    put(able.base / file, text)
    done = able.call("kc-drill", "--yes")
    assert done.returncode == 69 and file in done.stderr
    assert able.call("kc-drill", "--ended").returncode == 0 and (able.base / file).exists()


def test_a_masked_unit_is_reported(able: FakeNode) -> None:
    able.answer("systemctl", "--no-block", "echo Unit is masked. >&2; exit 1")
    done = able.call("kc-drill", "--yes")
    assert done.returncode == 69 and "did not start: Unit is masked" in done.stderr
    assert not (able.run / "drill.asked").exists()


@pytest.mark.parametrize(("standby", "after"), [("yes 3 drill", "no 4"), ("yes 5", "yes 5")])
def test_after_a_boot_the_tick_cleans_up(node: FakeNode, standby: str, after: str) -> None:
    """Only the standby that the drill has set ends."""
    left = [node.etc / "vm/kc-drill.conf", node.base / "root/etc/drbd.d/kc-drill.res", node.ahead("kc-drill"),
            node.lib / "good/vm/kc-drill.conf"]
    for file in left:
        put(file, HEADER)
    put(node.lib / "drill", "begins")
    put(node.lib / "words/standby", standby)
    node.call("kc-quorum")
    assert "systemctl --no-block start kc-drill.service" in node.called()
    assert [node.call("kc-drill", option).returncode for option in ("--direct", "--ended")] == [0, 0]
    assert not any(file.exists() for file in [*left, node.lib / "drill"])
    assert (node.lib / "words/standby").read_text() == f"{after}\n"
    node.call("kc-quorum")
    assert "systemctl --no-block start kc-drill.service" not in node.called()


def test_a_killed_watcher_still_switches_the_peer_on(node: FakeNode) -> None:
    with (node.etc / "kisscluster.conf").open("a") as file:
        file.write(f"    power_on = touch {node.base}/on\n")
    node.links(DEAD)
    node.facts({"local/drill": "0a0b armed"})
    put(node.lib / "drill", "armed")
    assert node.call("kc-drill", "--ended", SYSTEMD_EXEC_PID="").returncode == 2
    assert node.call("kc-drill", "--ended").returncode == 0 and (node.base / "on").exists()
    done = node.call("kc-drill", "--wait")
    assert done.returncode == 112 and "interrupted" in done.stderr


def test_the_result_is_shown(able: FakeNode) -> None:
    assert "drill" not in able.call("kc-status").stdout + able.call("kc-metrics").stdout
    passed = int(time.time()) - 12 * 86400 - 5
    able.facts({"peer/local/drilled": f"no 2 {passed} 4.1"})
    able.call("kc-quorum")
    able.facts({"peer/local/drilled": None, "local/drilled": None})  # this node has stored it
    assert "  drill     last failover: 12 days ago, 4.1 s\n" in able.call("kc-status").stdout
    shown = json.loads(able.call("kc-status", "--json").stdout)["drill"]
    assert shown == {"passed": passed, "seconds": 4.1, "node": "", "reason": ""}
    metrics = able.call("kc-metrics").stdout
    for line in ("drill_failover_seconds 4.1\n", "drill_failed 0\n", "drill_age_seconds 10368"):
        assert f"\nkisscluster_{line}" in metrics


def test_a_failure_is_an_alarm_until_it_is_dismissed(able: FakeNode) -> None:
    able.facts({"peer/local/drilled": FAILED})
    done = able.call("kc-status")
    assert done.returncode == 1 and "the drill of node2 failed: fencing: the fence command on node1" in done.stdout
    assert "type on node2 [drill]\n    kc-drill\n" in done.stdout
    assert able.call("kc-drill", "--dismiss").stdout == "dismissed=yes\n"
    assert able.call("kc-status").returncode == 0


def test_during_a_drill_its_guest_is_hidden_and_the_reset_is_no_death(able: FakeNode) -> None:
    put(able.etc / "vm/kc-drill.conf", (able.etc / "vm/web2.conf").read_text())
    put(able.lib / "drill", "armed")
    able.links(DEAD)
    able.drbd("web2", "WFConnection Primary/Unknown UpToDate/Outdated r")
    able.facts({"peer/local/standby": "yes 1", "local/running/web2": ""})
    assert json.loads(able.call("kc-metrics", "--json").stdout)["problems"]["critical"] == 1
    able.facts({"local/drill": "0a0b armed"})
    assert json.loads(able.call("kc-metrics", "--json").stdout)["problems"]["critical"] == 0
    assert "kc-drill" not in able.call("kc-list").stdout


@pytest.mark.parametrize("links", [DEAD, str(SILENCE._replace(trace=True))], ids=["dead", "booting"])
def test_during_the_reset_kc_status_asks_for_nothing(able: FakeNode, links: str) -> None:
    able.links(links)
    able.drbd("web1", "WFConnection Primary/Unknown UpToDate/Outdated r")
    able.drbd("web2", "WFConnection Primary/Unknown UpToDate/Outdated r")
    able.facts({"peer/local/standby": "yes 1 drill", "local/running/web2": "", "local/drill": "0a0b armed"})
    done = able.call("kc-status")
    assert not any(words in done.stdout + able.call("kc-check").stdout for words in ("dead", "switch it on", "fence"))
    first, *others = done.stdout[done.stdout.index("\n! ") + 1:].splitlines()
    assert done.returncode == 1 and first.startswith("! pair: a drill is running")
    assert others == ["    kc-drill --wait", "! pair: the drill has reset node2: it comes back by itself [peer]"]


def test_a_peer_that_dies_before_the_reset_is_dead(able: FakeNode) -> None:
    able.links(DEAD)
    for phase in ("ready", "emptying", "resets"):
        able.facts({"local/drill": f"0a0b {phase}"})
        assert "switch it on" in able.call("kc-status").stdout


def test_kc_status_offers_no_command_that_would_disturb_the_drill(able: FakeNode) -> None:
    able.drbd("web2", "StandAlone Secondary/Unknown Outdated/DUnknown r")
    put(able.lib / "words/standby", "yes 1 drill")
    able.facts({"local/standby": "yes 1 drill"})

    def commands() -> set[str]:
        return {item["command"] for item in json.loads(able.call("kc-status", "--json").stdout)["problems"]} - {""}

    assert commands() == {"kc-standby off", "kc-adjust -v web2"}
    able.facts({"local/drill": "0a0b resets"})
    assert commands() == {"kc-drill --wait"}


def test_no_guest_fails_back_while_the_others_migrate(able: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    def migrate(_: str, name: str, timeout: float) -> MagicMock:
        able.facts({f"local/kept/{name}": ""})
        return MagicMock(status=0)

    able.facts({"local/running/web2": "", "local/running/kc-drill": ""})
    drill = MagicMock()
    drill.local.run, drill.local.state, drill.call.runner.do = State(str(able.run)), State(str(able.lib)), migrate
    monkeypatch.setattr(lead, "check", MagicMock())
    lead.empty_node(drill)
    assert drill.local.run.names("local/kept") == ["web1", "web2"]
    drill.call.write.assert_any_call(drill.call.state, "words/standby", "yes 1 drill", durable=True)


def test_no_guest_migrates_if_the_network_test_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    steps = MagicMock()
    for name in ("check", "mirror_disk", "start_guest", "test_network", "empty_node"):
        monkeypatch.setattr(lead, name, getattr(steps, name))
    steps.test_network.side_effect = failed("network", "br1")
    with pytest.raises(Failure, match="br1"):
        lead.lead(MagicMock(), 900)
    steps.empty_node.assert_not_called()


@pytest.mark.parametrize("drill", [False, True])
def test_an_administrators_guest_may_have_the_name(node: FakeNode, drill: bool) -> None:
    put(node.etc / "vm/kc-drill.conf", (node.etc / "vm/web1.conf").read_text())
    if drill:
        put(node.lib / "drill", "begins")
    assert ("adjust:kc-drill" in node.call("kc-failover").stdout) != drill
    assert ("kc-drill" in node.call("kc-list").stdout) != drill


@pytest.mark.parametrize(("boot", "age", "status"), [("", 0, 107), ("", 200, 0), ("/dev/sda1 /boot ext4 rw", 0, 0)])
def test_not_while_a_new_kernel_is_only_in_the_log_of_xfs(able: FakeNode, boot: str, age: int, status: int) -> None:
    put(able.base / "root/proc/mounts", f"/dev/sda2 / xfs rw\n{boot}")
    put(able.base / "root/boot/initrd.img", "")
    os.utime(able.base / "root/boot", (time.time() - age,) * 2)
    assert able.call("kc-drill", "-n").returncode == status


def test_a_clean_up_that_keeps_failing_switches_the_peer_on_only_once(node: FakeNode) -> None:
    with (node.etc / "kisscluster.conf").open("a") as file:
        file.write(f"    power_on = echo >> {node.base}/on\n")
    node.links(DEAD)
    (node.etc / "vm/kc-drill.conf").mkdir()
    put(node.lib / "drill", "armed")
    assert all(node.call("kc-drill", "--ended").returncode for _ in range(2))
    assert (node.base / "on").read_text() == "\n" and node.called().count("systemctl stop kc-fence.service") == 1


@pytest.mark.parametrize("age", [0, 100])
def test_the_tick_repeats_a_clean_up_that_was_killed(node: FakeNode, age: int) -> None:
    node.facts({"local/drill": "0a0b armed"})
    os.utime(node.run / "local/drill", (time.time() - age,) * 2)
    node.call("kc-quorum")
    assert ("systemctl --no-block start kc-drill.service" in node.called()) == bool(age)


def test_a_stop_in_an_earlier_drill_does_not_fail_the_next(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    put(node.lib / "words/stopped/kc-drill", "yes 1")
    call, local = MagicMock(), MagicMock(run=State(str(node.run)), state=State(str(node.lib)))
    local.config.vm_folder = str(node.etc / "vm")
    monkeypatch.setattr(guest, "configuration", lambda *_: HEADER)
    guest.define(call, local, "node1")
    call.write.assert_any_call(call.state, "words/stopped/kc-drill", "no 2", durable=True)
