"""What all tests share. Each start and end goes into the file $KC_EVENTS as a line of JSON, for tests/runner."""

from __future__ import annotations

import atexit
import gc
import json
import os
import signal
import sys
from collections.abc import Iterator
from typing import Any

import pytest

EVENTS = os.environ.pop("KC_EVENTS", "")  # a pytest that a test starts has its own
RUNNER = os.getppid()

# A failed assert in a helper module shows its values too. The simulator is left out: its messages are its findings
pytest.register_assert_rewrite("tests.cli", "tests.container", "tests.lab", "tests.net", "tests.unit", "tests.virtual")
pytest_plugins = [f"tests.plugins.{name}" for name in ("fake_clock", "needs", "scratch", "selection", "signals")]


@atexit.register  # before the laboratories register, so it runs after their tidying
def _end_what_is_left() -> None:
    """The runner ends the process group of each pytest. A runner that was killed cannot."""
    if EVENTS and os.getpgrp() == os.getpid() and os.getppid() != RUNNER:
        os.killpg(0, signal.SIGKILL)


@pytest.fixture(autouse=True, scope="module")
def _end_simulation() -> Iterator[None]:
    """The simulator replaces parts of lib/, which the next file's tests may need."""
    yield
    if patches := sys.modules.get("tests.scenario.sim.patches"):
        patches.uninstall()


def _write(**event: Any) -> None:
    if EVENTS:
        with open(EVENTS, "a", encoding="utf-8") as file:
            file.write(json.dumps(event) + "\n")


def pytest_sessionstart() -> None:
    gc.disable()  # collecting the tests creates a million objects, which all stay


def pytest_collection_finish(session: pytest.Session) -> None:
    gc.freeze()
    gc.enable()
    _write(planned=len(session.items))


def pytest_runtest_logstart(nodeid: str) -> None:
    _write(test=nodeid)


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    """Each test has three of them: setup, call, teardown."""
    text = ""
    if report.failed:
        text = "\n".join([report.longreprtext, *(f"--- {title}\n{text}" for title, text in report.sections)])
    elif isinstance(report.longrepr, tuple):
        text = report.longrepr[2].removeprefix("Skipped: ")
    _write(test=report.nodeid, phase=report.when, outcome=report.outcome, seconds=report.duration, text=text)
