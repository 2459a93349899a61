"""A typed move refuses to end a snapshot, also in a dry run. A failover does not wait."""

import pytest

from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import make_healthy

HERE, THERE = {"snapshot/web1": "0"}, {"peer/local/snapshot/web1": ""}
STANDBY, PEERS_STANDBY = {"local/standby": "yes 1"}, {"peer/local/standby": "yes 1"}
RUNS, RUNS_THERE = {"local/running/web1": ""}, {"peer/local/running/web1": ""}
MAINTENANCE, STOPPED = {"local/maintenance": "yes 1"}, {"local/stopped/web1": "yes 1"}


@pytest.mark.parametrize(("line", "facts", "is_refused"), [
    ("kc-standby on", HERE, True),
    ("kc-standby -n on", HERE, True),
    ("kc-standby -n on", THERE, False),
    ("kc-standby -n on", HERE | STANDBY, True),
    ("kc-standby -n off", HERE | RUNS | STANDBY, False),
    ("kc-standby off", THERE | RUNS_THERE | STANDBY | PEERS_STANDBY, True),
    ("kc-standby -n off", THERE | STANDBY | PEERS_STANDBY, False),
    ("kc-maintenance off", HERE | RUNS | STANDBY | MAINTENANCE, True),
    ("kc-maintenance -n off", HERE | RUNS | MAINTENANCE, False),
    ("kc-maintenance -n on", HERE | RUNS | STANDBY, False),
    ("kc-vm-start web1", HERE | STANDBY | STOPPED, True),
    ("kc-vm-start web1", THERE | PEERS_STANDBY | STOPPED, True),
    ("kc-vm-start -n web1", THERE, False),
])
def test_command_changes_nothing_if_the_guest_would_leave_its_snapshot(
        node: FakeNode, line: str, facts: dict[str, str], is_refused: bool) -> None:
    node.facts(facts)
    before = node.snapshot()
    done = node.call(*line.split())
    assert done.returncode == (107 if is_refused else 0), done.stderr
    assert ("kc-snapshot --delete web1" in done.stderr) == is_refused
    assert node.snapshot() == before


def test_kc_migrate_refuses_a_guest_with_a_snapshot(node: FakeNode) -> None:
    make_healthy(node)
    node.facts(HERE)
    done = node.call("kc-migrate", "--no-wait", "web1")
    assert done.returncode == 107 and "or type: kc-snapshot --delete web1" in done.stderr
    assert not (node.run / "local/outgoing/web1").exists()


def test_shutdown_does_not_wait_for_a_snapshot(node: FakeNode) -> None:
    make_healthy(node)
    node.facts(HERE | {"local/leaving": "yes"})
    assert "outgoing/web1" in node.call("kc-failover", "-n").stdout


@pytest.mark.parametrize("line", ["kc-fence -n --confirm", "kc-promote -n web1", "kc-failover -n"])
def test_typed_step_of_a_failover_names_the_dead_peers_snapshot(node: FakeNode, line: str) -> None:
    node.drbd("web1", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    node.facts(THERE | {"even/web1": ""})
    node.links(DEAD)
    done = node.call(*line.split(), SYSTEMD_EXEC_PID="")
    assert done.returncode == 0 and "ends its snapshot" in done.stderr, done.stderr
