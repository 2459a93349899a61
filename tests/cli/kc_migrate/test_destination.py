"""kc-migrate --to. web1 runs on this node, node1, and web2 on the peer."""

import json
import signal

import pytest

from tests.cli.all_commands.foreground import foreground, result
from tests.cli.node import DEAD, FakeNode, until
from tests.cli.situations import make_healthy
from tests.cli.ssh_peer import add_peer
from tests.cli.terminal import on_terminal

SENDING = {"local/outgoing/web1": "go"}
SENT = {"peer/local/running/web1": "", "local/running/web1": None, "local/outgoing/web1": None}
RECEIVING = {"peer/local/outgoing/web2": "go"}
RECEIVED = {"local/running/web2": "", "peer/local/running/web2": None, "peer/local/outgoing/web2": None}
WAITING = "waiting for a migration that has already begun"


@pytest.fixture(autouse=True)
def healthy(node: FakeNode) -> None:
    make_healthy(node)
    add_peer(node, "kc-migrate", "exit 42")
    node.called()


def migrate(node: FakeNode, line: str) -> tuple[int, str, str]:
    with foreground(node, ["kc-migrate", *line.split()]) as process:
        return result(process)


@pytest.mark.parametrize(("vm", "place"), [("web1", "node1"), ("web2", "node2")])
def test_guest_that_runs_on_the_destination_stays(node: FakeNode, vm: str, place: str) -> None:
    before = node.snapshot()
    assert migrate(node, f"{vm} --to {place}")[:2] == (0, f"vm={vm} running={place}\n")
    assert (node.snapshot(), node.called()) == (before, [])


def test_guest_of_this_node_is_sent(node: FakeNode) -> None:
    with foreground(node, ["kc-migrate", "web1", "--to", "node2"]) as process:
        until((node.run / "local/outgoing/web1").exists)
        node.facts(SENT)
        assert result(process)[:2] == (0, "vm=web1 running=node2\n")


def test_guest_of_the_peer_is_sent_by_the_peer(node: FakeNode) -> None:
    assert (migrate(node, "web2 --to node1")[0], node.called()) == (42, ["node2: kc-migrate web2 --to node1"])


@pytest.mark.parametrize("name", ["node3", ""])
def test_unknown_destination_is_refused_with_both_names(node: FakeNode, name: str) -> None:
    assert migrate(node, f"web1 --to={name}") == (2, "", f"kc-migrate: --to {name}: expected node1 or node2\n")


@pytest.mark.parametrize(("facts", "line", "status"), [
    ({"links": DEAD}, "web1 --to node1", 0), ({"links": DEAD}, "web1 --to node2", 75),
    ({"links": DEAD}, "web2 --to node2", 75), ({"links": DEAD, **SENDING}, "web1 --to node2", 75),
    ({"local/running/web1": None}, "web1 --to node1", 1), ({"local/running/web1": None}, "web1 --to node2", 1),
    ({"peer/local/running/web1": ""}, "web1 --to node1", 75), ({}, "web2 --to node1 --run-dir {run}", 1),
    (SENDING, "web1 --to node2 --no-wait", 0), (SENDING, "web1 --to node1 --no-wait", 75),
    (SENDING, "web1 --to node1 --timeout 0.1", 1), ({"local/outgoing/web1": "over"}, "web1 --to node2 --no-wait", 75),
])
def test_exit_status_if_no_migration_can_be_requested(
        node: FakeNode, facts: dict[str, str | None], line: str, status: int) -> None:
    node.facts(facts)
    assert (migrate(node, line.format(run=node.run))[0], node.called()) == (status, [])


@pytest.mark.long
@pytest.mark.parametrize(("line", "begun", "ended", "status", "calls"), [
    ("web1 --to node2", SENDING, SENT, 0, 0), ("web2 --to node1", RECEIVING, RECEIVED, 0, 0),
    ("web1 --to node1", SENDING, SENT, 42, 1), ("web2 --to node1", RECEIVING, dict.fromkeys(RECEIVING), 42, 1)])
def test_result_of_an_earlier_migration_decides_what_is_left_to_do(
        node: FakeNode, line: str, begun: dict[str, str], ended: dict[str, None], status: int, calls: int) -> None:
    node.facts(begun)
    with node.beating(), on_terminal(["kc-migrate", *line.split()], node.environment()) as terminal:
        terminal.expect(WAITING)
        node.facts(ended)
        assert (terminal.wait(), len(node.called())) == (status, calls)


@pytest.mark.long
def test_signal_does_not_cancel_an_earlier_migration(node: FakeNode) -> None:
    node.facts(SENDING)
    with node.beating(), on_terminal(["kc-migrate", "web1", "--to", "node2"], node.environment()) as terminal:
        terminal.expect(WAITING)
        terminal.process.send_signal(signal.SIGINT)
        assert (terminal.wait(), node.called()) == (1, [])


def test_status_names_the_destination_of_each_failed_migration(node: FakeNode) -> None:
    node.facts({"local/missed/web1": "home: QEMU failed", "peer/local/missed/web2": "home: QEMU failed"})
    commands = [item["command"] for item in json.loads(node.call("kc-status", "--json").stdout)["problems"]]
    assert commands == ["kc-migrate web1 --to node2", "kc-migrate web2 --to node1"]
