"""kc-maintenance sets and clears the flag that suspends automatic actions."""

import pytest

from tests.cli.node import DEAD, FakeNode, until


def test_maintenance_can_be_switched_off_when_its_flags_change_counter_is_at_the_maximum(node: FakeNode) -> None:
    node.facts({"local/maintenance": f"yes {10 ** 15 - 1}"})
    assert "maintenance=on" in node.call("kc-maintenance", "status").stdout
    assert node.call("kc-maintenance", "off").returncode == 0
    assert "maintenance=off" in node.call("kc-maintenance", "status").stdout


def set_on_both(node: FakeNode, flag: str) -> None:
    node.facts({"local/maintenance": flag, "peer/local/maintenance": flag})


def test_maintenance_on_wins_over_an_off_that_this_node_has_not_heard_yet(node: FakeNode) -> None:
    set_on_both(node, "yes 1")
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


def test_repeated_maintenance_command_needs_no_confirmation_from_a_dead_peer(node: FakeNode) -> None:
    set_on_both(node, "yes 1")
    node.links(DEAD)
    assert node.call("kc-maintenance", "--wait", "on").returncode == 0
