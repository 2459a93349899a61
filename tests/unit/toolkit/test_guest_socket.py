"""The error of kc-console and kc-monitor when a guest's socket cannot be reached."""

import pytest

from kisscluster.base.exits import Exit, Failure
from kisscluster.cluster.arguments import PeerCanDoIt
from kisscluster.hypervisor.sockets import open_connection
from kisscluster.toolkit.guest_socket import socket_of
from tests.unit.files_node import FilesNode


@pytest.mark.parametrize(("facts", "status", "why"), [
    ({}, Exit.NO, "web1 does not run"), ({"peer/local/running/web1": ""}, Exit.NO, "web1 runs on node2: ssh"),
    ({"local/running/web1": ""}, Exit.UNAVAILABLE, "web1/serial: No such file")])
def test_error_for_a_missing_console_socket_depends_on_where_the_guest_runs(
        node1: FilesNode, facts: dict[str, str], status: Exit, why: str) -> None:
    node1.call.options.vm = node1.guest("web1").name
    node1.facts(facts)
    with pytest.raises(Failure, match=why) as raised, socket_of(node1.call, "serial") as path:
        open_connection(path, 1)
    assert raised.value.status == status


def test_peer_does_not_repeat_a_request_during_which_the_guest_has_left(node1: FilesNode) -> None:
    node1.call.options.vm = node1.guest("web1").name
    node1.facts({"local/running/web1": "", "peer/local/running/web1": ""})
    with pytest.raises(Failure, match="runs on node2") as raised, socket_of(node1.call, "monitor") as path:
        node1.call.run.remove("local/running/web1")
        open_connection(path, 1)
    assert not isinstance(raised.value, PeerCanDoIt)
