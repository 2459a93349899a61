"""kc-log merges only the steps of a success. tests/scenario/test_log.py plays whole failovers."""

import pytest

from kisscluster.monitoring.log.events import Event
from kisscluster.monitoring.log.summary import summary

REQUEST, AGAIN, RUNS = "start requested: x", "start requested: once more", "its QEMU runs"
TURN, FROZEN, ALONE, ANSWER, BOOTS = "it waits", "it is frozen", "it is ahead", "it may continue: y", "it boots"
SEND, MOVED = "migrating to node2: x", "migrated live to node2"
FAILED, NO_START = "its QEMU failed: exit-code", "start requested, but no start is logged"
KEYS = {REQUEST: "start", AGAIN: "again", RUNS: "runs", TURN: "turn", FROZEN: "frozen", ALONE: "ahead", ANSWER: "alone",
        BOOTS: "boot", SEND: "send", MOVED: "moved"}


def event(time: float, node: str, vm: str, text: str) -> Event:
    what, _, cause = text.partition(": ")
    return Event(time, node, vm, what, cause, KEYS.get(text, ""))


def shown(texts: list[str], interval: float = 1) -> list[str]:
    events = [event(interval * at, "node1", "" if text == BOOTS else "web1", text) for at, text in enumerate(texts)]
    return [line.text for line in summary(events)]


@pytest.mark.parametrize(("texts", "line"), [
    ([TURN, REQUEST, ANSWER, AGAIN, RUNS, AGAIN, ALONE], "started without the other copy: x"),
    ([FROZEN, ALONE, ANSWER], "continues without the other copy; its writes were frozen for at least 2.0 s"),
    ([SEND, MOVED], "migrated live to node2 in 1 s: x"),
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
    [SEND], [SEND, "not migrated: y", MOVED],
])
def test_steps_that_no_success_follows_directly_stay(texts: list[str]) -> None:
    assert shown(texts) == texts


def test_slow_start_or_long_freeze_keeps_its_steps() -> None:
    assert shown([REQUEST, RUNS], 61) == [REQUEST, "started"]
    assert shown([FROZEN, ANSWER], 61) == [FROZEN, ANSWER]


def test_start_of_another_guest_or_on_another_node_does_not_hide_a_request() -> None:
    events = [event(0, "node1", "web1", REQUEST), event(1, "node1", "web2", RUNS), event(2, "node2", "web1", RUNS)]
    assert [line.text for line in summary(events)] == [f"{NO_START}: x", "started", "started"]
