"""Let each test of tests/unit and tests/cli begin at the moment $KC_CLOCK, or at that of its mark `clock`.

The wall clock and the files' times move together, in pytest and in the commands that it forks. libfaketime cannot do
that: it misses Python's stat64(), so every state file would have a wrong age.
"""

from __future__ import annotations

import os
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest

FOLDERS = {Path(__file__).resolve().parents[1] / name for name in ("unit", "cli")}
MOMENT = os.environ.get("KC_CLOCK", "")
SECOND = 10**9  # nanoseconds


def pytest_configure() -> None:
    if MOMENT:
        _nanoseconds(MOMENT)


def pytest_report_header() -> list[str]:
    return [f"each test of tests/unit and tests/cli begins at {MOMENT}"] if MOMENT else []


@pytest.fixture(autouse=True)
def fake_clock(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    moment = MOMENT if FOLDERS & set(request.path.resolve().parents) else ""
    if mark := request.node.get_closest_marker("clock"):
        moment = mark.args[0]
    with pytest.MonkeyPatch.context() as patch:
        if moment:
            # With a faked date on this folder, pytest would delete those of other running pytests as too old.
            tmp_path_factory.getbasetemp()
            shift = _nanoseconds(moment) - time.time_ns()
            _shift_clock(patch, shift)
            _shift_files(patch, shift)
        yield


def _nanoseconds(moment: str) -> int:
    try:
        parsed = datetime.fromisoformat(moment)
    except ValueError:
        raise pytest.UsageError(f"KC_CLOCK={moment}: expected a time such as 2030-12-31T23:59:59.5") from None
    return round(parsed.replace(tzinfo=parsed.tzinfo or UTC).timestamp() * 1000) * SECOND // 1000


def _shift_clock(patch: pytest.MonkeyPatch, shift: int) -> None:
    time_ns, localtime, gmtime, strftime = time.time_ns, time.localtime, time.gmtime, time.strftime
    patch.setattr(time, "time_ns", lambda: time_ns() + shift)
    patch.setattr(time, "time", lambda: time.time_ns() / SECOND)
    patch.setattr(time, "localtime", lambda when=None: localtime(time.time() if when is None else when))
    patch.setattr(time, "gmtime", lambda when=None: gmtime(time.time() if when is None else when))
    patch.setattr(time, "strftime", lambda form, when=None: strftime(form, when or time.localtime()))


def _shift_files(patch: pytest.MonkeyPatch, shift: int) -> None:
    """The kernel keeps the true times, so other programs see the same ages.

    Times in nanoseconds stay true too: they only identify a file's version, and are compared with those of stat(1).
    """
    true_utime = os.utime

    def shifted(true_stat: Callable[..., Any]) -> Callable[..., os.stat_result]:
        def stat(*arguments: Any, **options: Any) -> os.stat_result:
            fields, named = true_stat(*arguments, **options).__reduce__()[1]
            times = {name: (named[f"{name}_ns"] + shift) / SECOND for name in ("st_atime", "st_mtime", "st_ctime")}
            return os.stat_result((*fields[:-3], *map(int, times.values())), named | times)
        return stat

    def utime(path: Any, times: tuple[float, float] | None = None, **options: Any) -> None:
        if times:
            options["ns"] = tuple(round(value * SECOND) - shift for value in times)
        true_utime(path, **options)

    for name in ("stat", "lstat", "fstat"):
        patch.setattr(os, name, shifted(getattr(os, name)))
    patch.setattr(os, "utime", utime)
    # shutil looks the functions up there
    patch.setattr(os, "supports_follow_symlinks", os.supports_follow_symlinks | {os.stat, os.utime})
