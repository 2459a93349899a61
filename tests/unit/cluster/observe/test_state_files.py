"""How state files become facts."""

from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.observe.state_files import LocalNode, node_facts
from tests.unit.cluster.local_node import RecordingState


def test_network_state_file_is_read_only_once_for_a_quorum_decision(local: LocalNode) -> None:
    """The rule "One line"."""
    assert isinstance(local.run, RecordingState)
    local.run.write("links", str(Links()))
    local.run.did.clear()
    node_facts(local)
    assert local.run.did.count("read links") == 1
