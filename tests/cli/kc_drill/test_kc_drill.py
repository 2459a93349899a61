"""kc-drill: what it prints and refuses, and how it cleans up."""

import os
import time
from unittest.mock import MagicMock

import pytest

from kisscluster.base.state import State
from kisscluster.drill import guest
from kisscluster.drill.guest import HEADER
from tests.cli.node import DEAD, FakeNode, put


@pytest.mark.parametrize(("options", "status"), [(["-n"], 0), ([], 107)])
def test_drill_prints_its_steps_and_does_nothing_without_yes(pair: FakeNode, options: list[str], status: int) -> None:
    before = pair.snapshot()
    done = pair.call("kc-drill", *options)
    assert done.returncode == status and ("add --yes" in done.stderr) == bool(status)
    for step in ("2. migrate web1 live to node2", "network on br0", "reset node1 without", "end the standby"):
        assert step in done.stdout + done.stderr
    assert pair.snapshot() == before and pair.called() == []


@pytest.mark.parametrize(("facts", "status", "reason"), [
    ({"peer/local/version": "0.9"}, 69, "install 0.10 on node2"),
    ({"peer/local/drill": "0a0b emptying"}, 107, "another drill"),
    ({"local/ups": "battery primary 12.0"}, 107, "battery"),
    ({"peer/local/ups": "low secondary 12.0"}, 107, "battery"),
    ({"peer/local/maintenance": "yes 1"}, 107, "maintenance"),
    ({"peer/local/wrong/raid": "a software RAID is degraded: md0 [raid md0]"}, 107, "on node2, a software RAID is"),
])
def test_drill_refuses_with_a_reason_if_the_pair_is_not_ready(
        pair: FakeNode, facts: dict[str, str | None], status: int, reason: str) -> None:
    pair.facts(facts)
    done = pair.call("kc-drill", "--yes")
    assert done.returncode == status and reason in done.stderr and pair.called() == []


@pytest.mark.parametrize("state", ["0", "1"])
def test_dry_run_of_drill_warns_if_spanning_tree_is_enabled_on_a_bridge(pair: FakeNode, state: str) -> None:
    put(pair.base / "root/sys/class/net/br0/bridge/stp_state", state)
    put(pair.base / "root/sys/class/net/br0/bridge/forward_delay", "1500")
    done = pair.call("kc-drill", "-n")
    assert done.returncode == 0
    assert ("spanning tree on br0 cuts a guest off for up to 30 s" in done.stdout) == (state == "1")


@pytest.mark.parametrize(("file", "text"), [("etc/vm/kc-drill.conf", "node = node1"),
                                            ("root/etc/drbd.d/nfs.res", "on node1 { address 10.0.0.1:31999; }")])
def test_drill_refuses_if_an_existing_file_uses_its_guest_name_or_port_and_keeps_that_file(
        pair: FakeNode, file: str, text: str) -> None:
    put(pair.base / file, text)
    done = pair.call("kc-drill", "--yes")
    assert done.returncode == 69 and file in done.stderr
    assert pair.call("kc-drill", "--ended").returncode == 0 and (pair.base / file).exists()


def test_drill_fails_with_the_reason_if_its_systemd_unit_is_masked(pair: FakeNode) -> None:
    pair.answer("systemctl", "--no-block", "echo Unit is masked. >&2; exit 1")
    done = pair.call("kc-drill", "--yes")
    assert done.returncode == 69 and "did not start: Unit is masked" in done.stderr
    assert not (pair.run / "drill.asked").exists()


@pytest.mark.parametrize(("standby", "after"), [("yes 3 drill", "no 4"), ("yes 5", "yes 5")])
def test_periodic_check_cleans_up_an_interrupted_drill_after_a_boot(node: FakeNode, standby: str, after: str) -> None:
    """Only the standby that the drill has set ends."""
    left = [node.etc / "vm/kc-drill.conf", node.base / "root/etc/drbd.d/kc-drill.res", node.ahead("kc-drill"),
            node.lib / "good/vm/kc-drill.conf"]
    for file in left:
        put(file, HEADER)
    put(node.lib / "drill", "begins")
    put(node.lib / "words/standby", standby)
    node.tick()
    assert "systemctl --no-block start kc-drill.service" in node.called()
    assert [node.call("kc-drill", option).returncode for option in ("--direct", "--ended")] == [0, 0]
    assert not any(file.exists() for file in [*left, node.lib / "drill"])
    assert (node.lib / "words/standby").read_text() == f"{after}\n"
    node.tick()
    assert "systemctl --no-block start kc-drill.service" not in node.called()


def test_cleanup_of_a_killed_drill_switches_the_peer_on(node: FakeNode) -> None:
    with (node.etc / "kisscluster.conf").open("a") as file:
        file.write(f"    power_on = touch {node.base}/on\n")
    node.links(DEAD)
    node.facts({"local/drill": "0a0b armed"})
    put(node.lib / "drill", "armed")
    assert node.call("kc-drill", "--ended", SYSTEMD_EXEC_PID="").returncode == 2
    assert node.call("kc-drill", "--ended").returncode == 0 and (node.base / "on").exists()
    done = node.call("kc-drill", "--wait")
    assert done.returncode == 112 and "interrupted" in done.stderr


@pytest.mark.parametrize("drill", [False, True])
def test_guest_named_kc_drill_is_an_ordinary_guest_outside_a_drill(node: FakeNode, drill: bool) -> None:
    put(node.etc / "vm/kc-drill.conf", (node.etc / "vm/web1.conf").read_text())
    if drill:
        put(node.lib / "drill", "begins")
    assert ("adjust:kc-drill" in node.call("kc-failover").stdout) != drill
    assert ("kc-drill" in node.call("kc-list").stdout) != drill


def test_peer_is_switched_on_only_once_if_the_cleanup_of_a_drill_fails_repeatedly(node: FakeNode) -> None:
    with (node.etc / "kisscluster.conf").open("a") as file:
        file.write(f"    power_on = echo >> {node.base}/on\n")
    node.links(DEAD)
    (node.etc / "vm/kc-drill.conf").mkdir()
    put(node.lib / "drill", "armed")
    assert all(node.call("kc-drill", "--ended").returncode for _ in range(2))
    assert (node.base / "on").read_text() == "\n" and node.called().count("systemctl stop kc-fence.service") == 1


@pytest.mark.parametrize("age", [0, 100])
def test_periodic_check_repeats_a_drill_cleanup_that_was_killed(node: FakeNode, age: int) -> None:
    node.facts({"local/drill": "0a0b armed"})
    os.utime(node.run / "local/drill", (time.time() - age,) * 2)
    node.tick()
    assert ("systemctl --no-block start kc-drill.service" in node.called()) == bool(age)


def test_drill_clears_its_test_guests_stopped_flag_that_an_earlier_drill_left(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    put(node.lib / "words/stopped/kc-drill", "yes 1")
    call, local = MagicMock(), MagicMock(run=State(str(node.run)), state=State(str(node.lib)))
    local.config.vm_folder = str(node.etc / "vm")
    monkeypatch.setattr(guest, "configuration", lambda *_: HEADER)
    guest.define(call, local, "node1")
    call.write.assert_any_call(call.state, "words/stopped/kc-drill", "no 2")
