"""kc-maintenance sets and clears the flag that suspends automatic actions."""

import subprocess

import pytest

from tests.cli.node import DEAD, FakeNode, until


def test_maintenance_can_be_switched_off_when_its_flags_change_counter_is_at_the_maximum(node: FakeNode) -> None:
    node.facts({"local/maintenance": f"yes {10 ** 15 - 1}"})
    assert "maintenance=on" in node.call("kc-maintenance", "status").stdout
    assert node.call("kc-maintenance", "off").returncode == 0
    assert "maintenance=off" in node.call("kc-maintenance", "status").stdout


def set_on_both(node: FakeNode, flag: str) -> None:
    node.facts({"local/maintenance": flag, "peer/local/maintenance": flag})


@pytest.mark.parametrize("is_silent", [False, True])
def test_maintenance_on_wins_over_an_off_that_this_node_has_not_heard_yet(node: FakeNode, is_silent: bool) -> None:
    set_on_both(node, "yes 1")
    if is_silent:
        node.links(DEAD)
    assert node.call("kc-maintenance", "on").returncode == 0
    node.facts({"peer/local/maintenance": "no 2"})
    assert node.call("kc-maintenance", "status").stdout == "maintenance=on\n"


def test_maintenance_wait_takes_no_old_report_of_the_peer_for_a_confirmation(node: FakeNode) -> None:
    set_on_both(node, "yes 1")
    assert node.call("kc-maintenance", "--wait", "--timeout", "0.2", "on").returncode == 124


@pytest.mark.parametrize(("report", "status"), [("no 3", 0), ("yes 3", 75)])
def test_maintenance_wait_succeeds_only_if_the_peer_adopts_the_change(node: FakeNode, report: str, status: int) -> None:
    set_on_both(node, "no 2")
    with node.started("kc-maintenance", "--wait", "off") as command:
        until(lambda: (node.run / "local/maintenance").read_text() == "no 3\n")
        node.facts({"peer/local/maintenance": report})
        assert command.wait(30) == status


def test_maintenance_wait_accepts_a_dead_peers_last_report_if_it_has_the_wanted_value(node: FakeNode) -> None:
    set_on_both(node, "no 2")
    node.links(DEAD)
    assert node.call("kc-maintenance", "--wait", "--timeout", "0.2", "on").returncode == 124
    assert node.call("kc-maintenance", "--wait", "off").returncode == 0


def test_repeated_maintenance_off_does_not_win_over_a_later_on_of_a_silent_peer(node: FakeNode) -> None:
    set_on_both(node, "no 2")
    node.links(DEAD)
    for _ in range(2):
        assert node.call("kc-maintenance", "off").returncode == 0
    node.facts({"peer/local/maintenance": "yes 3"})
    assert node.call("kc-maintenance", "status").stdout == "maintenance=on\n"


def test_repeated_maintenance_off_retries_no_failed_migration(node: FakeNode) -> None:
    node.facts({"local/missed/web1": "home: QEMU failed"})
    assert node.call("kc-maintenance", "off").returncode == 0
    assert (node.run / "local/missed/web1").exists()


def test_maintenance_wait_does_not_blame_the_peer_for_this_nodes_stopped_heartbeat(node: FakeNode) -> None:
    (node.run / "alive").unlink()
    argv = node.argv("kc-maintenance", "--wait", "--timeout", "0.2", "on")
    done = subprocess.run(argv, env=node.environment(), capture_output=True, text=True, check=False)
    assert done.returncode == 124 and "kc-heartbeat is not running" in done.stderr
