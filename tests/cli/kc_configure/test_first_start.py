"""What kc-configure reports of a new guest's start. The file running/VM exists before QEMU has read its arguments."""

import os
from unittest import mock

import pytest

from kisscluster.base import clock
from kisscluster.configure import act
from kisscluster.configure.decide.steps import AwaitStart
from tests.cli.node import FakeNode
from tests.cli.situations import call_and_node


def await_start(node: FakeNode, running: str = "local") -> str:
    node.facts({f"{running}/running/web1": ""})
    with mock.patch.dict(os.environ, node.environment()):
        return act.Actor(*call_and_node(node)).take(AwaitStart(node="node1", guest="web1", iso=""))


def test_guest_runs_once_its_qemu_answers(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(act, "START_TIMEOUT", 0)
    assert await_start(node) == "does not run yet: see kc-status"
    with node.qemu():
        assert await_start(node) == "runs on node1"


def test_qemu_that_fails_a_moment_later_is_reported_with_its_error(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    error = "qemu-system-x86_64: -foo: invalid option"
    node.answer("journalctl", "-q", f"echo {error}")
    monkeypatch.setattr(clock, "sleep", lambda _: node.facts({"local/running/web1": None, "local/failed/web1": ""}))
    words = await_start(node)
    assert words.startswith("failed to start on node1: ")
    assert words.endswith("-foo: invalid option; correct that, then: kc-configure && kc-vm-start web1")


def test_guest_on_the_peer_is_only_reported_as_starting(node: FakeNode) -> None:
    assert await_start(node, "peer/local") == "is starting on node2: see kc-status"
