"""Skip the tests that this machine cannot run, and name the remedy. In CI they fail."""

from __future__ import annotations

import os
from collections.abc import Generator
from pathlib import Path
from typing import Any

import pytest

from tests.lab import host

TESTS = Path(__file__).resolve().parents[1]
FOLDERS = {TESTS / "container": "containers", TESTS / "lab": "containers", TESTS / "net": "networks",
           TESTS / "virtual": "networks", TESTS / "unit/images": "qemu-img"}
# So many tests start these programs that they need no mark for it
PROGRAMS = {"as", "qemu-img", "qemu-io", "qemu-system-x86_64", "restic", "socat", "zstd"}


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    if need := FOLDERS.get(item.path.parent):
        host.require(need)
    for mark in item.iter_markers("needs"):
        host.require(*mark.args)


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(call: pytest.CallInfo[None]) -> Generator[None, Any, None]:
    """The demo and the benchmarks share the laboratories' code, so that cannot call pytest.skip()."""
    if call.excinfo and (reason := _lack(call.excinfo.value)):
        call.excinfo = pytest.CallInfo.from_call(lambda: _leave_out(reason), call.when).excinfo
    yield


def _lack(error: BaseException) -> str:
    """What this machine lacks, if that has caused the error."""
    if isinstance(error, FileNotFoundError) and error.filename in PROGRAMS:
        try:
            host.tool(error.filename)
        except host.Unavailable as missing:
            return str(missing)
    return str(error) if isinstance(error, host.Unavailable) else ""


def _leave_out(reason: str) -> None:
    if os.environ.get("CI"):
        pytest.fail(f"CI may leave out no test, but {reason}", pytrace=False)
    pytest.skip(reason)
