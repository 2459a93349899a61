"""kc-maintenance sets and clears the flag that suspends automatic actions."""

from tests.cli.node import FakeNode


def test_maintenance_can_be_switched_off_when_its_flags_change_counter_is_at_the_maximum(node: FakeNode) -> None:
    node.facts({"local/maintenance": f"yes {10 ** 15 - 1}"})
    assert "maintenance=on" in node.call("kc-maintenance", "status").stdout
    assert node.call("kc-maintenance", "off").returncode == 0
    assert "maintenance=off" in node.call("kc-maintenance", "status").stdout
