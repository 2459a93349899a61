"""kc-quorum records the peer's failures, kc-status shows them, and kc-standby ends them."""

import json

import pytest

from tests.cli.node import DEAD, FakeNode

FAILS = "yes 2 1700000000 ab 0 sda"


def shown(node: FakeNode) -> list[str]:
    problems = json.loads(node.call("kc-status", "--json").stdout)["problems"]
    return [f"{one['text']}: {one['command']}" for one in problems if one["topic"] == "reset"]


@pytest.mark.parametrize(("facts", "counts"), [
    ("peer/local/running/web2 local/running/web2", True),
    ("peer/local/running/web2 local/running/web1", False),  # as after the reboot of a switch
    ("peer/local/running/web2 local/running/web2 peer/local/leaving", False),
    ("peer/local/running/kc-drill local/running/kc-drill", False),
])
def test_silence_counts_as_a_failure_only_if_it_has_crashed_a_guest(node: FakeNode, facts: str, counts: bool) -> None:
    node.links(DEAD)
    for boot in ("ab", "cd"):
        node.facts(dict.fromkeys(facts.split(), "") | {"peer/boot": boot * 16})
        node.call("kc-quorum")
    assert bool(shown(node)) is counts


def test_failing_node_keeps_its_record_across_a_boot_until_standby_is_switched_off(node: FakeNode) -> None:
    node.facts({"peer/local/firstfails": FAILS})
    node.call("kc-quorum")
    for whose in ("local", "peer/local"):
        (node.run / whose / "firstfails").unlink()
    node.call("kc-standby", "-n", "off")
    assert shown(node)[0].endswith("node1 gets no guests back: kc-standby off")
    assert node.call("kc-standby", "off").returncode == 0 and not shown(node)


@pytest.mark.parametrize(("fit", "decision"), [("yes", "none"), ("no", "home")])
def test_guests_leave_a_hung_disk_only_for_a_peer_that_has_suspended_its_standby(
        node: FakeNode, fit: str, decision: str) -> None:
    node.facts({"hung/web1": "sda", "peer/local/standby": "yes 1", "peer/local/fit": fit})
    assert node.call("kc-quorum").stdout.startswith(f"decision={decision} ")


def test_record_is_a_line_that_stops_the_playbook_upgrade(node: FakeNode) -> None:
    """Its `kc-standby off` would end the record."""
    node.facts({"peer/local/firstfails": FAILS})
    [line] = [line for line in node.call("kc-status").stdout.splitlines() if "[reset]" in line]
    assert line.startswith("!")
