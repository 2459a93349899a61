"""kc-log merges only the steps of a success. tests/scenario/test_log.py plays whole failovers."""

import pytest

from kisscluster.monitoring.log.events import BOOTS, Event
from kisscluster.monitoring.log.summary import RUNS, TURN, summary
from kisscluster.monitoring.log.wording import ALONE, FROZEN

REQUEST, AGAIN, ANSWER = "start requested: x", "start requested: its disk is primary here", f"{ALONE}: y"
FAILED, NO_START = "its QEMU failed: exit-code", "start requested, but no start is logged"


def shown(texts: list[str], interval: float = 1) -> list[str]:
    events = [Event(interval * at, "node1", "" if text == BOOTS else "web1", text) for at, text in enumerate(texts)]
    return [event.text for event in summary(events)]


@pytest.mark.parametrize(("texts", "line"), [
    ([TURN, REQUEST, ANSWER, AGAIN, RUNS, AGAIN, ALONE], "started without the other copy: x"),
    ([FROZEN, ALONE, ANSWER], "continues without the other copy; its writes were frozen for at least 2.0 s"),
    (["migrating to node2: x", "migrated live to node2"], "migrated live to node2 in 1 s: x"),
])
def test_steps_of_a_success_become_one_line(texts: list[str], line: str) -> None:
    assert shown(texts) == [line]


@pytest.mark.parametrize(("texts", "lines"), [
    ([REQUEST, ANSWER], [f"{NO_START}: x", ANSWER]),
    ([REQUEST, RUNS, FAILED, RUNS, FAILED], ["started: x", FAILED, "started", FAILED]),
    ([REQUEST, RUNS, FAILED, REQUEST], ["started: x", FAILED, NO_START]),
    ([REQUEST, "drbdadm primary: 11", RUNS], [REQUEST, "drbdadm primary: 11", "started"]),
    ([REQUEST, BOOTS, REQUEST, RUNS], [f"{NO_START}: x", BOOTS, "started: x"]),
    ([RUNS, BOOTS, REQUEST], ["started", BOOTS, f"{NO_START}: x"]),
    ([RUNS, ALONE], ["started", ALONE]),
])
def test_failure_around_a_start_is_shown(texts: list[str], lines: list[str]) -> None:
    assert shown(texts) == lines


@pytest.mark.parametrize("texts", [
    [TURN], [FROZEN], [FROZEN, ALONE], [FROZEN, BOOTS, ANSWER], [FROZEN, "the disk here has failed", ANSWER],
    ["migrating to node2: x"], ["migrating to node2: x", "not migrated: y", "migrated live to node2"],
])
def test_steps_that_no_success_follows_directly_stay(texts: list[str]) -> None:
    assert shown(texts) == texts


def test_slow_start_or_long_freeze_keeps_its_steps() -> None:
    assert shown([REQUEST, RUNS], 61) == [REQUEST, "started"]
    assert shown([FROZEN, ANSWER], 61) == [FROZEN, ANSWER]


def test_start_of_another_guest_or_on_another_node_does_not_hide_a_request() -> None:
    events = [Event(0, "node1", "web1", REQUEST), Event(1, "node1", "web2", RUNS), Event(2, "node2", "web1", RUNS)]
    assert [event.text for event in summary(events)] == [f"{NO_START}: x", "started", "started"]
