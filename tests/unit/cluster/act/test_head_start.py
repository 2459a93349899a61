"""How long kc-quorum and kc-failover wait after an early start."""

import os
from contextlib import ExitStack

import pytest

from kisscluster.base import clock
from kisscluster.cluster.act.head_start import LONGEST, QUORUM_LIMIT, after_waiting, await_quorum
from tests.unit.files_node import FilesNode

EARLY = "heartbeat/early"


def await_facts(call):
    with after_waiting(call):
        pass


class Waits:
    """A command of a unit, on a clock that only its sleeps advance."""

    def __init__(self, node, monkeypatch):
        self.node, self.now, self.events = node, 0.0, {}
        node.call.environment = {"SYSTEMD_EXEC_PID": str(os.getpid())}
        node.facts({EARLY: ""})
        monkeypatch.setattr(node.run, "age", lambda name: 0.0 if node.run.has(name) else None)
        monkeypatch.setattr(clock, "monotonic", lambda: self.now)
        monkeypatch.setattr(clock, "sleep", self.sleep)

    def sleep(self, seconds):
        self.now += seconds
        for moment in [moment for moment in self.events if moment <= self.now]:
            self.events.pop(moment)()

    def seconds(self, wait, events=()):
        self.now, self.events = 0.0, dict(events)
        wait(self.node.call)
        return pytest.approx(self.now, abs=0.025)


@pytest.fixture
def waits(node1: FilesNode, monkeypatch):
    return Waits(node1, monkeypatch)


def test_quorum_waits_until_the_heartbeat_removes_its_file(waits):
    assert waits.seconds(await_facts) == LONGEST  # also if the wall clock was set back
    assert waits.seconds(await_facts, {0.7: lambda: waits.node.run.remove(EARLY)}) == 0.7
    assert waits.seconds(await_facts) == 0


def test_file_that_a_dead_heartbeat_has_left_delays_nothing(waits, monkeypatch):
    monkeypatch.delattr(waits.node.run, "age")
    waits.node.make_old(EARLY, LONGEST)
    with waits.node.run.lock("lock/quorum:early"):
        assert waits.seconds(await_facts) == 0 and waits.seconds(await_quorum) == 0


@pytest.mark.parametrize(("name", "value"), [("environment", {}), ("dry", True)], ids=["typed", "dry run"])
def test_command_of_a_person_does_not_wait(waits, name, value):
    setattr(waits.node.call, name, value)
    assert waits.seconds(await_facts) == 0


def test_failover_follows_the_quorum_and_does_not_wait_without_one(waits):
    assert waits.seconds(await_quorum) == 0
    with ExitStack() as quorum:
        quorum.enter_context(waits.node.run.lock("lock/quorum:early"))
        assert waits.seconds(await_quorum, {0.7: lambda: waits.node.run.remove(EARLY), 0.8: quorum.close}) == 0.8


def test_quorum_that_has_hung_before_delays_nothing(waits):
    with waits.node.run.lock("lock/_quorum"):
        assert waits.seconds(await_quorum) == 0


def test_quorum_that_hangs_after_its_wait_delays_only_that_failover_and_by_half_a_second(waits):
    with waits.node.run.lock("lock/quorum:early"):
        assert waits.seconds(await_quorum, {0.7: lambda: waits.node.run.remove(EARLY)}) == 0.7 + QUORUM_LIMIT
        assert waits.seconds(await_quorum) == 0
