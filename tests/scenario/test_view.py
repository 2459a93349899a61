"""What a scenario's condition means on a virtual node that gives no answer."""

from __future__ import annotations

import subprocess
from unittest import mock

import pytest

from tests.scenario.language import Condition
from tests.scenario.view import BOOT_ID, View

CONDITIONS = ["web1 is frozen on node1", "web1 is Connected on node1", "web1 is ahead on node1",
              "web1 moves from node1", "node1 decides all", "node1 sees storage=up", "node1 says firewalls"]


def verdicts(text: str, is_on: bool, answer: object) -> list[bool]:
    """Of the condition and of its opposite."""
    node = mock.Mock()
    node.files.side_effect = lambda *_: answer() if callable(answer) else answer
    pair = mock.Mock(slower=1, machines={"node1": node}, is_on=lambda _: is_on)
    pair.run.return_value = subprocess.CompletedProcess("kc-status", 0, "")
    return [View(pair).holds(Condition.parse(words)) for words in (text, f"not {text}")]


def times_out() -> None:
    raise subprocess.TimeoutExpired("files", 15)


@pytest.mark.parametrize("text", CONDITIONS)
@pytest.mark.parametrize("answer", [None, times_out])
def test_node_that_does_not_answer_proves_neither_a_condition_nor_its_opposite(text: str, answer: object) -> None:
    assert verdicts(text, True, answer) == [False, False]


@pytest.mark.parametrize("text", CONDITIONS)
@pytest.mark.parametrize("is_on", [True, False])
def test_opposite_of_a_condition_holds_on_a_node_that_is_empty_or_off(text: str, is_on: bool) -> None:
    assert verdicts(text, is_on, {BOOT_ID: "1"}) == [False, True]
