"""A lack of memory that an upgrade from 0.3 has accepted stays accepted, and no larger one."""

import pytest

from tests.cli.kc_status.memory_site import GIB, call, memory_problems, set_up_site
from tests.cli.node import FakeNode

pytestmark = pytest.mark.long

GUESTS = ("node1", 40 * GIB, 50), ("node2", 40 * GIB, 50)
HAS = 64768  # MiB that a node of 64 GiB has for guests


def upgrade(node: FakeNode, memory: int | None = HAS) -> None:
    """Store what the packages 0.5 to 0.10 did. `memory` is None on a node that could hold all guests."""
    (node.lib / "overcommit/guests").mkdir(parents=True)
    for number, (_, size, _) in enumerate(GUESTS, 1):
        (node.lib / f"overcommit/guests/web{number}").write_text(f"{size} 1\n")
    if memory:
        (node.lib / "overcommit/memory").write_text(f"{memory}\n")


def test_overcommit_from_before_the_upgrade_is_no_alarm_until_it_grows(node: FakeNode) -> None:
    set_up_site(node, 64 * GIB, None, *GUESTS)
    assert call(node, "kc-status").returncode == 1
    upgrade(node)
    assert (call(node, "kc-check").returncode, call(node, "kc-status").returncode) == (0, 0)
    assert memory_problems(node)[0].endswith("web2 would stay down; accepted at the upgrade")
    for change, here, guests, status in (
        ("a new kernel keeps more", 64 * GIB - 100, GUESTS, 0),
        ("a smaller guest", 64 * GIB, [("node1", 39 * GIB, 50)], 0),
        ("a larger guest", 64 * GIB, [("node1", 40 * GIB + 1, 50)], 1),
        ("a smaller node", 60 * GIB, GUESTS, 1),
        ("a new guest", 64 * GIB, [*GUESTS, ("node1", 64, 50)], 1),
    ):
        set_up_site(node, here, None, *guests)
        done = call(node, "kc-status")
        assert (done.returncode, "accepted at" in done.stdout) == (status, not status), change


def test_larger_node_accepts_what_the_upgrade_of_its_smaller_peer_has_accepted(node: FakeNode) -> None:
    set_up_site(node, 128 * GIB, 64 * GIB, *GUESTS)
    upgrade(node, None)
    assert call(node, "kc-status").returncode == 1, "that peer has accepted nothing"
    node.facts({"peer/local/memory": f"{64 * GIB} 0 {HAS}"})
    assert call(node, "kc-status").returncode == 0


@pytest.mark.parametrize("file", ["memory", "guests/web1"])
def test_damaged_record_accepts_nothing(node: FakeNode, file: str) -> None:
    set_up_site(node, 64 * GIB, None, *GUESTS)
    upgrade(node)
    (node.lib / "overcommit" / file).write_text("inf inf")
    assert call(node, "kc-status").returncode == 1


@pytest.mark.parametrize(("meanwhile", "is_accepted"), [(64 * GIB, True), (128 * GIB, False)])
def test_acceptance_ends_once_the_node_has_had_enough_memory(node: FakeNode, meanwhile: int, is_accepted: bool) -> None:
    set_up_site(node, 64 * GIB, None, *GUESTS)
    upgrade(node)
    set_up_site(node, meanwhile, None, *GUESTS)
    call(node, "kc-rehearse")
    set_up_site(node, 64 * GIB, None, *GUESTS)
    assert memory_problems(node)[0].endswith("accepted at the upgrade") == is_accepted
