"""Ctrl-C gives one line and no traceback, in every command."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from kisscluster.backup.verify.kc_compare import MARK
from tests.cli.all_commands.commands import ARGUMENTS, COMMANDS
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import BIN, FakeNode, status, until, wait_for_polls

# Sends the signal when the script first imports the module named by the first argument.
DURING_IMPORT = """
import os, runpy, signal, sys
_, module, *sys.argv = sys.argv
sys.addaudithook(lambda event, given: event == "import" and given[0] == module and os.kill(os.getpid(), signal.SIGINT))
runpy.run_path(sys.argv[0], run_name="__main__")
"""


@contextmanager
def foreground(node: FakeNode, argv: list[str], ctrl_c: str = "default") -> Iterator[subprocess.Popen[str]]:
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
def test_ctrl_c_during_the_imports_prints_one_line_and_no_traceback(node: FakeNode, command: str) -> None:
    argv = [sys.executable, "-BISc", DURING_IMPORT, "kisscluster.base.cli", str(BIN / command), "--version"]
    with foreground(node, argv) as process:
        assert result(process) == (-signal.SIGINT, "", f"{command}: interrupted\n")


def test_ignored_sigint_stays_ignored(node: FakeNode) -> None:
    """A script starts its background jobs like this."""
    argv = [sys.executable, "-BISc", DURING_IMPORT, "kisscluster.base.cli", str(BIN / "kc-status"), "--version"]
    with foreground(node, argv, "ignore") as process:
        assert result(process)[::2] == (0, "")


@pytest.mark.parametrize("command", ["kc-check", "kc-fence-peer", "kc-status"])
def test_command_with_its_own_exit_codes_still_ends_by_sigint(node: FakeNode, command: str) -> None:
    """The parser is imported only when the command has begun its work."""
    argv = [sys.executable, "-BISc", DURING_IMPORT, "configobj", *node.argv(command, *ARGUMENTS.get(command, []))]
    with foreground(node, argv) as process:
        assert result(process) == (-signal.SIGINT, "", f"{command}: interrupted\n")


def test_ctrl_c_also_stops_a_shell_loop_around_the_command(node: FakeNode) -> None:
    node.facts({"local/running/web1": ""})
    loop = ["bash", "-c", 'for turn in 1 2; do "$@"; echo continued; done', "bash"]
    with foreground(node, [*loop, *node.argv("kc-standby", "on", "--wait", "--quiet", "--timeout", "20")]) as process:
        until((node.run / "local/standby").exists)
        os.killpg(process.pid, signal.SIGINT)
        assert result(process) == (-signal.SIGINT, "", "kc-standby: interrupted\n")


def test_ctrl_c_ends_the_child_program_that_was_running(node: FakeNode) -> None:
    pid = node.base / "pid"
    node.answer("ip", "-brief", f"echo $$ > {pid}.new; mv {pid}.new {pid}; exec sleep 60")
    with foreground(node, node.argv("kc-rehearse")) as process:
        until(pid.exists)
        wait_for_polls(process.pid)
        process.send_signal(signal.SIGINT)
        assert result(process) == (-signal.SIGINT, "", "kc-rehearse: interrupted\n")
    assert not status(int(pid.read_text()))


@pytest.mark.parametrize(("number", "line"), [(signal.SIGINT, "interrupted"), (signal.SIGTERM, "SIGTERM")])
def test_command_that_handles_signals_cleans_up_and_exits_with_1(node: FakeNode, number: int, line: str) -> None:
    node.drbd("web1", PRIMARY)
    node.facts({"local/running/web1": "", "peer/local/version": "0.4"})
    asked, mark = node.base / "asked", node.run / MARK
    (node.base / "bin/ssh").write_text(f"#!/bin/sh\nmkdir {asked} && exec sleep 60\n")
    with foreground(node, node.argv("kc-compare", "web1")) as process:
        until(lambda: asked.exists() or process.poll() is not None)
        assert mark.exists(), result(process)
        wait_for_polls(process.pid)
        process.send_signal(number)
        assert result(process) == (1, "", f"kc-compare: {line}\n")
    assert not mark.exists()
