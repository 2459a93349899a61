"""A command that lets a guest leave its snapshot warns of that, also in a dry run."""

import pytest

from tests.cli.node import DEAD, FakeNode

HERE, THERE = {"snapshot/web1": "0"}, {"peer/local/snapshot/web1": ""}
STANDBY, PEERS_STANDBY = {"local/standby": "yes 1"}, {"peer/local/standby": "yes 1"}


@pytest.mark.parametrize(("line", "facts", "warns"), [
    ("kc-standby on", HERE, True),
    ("kc-standby -n on", HERE, True),
    ("kc-standby -n on", THERE, False),
    ("kc-standby -n off", HERE | STANDBY, False),
    ("kc-standby -n off", THERE | STANDBY | PEERS_STANDBY, True),
    ("kc-maintenance -n off", HERE | STANDBY, True),
    ("kc-maintenance -n off", HERE, False),
    ("kc-vm-start -n web1", HERE | STANDBY, True),
    ("kc-vm-start -n web1", THERE | PEERS_STANDBY, True),
    ("kc-vm-start -n web1", THERE, False),
])
def test_command_warns_only_if_the_guest_will_leave_its_snapshot(
        node: FakeNode, line: str, facts: dict[str, str], warns: bool) -> None:
    node.facts(facts)
    done = node.call(*line.split())
    assert (done.returncode, "ends its snapshot" in done.stderr) == (0, warns), done.stderr


@pytest.mark.parametrize("line", ["kc-fence -n --confirm", "kc-promote -n web1", "kc-failover -n"])
def test_typed_step_of_a_failover_names_the_dead_peers_snapshot(node: FakeNode, line: str) -> None:
    node.drbd("web1", "WFConnection Secondary/Unknown UpToDate/DUnknown r")
    node.facts(THERE | {"even/web1": ""})
    node.links(DEAD)
    done = node.call(*line.split(), SYSTEMD_EXEC_PID="")
    assert done.returncode == 0 and "ends its snapshot" in done.stderr, done.stderr
