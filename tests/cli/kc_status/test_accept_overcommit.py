"""An upgrade from 0.3 accepts the lack of memory that it finds, and no larger one."""

import subprocess
import sys

import pytest

from tests.cli.kc_status.memory_site import GIB, call, configure, memory_problems, set_up_site
from tests.cli.node import BIN, FakeNode

pytestmark = pytest.mark.long

GUESTS = ("node1", 40 * GIB, 50), ("node2", 40 * GIB, 50)


def upgrade(node: FakeNode) -> str:
    """The step of the package's postinst, which lint/test_package_life runs with dpkg."""
    start = "from kisscluster.launch import run; run('monitoring.status.accept_overcommit')"
    more = {"PYTHONPATH": str(BIN.parent / "lib"), "KC_MEMINFO": str(node.base / "meminfo")}
    command = [sys.executable, "-c", start, *node.argv("kc-status")[1:]]
    return subprocess.check_output(command, env=node.environment() | more, text=True)


def test_overcommit_from_before_the_upgrade_is_no_alarm_until_it_grows(node: FakeNode) -> None:
    set_up_site(node, 64 * GIB, None, *GUESTS)
    assert call(node, "kc-status").returncode == 1
    before = node.snapshot()
    assert "overcommit accepted" in upgrade(node)
    assert before.items() <= node.snapshot().items()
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


def test_guest_that_was_stopped_to_empty_a_node_for_the_upgrade_is_accepted(node: FakeNode) -> None:
    set_up_site(node, 64 * GIB, None, *GUESTS)
    node.facts({"local/stopped/web2": "yes 1"})
    upgrade(node)
    node.facts({"local/stopped/web2": None})
    assert call(node, "kc-status").returncode == 0


def test_upgrade_accepts_nothing_on_a_node_that_can_hold_all_guests(node: FakeNode) -> None:
    set_up_site(node, 82 * GIB, None, *GUESTS)
    assert upgrade(node) == ""
    configure(node, "reserve = 1400")
    assert call(node, "kc-status").returncode == 1


def test_larger_node_accepts_what_the_upgrade_of_its_smaller_peer_has_accepted(node: FakeNode) -> None:
    set_up_site(node, 64 * GIB, None, *GUESTS)
    node.facts({"local/memory": f"{64 * GIB} 0"})
    upgrade(node)
    published = (node.run / "local/memory").read_text().strip()
    set_up_site(node, 128 * GIB, 64 * GIB, *GUESTS)
    upgrade(node)
    assert call(node, "kc-status").returncode == 1, "that peer has accepted nothing"
    node.facts({"peer/local/memory": published})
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
