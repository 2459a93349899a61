"""The files that make systemd start kc-failover and kc-quorum."""

import fcntl

import pytest

from tests.cli.node import FakeNode


@pytest.mark.parametrize("name", ["failover", "quorum"])
def test_failover_and_quorum_remove_their_trigger_file_despite_a_broken_configuration(
        node: FakeNode, name: str) -> None:
    """Otherwise it would start the command again at once, forever."""
    (node.etc / "kisscluster.conf").write_text("nonsense")
    node.facts({f"wake/{name}": ""})
    assert node.call(f"kc-{name}", "--dry-run").returncode == 78
    assert (node.run / f"wake/{name}").exists()
    assert node.call(f"kc-{name}").returncode == 78
    assert not (node.run / f"wake/{name}").exists()


@pytest.mark.parametrize(
    ("command", "flag"), [("kc-failover", "failover"), ("kc-failover", "quorum"), ("kc-quorum", "quorum")])
def test_failover_and_quorum_remove_their_trigger_file_only_once_they_hold_the_lock(
        command: str, flag: str, node: FakeNode) -> None:
    """A change during the run creates it again. A command that does not get the lock leaves it."""
    node.facts({f"wake/{flag}": ""})
    (node.run / "lock").mkdir()
    with (node.run / f"lock/_{command.removeprefix('kc-')}").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        done = node.call(command, "--timeout", "0.3")
        assert (done.returncode, node.called()) == (75, [])
        assert (node.run / f"wake/{flag}").exists()
    (node.etc / "kisscluster.conf").write_text("nonsense")
    assert node.call(command).returncode == 78
    assert not (node.run / f"wake/{flag}").exists()  # otherwise the path unit would restart it in a loop


def test_wakeup_that_comes_just_after_the_count_starts_the_chain_once_more(node: FakeNode) -> None:
    """It may announce a flag that must be saved. Without a working kc-quorum it must not start the chain for ever."""
    node.call("kc-quorum")
    node.facts({"wake/quorum": ""})
    node.call("kc-failover")
    assert (node.run / "wake/quorum").exists()
    node.call("kc-failover")
    assert not (node.run / "wake/quorum").exists()


@pytest.mark.parametrize(("file", "is_typed", "wakes"), [
    ("failover", False, False), ("quorum", False, True), ("failover", True, True)])
def test_kc_quorum_wakes_the_housekeeping_except_in_a_failover(
        node: FakeNode, file: str, is_typed: bool, wakes: bool) -> None:
    node.facts({f"wake/{file}": ""})
    node.call("kc-quorum", **({"SYSTEMD_EXEC_PID": ""} if is_typed else {}))
    assert (node.run / "wake/housekeeping").exists() == wakes
    node.call("kc-housekeeping")
    assert not (node.run / "wake/housekeeping").exists()
