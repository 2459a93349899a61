"""Ctrl-C gives one line and no traceback, in every command."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from kisscluster.backup.verify.kc_compare import MARK
from tests.cli.node import BIN, FakeNode, looks_again, status, until
from tests.cli.test_common import ARGUMENTS, COMMANDS

# Sends the signal when the script first imports the module named by the first argument.
DURING_IMPORT = """
import os, runpy, signal, sys
_, module, *sys.argv = sys.argv
sys.addaudithook(lambda event, given: event == "import" and given[0] == module and os.kill(os.getpid(), signal.SIGINT))
runpy.run_path(sys.argv[0], run_name="__main__")
"""


@contextmanager
def typed(node: FakeNode, argv: list[str], ctrl_c: str = "default") -> Iterator[subprocess.Popen[str]]:
    """Start a command in a process group of its own. The tests themselves may run with SIGINT ignored."""
    line = ["env", f"--{ctrl_c}-signal=INT", *argv]
    with node.beating(), subprocess.Popen(line, env=node.environment(), stdin=subprocess.DEVNULL, text=True,
                                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, process_group=0) as process:
        try:
            yield process
        finally:
            process.kill()


def result(process: subprocess.Popen[str]) -> tuple[int, str, str]:
    stdout, stderr = process.communicate(timeout=60)
    return process.returncode, stdout, stderr


@pytest.mark.parametrize("command", COMMANDS)
def test_during_the_imports(node: FakeNode, command: str) -> None:
    argv = [sys.executable, "-BISc", DURING_IMPORT, "kisscluster.base.cli", str(BIN / command), "--version"]
    with typed(node, argv) as process:
        assert result(process) == (-signal.SIGINT, "", f"{command}: interrupted\n")


def test_an_ignored_signal_stays_ignored(node: FakeNode) -> None:
    """A script starts its background jobs like this."""
    argv = [sys.executable, "-BISc", DURING_IMPORT, "kisscluster.base.cli", str(BIN / "kc-status"), "--version"]
    with typed(node, argv, "ignore") as process:
        assert result(process)[::2] == (0, "")


@pytest.mark.parametrize("command", ["kc-check", "kc-fence-peer", "kc-status"])
def test_a_translated_exit_status_does_not_hide_the_signal(node: FakeNode, command: str) -> None:
    """The parser is imported only when the command has begun its work."""
    argv = [sys.executable, "-BISc", DURING_IMPORT, "configobj", *node.argv(command, *ARGUMENTS.get(command, []))]
    with typed(node, argv) as process:
        assert result(process) == (-signal.SIGINT, "", f"{command}: interrupted\n")


def test_a_shell_stops_its_loop(node: FakeNode) -> None:
    node.facts({"local/running/web1": ""})
    loop = ["bash", "-c", 'for turn in 1 2; do "$@"; echo continued; done', "bash"]
    with typed(node, [*loop, *node.argv("kc-standby", "on", "--wait", "--quiet", "--timeout", "20")]) as process:
        until((node.run / "local/standby").exists)
        os.killpg(process.pid, signal.SIGINT)
        assert result(process) == (-signal.SIGINT, "", "kc-standby: interrupted\n")


def test_cleanup_ends_the_program_that_was_running(node: FakeNode) -> None:
    pid = node.base / "pid"
    node.answer("ip", "-brief", f"echo $$ > {pid}.new; mv {pid}.new {pid}; exec sleep 60")
    with typed(node, node.argv("kc-rehearse")) as process:
        until(pid.exists)
        looks_again(process.pid)
        process.send_signal(signal.SIGINT)
        assert result(process) == (-signal.SIGINT, "", "kc-rehearse: interrupted\n")
    assert not status(int(pid.read_text()))


@pytest.mark.parametrize(("number", "line"), [(signal.SIGINT, "interrupted"), (signal.SIGTERM, "SIGTERM")])
def test_a_command_that_handles_signals_exits_with_1(node: FakeNode, number: int, line: str) -> None:
    node.drbd("web1", "Connected Primary/Secondary UpToDate/UpToDate r")
    node.facts({"local/running/web1": "", "peer/local/version": "0.4"})
    asked, mark = node.base / "asked", node.run / MARK
    (node.base / "bin/ssh").write_text(f"#!/bin/sh\nmkdir {asked} && exec sleep 60\n")
    with typed(node, node.argv("kc-compare", "web1")) as process:
        until(lambda: asked.exists() or process.poll() is not None)
        assert mark.exists(), result(process)
        looks_again(process.pid)
        process.send_signal(number)
        assert result(process) == (1, "", f"kc-compare: {line}\n")
    assert not mark.exists()
