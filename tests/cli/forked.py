"""Runs a command in a fork of pytest. Starting a new interpreter would take most of a short command's time."""

from __future__ import annotations

import functools
import gc
import importlib
import os
import pkgutil
import runpy
import sys
import time
import traceback
from collections.abc import Callable
from typing import IO, NoReturn

import kisscluster
from kisscluster.hypervisor import qemu

LONGEST = 300  # seconds; the longest command takes a dozen on a quiet machine


@functools.cache
def _import_all() -> None:
    """Otherwise each fork would import its modules again, and compile them where Python may write no cache.

    The tests of --help and Ctrl-C start each command in an interpreter of its own.
    """
    for module in pkgutil.walk_packages(kisscluster.__path__, "kisscluster."):
        importlib.import_module(module.name)
    importlib.import_module("configobj")


def _become(argv: list[str], environment: dict[str, str], stdout: IO[bytes], stderr: IO[bytes]) -> NoReturn:
    """Turn this fork into the command."""
    status: object = 1
    try:
        gc.freeze()  # a collection would copy every page of pytest
        null = os.open(os.devnull, os.O_RDONLY)
        for number, fd in enumerate((null, stdout.fileno(), stderr.fileno())):
            os.dup2(fd, number)
        os.closerange(3, 1024)
        sys.stdin, sys.stdout, sys.stderr = os.fdopen(0), os.fdopen(1, "w"), os.fdopen(2, "w", buffering=1)
        os.environ.clear()
        os.environ.update({"SYSTEMD_EXEC_PID": str(os.getpid()), **environment})  # as a unit does
        os.nice = lambda _: 0  # beside other tests, a nice process may wait for minutes
        qemu.USER = environment.get("KC_VM_USER", qemu.USER)  # read once, when it is imported
        sys.argv = argv
        runpy.run_path(argv[0], run_name="__main__")
    except SystemExit as end:
        status = end.code or 0
    except BaseException:
        traceback.print_exc()
    finally:
        sys.stdout.flush()
        sys.stderr.flush()
        os._exit(status if isinstance(status, int) else 1)


def run(argv: list[str], environment: dict[str, str], stdout: IO[bytes], stderr: IO[bytes],
        meanwhile: Callable[[], object]) -> int:
    """Return the exit status, or minus the signal that ended the command. Calls `meanwhile` twice a second."""
    _import_all()
    meanwhile()  # the first import takes seconds on a busy machine, and the fork may run before this process does
    pid, due, end = os.fork(), time.monotonic() + 0.5, time.monotonic() + LONGEST
    if not pid:
        _become(argv, environment, stdout, stderr)
    done, status, pause = 0, 0, 0.001
    while not done:
        if time.monotonic() >= end:
            os.kill(pid, 9)
            os.waitpid(pid, 0)
            raise TimeoutError(f"{argv[0]} did not end within {LONGEST} s")
        if time.monotonic() >= due:
            meanwhile()
            due = time.monotonic() + 0.5
        time.sleep(pause)
        pause = min(0.02, 2 * pause)
        done, status = os.waitpid(pid, os.WNOHANG)
    return os.waitstatus_to_exitcode(status)
