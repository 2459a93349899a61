"""kc-status on the fence command and fence_timeout."""

import json

import pytest

from tests.cli.drbd_states import DISCONNECTED
from tests.cli.fencing import configure, silence_peer
from tests.cli.node import FakeNode


@pytest.mark.parametrize("own", [True, False])
def test_status_reports_a_fence_command_on_only_one_node(node: FakeNode, own: bool) -> None:
    node.configure(fence="" if own else "true")
    if own:
        file = node.etc / "kisscluster.conf"
        file.write_text(file.read_text().replace("storage = 10.0.0.1", 'storage = 10.0.0.1\n    fence = "true"'))
    problems = json.loads(node.call("kc-status", "--json").stdout)["problems"]
    assert any("only one of the nodes has a fence command" in item["text"] for item in problems)


@pytest.mark.parametrize(("fence", "timeout", "asked"), [("true", None, True), ("true", 0, False), ("true", 30, False),
                                                      ("", None, False)])
def test_status_reports_a_missing_fence_timeout(
        node: FakeNode, fence: str, timeout: float | None, asked: bool) -> None:
    configure(node, fence, timeout)
    shown = json.loads(node.call("kc-status", "--json").stdout)
    assert any("no line fence_timeout" in item["text"] for item in shown["problems"]) is asked


@pytest.mark.parametrize(("timeout", "mentioned"), [(30, True), (0, False)])
def test_status_shows_how_long_a_failover_waits_for_a_failing_fence_command(
        node: FakeNode, timeout: float, mentioned: bool) -> None:
    """So the administrator knows that --confirm is optional."""
    configure(node, "exit 1", timeout)
    silence_peer(node)
    node.drbd("web2", DISCONNECTED)
    node.facts({"even/web2": ""})
    shown = node.call("kc-status").stdout
    assert ("if fencing fails for 30 seconds, node1 takes over without fencing" in shown) is mentioned
    only = "type kc-fence --confirm only once node2 is off for sure, and stays off"
    ways = f"reconnect node2 or switch it on, and nothing is lost; or {only}"
    assert f"out of service: node2 may be running it; {ways} [down]\n    kc-fence --confirm" in shown
