"""kc-housekeeping runs beside kc-quorum and kc-failover, and none of them depends on another."""

import pytest

from kisscluster.base.state import RunState
from kisscluster.base.state_names import Lock
from tests.cli.node import FakeNode


@pytest.mark.parametrize("command", ["kc-quorum", "kc-failover"])
def test_commands_of_the_chain_do_no_housekeeping(node: FakeNode, command: str) -> None:
    node.facts({"local/halted/web2": "paused"})
    assert [node.call(command).returncode for _ in range(3)] == [0, 0, 0]  # also when nothing is new
    assert (node.run / "local/halted/web2").exists()
    assert (node.run / "decision").exists() == (command == "kc-quorum")


def test_housekeeping_does_not_wait_for_a_failover(node: FakeNode) -> None:
    node.facts({"local/halted/web2": "paused"})
    run = RunState(str(node.run))
    with run.lock(Lock.FAILOVER), run.lock(Lock.QUORUM):
        assert node.call("kc-housekeeping").returncode == 0
    assert not (node.run / "local/halted/web2").exists()


def test_failover_waits_neither_for_the_housekeeping_nor_for_kc_quorum(node: FakeNode) -> None:
    run = RunState(str(node.run))
    with run.lock(Lock.HOUSEKEEPING), run.lock(Lock.QUORUM):
        assert node.call("kc-failover", "--timeout", "9999").returncode == 0
    assert "systemctl --no-block start kc-vm@web1.service" in node.called()


def test_job_that_fails_does_not_stop_the_later_ones(node: FakeNode) -> None:
    node.facts({"local/wrong/raid/folder": "", "local/halted/web2": "paused"})
    done = node.call("kc-housekeeping")
    assert done.returncode == 75 and "local/wrong/raid" in done.stderr
    assert not (node.run / "local/halted/web2").exists()


@pytest.mark.parametrize("program", ["kc-quorum", "kc-housekeeping"])
def test_program_of_the_tick_that_has_not_run_since_the_boot_is_reported(node: FakeNode, program: str) -> None:
    node.call("kc-failover")
    assert "[tick]" not in node.call("kc-status").stdout
    node.facts({f"last/{program}": str(float((node.run / "last" / program).read_text()) - 100)})
    node.call("kc-failover")
    shown = node.call("kc-status").stdout
    assert f"{program} has not run to its end for 90 s on node1" in shown and "[tick]\n    systemctl unmask " in shown
    node.call(program)
    assert "[tick]" not in node.call("kc-status").stdout


def test_housekeeping_publishes_the_decision_while_a_hanging_kc_quorum_holds_its_lock(node: FakeNode) -> None:
    node.facts({"last/kc-quorum": "-100"})
    with RunState(str(node.run)).lock(Lock.QUORUM):
        node.call("kc-housekeeping")
    assert (node.run / "decision").read_text().startswith("home ")


def test_kc_failover_that_has_never_queued_its_jobs_is_reported(node: FakeNode) -> None:
    """The report keeps a peer whose disk hangs from resetting itself."""
    node.call("kc-quorum")
    node.facts({"last/kc-failover": str(float((node.run / "last/kc-failover").read_text()) - 100)})
    config = node.etc / "kisscluster.conf"
    good = config.read_text()
    config.write_text("nonsense")
    assert node.call("kc-failover").returncode == 78
    config.write_text(good)
    assert "[idle]" in node.call("kc-status").stdout
