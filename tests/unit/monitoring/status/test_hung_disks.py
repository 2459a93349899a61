"""What kc-status shows of a disk that hangs. tests/net/test_hung_disk.py has real heartbeats."""

from pathlib import Path

import pytest

from kisscluster.base.node_names import PEER
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import RunFile
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.status.hung_disks import find_hung, waiting_guests
from tests.unit.facts import DEAD, node
from tests.unit.monitoring.local_node import local_node

HUNG = {"hung": ("web1", "web2")}


@pytest.fixture
def local(tmp_path: Path) -> LocalNode:
    """web1 runs here, and web2 on the peer."""
    found = local_node(tmp_path)
    for name in ("local/running/web1", "peer/local/running/web2"):
        found.run.write(RunFile(name), "")
    return found


def test_guest_is_shown_as_waiting_for_a_hung_disk_only_if_it_runs_on_that_disks_node(local: LocalNode) -> None:
    assert waiting_guests(local, node(me=HUNG)) == {"web1"}
    assert waiting_guests(local, node(peer=HUNG)) == {"web2"}


def test_hung_disk_is_reported_with_its_guests_and_the_time_until_the_node_resets_itself(local: LocalNode) -> None:
    local.run.write(Run.HUNG / "web1", "sda")
    [found] = find_hung(local, node(me=HUNG))
    assert (found.about, found.there) == ("node1", "")
    assert "disk sda hangs; waiting guests: web1; this node resets itself when that has lasted 120 s" in found.text


def test_peers_reason_for_not_resetting_itself_is_shown_from_this_nodes_point_of_view(local: LocalNode) -> None:
    local.run.write(Run.SENT_HUNG.peer / "web2", "sdb")
    local.run.write(Run.SENT_NO_RESET.peer, "the peer could not take over")
    [found] = find_hung(local, node(peer=HUNG))
    assert (found.about, found.there) == ("node2", PEER)
    assert found.text.endswith("the peer does not reset itself as long as this node could not take over")


def test_hung_disk_of_a_peer_that_has_died_is_no_longer_reported(local: LocalNode) -> None:
    facts = node(DEAD, peer=HUNG)
    assert not find_hung(local, facts) and not waiting_guests(local, facts)
