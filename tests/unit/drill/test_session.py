"""How one node follows its peer through a drill, and records the result."""

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Flags
from kisscluster.cluster.observe.state_files import read_flag
from kisscluster.drill.api import Record
from kisscluster.drill.session import Session, failed
from tests.unit.facts import DEAD
from tests.unit.files_node import FilesNode


@pytest.mark.parametrize(("facts", "status", "why"), [
    ({"peer/local/drill": "0a0b over 69 it has no room"}, Exit.UNAVAILABLE, "it has no room"),
    ({"peer/local/drill": "ffff joined"}, Exit.UNSAFE, "called off on the peer"),
    ({"links": str(DEAD)}, Exit.UNSAFE, "the peer is silent")])
def test_drill_ends_if_the_peer_gives_up_starts_another_drill_or_falls_silent(
        node1: FilesNode, facts: dict[str, str], status: Exit, why: str) -> None:
    drill = Session(node1.call, node1.local, "0a0b", "node1")
    node1.facts({"peer/local/drill": "0a0b joined"})
    drill.check_peer()
    node1.facts(facts)
    with pytest.raises(Failure, match=why) as raised:
        drill.check_peer()
    assert raised.value.status == status


@pytest.mark.parametrize(("failed_node", "reason"), [("node2", ""), ("node1", "fencing: it ended with 1")])
def test_passed_drill_clears_an_earlier_failure_only_if_both_drills_tested_the_same_node(
        node1: FilesNode, failed_node: str, reason: str) -> None:
    Session(node1.call, node1.local, "0a0a", failed_node).record_failure(failed("fencing", "it ended with 1"))
    Session(node1.call, node1.local, "0a0b", "node2").record_pass(4.1)
    record = Record.of(read_flag(node1.local, Flags.DRILLED))
    assert (record.seconds, record.reason) == (4.1, reason)
