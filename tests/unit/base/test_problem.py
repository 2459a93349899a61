"""One problem, as kc-status prints it."""

from kisscluster.base.node_names import PEER, Names
from kisscluster.base.problem import Problem


def test_problem_names_the_node_on_which_to_type_its_command() -> None:
    found = Problem("disk", "web1", "its disk on the peer has failed", "drbdadm create-md web1", PEER)
    assert found.named(Names("node1", "node2")).shown()["text"] == "its disk on node2 has failed; type on node2"
