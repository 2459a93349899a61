"""The node that survives a drill times the failover, and waits for its peer. tests/container has whole drills."""

from unittest.mock import Mock

import pytest

from kisscluster.base import clock
from kisscluster.base.exits import Failure
from kisscluster.drill import guest, watch
from kisscluster.drill.session import Session
from tests.unit.facts import DEAD
from tests.unit.files_node import FilesNode


@pytest.fixture(autouse=True)
def virtual_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only pauses take time, and each at least a second."""
    slept = [100.0]
    monkeypatch.setattr(clock, "monotonic", lambda: sum(slept))
    monkeypatch.setattr(clock, "sleep", lambda seconds: slept.append(max(1.0, seconds)))


def test_drill_times_the_failover_from_the_guests_last_write_to_its_first_after_the_boot(
        node1: FilesNode, monkeypatch: pytest.MonkeyPatch) -> None:
    writes_and_boots = [(5, 1), (6, 1), (7, 1), (7, 1), (7, 1), (8, 2), (9, 2)]  # one a second
    monkeypatch.setattr(guest, "counters", Mock(side_effect=writes_and_boots))
    stopwatch = watch.Stopwatch(node1.local, needs_ping=False)
    for _ in writes_and_boots[1:]:
        clock.sleep(1)
        stopwatch.sample(Mock())
    assert stopwatch.seconds == 3


def test_drill_repeats_power_on_and_fails_with_its_error_if_the_peer_stays_off(
        node1: FilesNode, monkeypatch: pytest.MonkeyPatch) -> None:
    power_on = Mock(return_value="power_on ended with 1")
    monkeypatch.setattr(watch, "power_on", power_on)
    node1.facts({"links": str(DEAD)})
    with pytest.raises(Failure, match="not back 35 s after the failover; power_on ended with 1"):
        watch.await_return(Session(node1.call, node1.local, "0a0b", "node2"), "ab" * 16, 35)
    assert power_on.call_count == 2


def test_peer_counts_as_back_from_a_drill_only_after_a_new_boot(node1: FilesNode) -> None:
    assert not watch.is_back(node1.local, "ab" * 16)
    node1.facts({"peer/boot": "cd" * 16})
    assert watch.is_back(node1.local, "ab" * 16)
