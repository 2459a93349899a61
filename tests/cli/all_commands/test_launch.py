"""How every command starts and ends: Ctrl-C gives one line, and its caller's settings do not matter."""

import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from tests.cli.all_commands.commands import ARGUMENTS, COMMANDS
from tests.cli.all_commands.foreground import foreground, result
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import BIN, FakeNode, status, until, wait_for_polls

pytestmark = pytest.mark.long

# Sends the signal when the script first imports the module named by the first argument.
DURING_IMPORT = """
import os, runpy, signal, sys
_, module, *sys.argv = sys.argv
sys.addaudithook(lambda event, given: event == "import" and given[0] == module and os.kill(os.getpid(), signal.SIGINT))
runpy.run_path(sys.argv[0], run_name="__main__")
"""


@pytest.mark.parametrize("command", COMMANDS)
def test_ctrl_c_during_the_imports_prints_one_line_and_no_traceback(node: FakeNode, command: str) -> None:
    argv = [sys.executable, "-BISc", DURING_IMPORT, "kisscluster.base.cli", str(BIN / command), "--version"]
    with foreground(node, argv) as process:
        assert result(process) == (-signal.SIGINT, "", f"{command}: interrupted\n")


def test_command_started_with_sigint_ignored_keeps_ignoring_it(node: FakeNode) -> None:
    """A script starts its background jobs like this."""
    argv = [sys.executable, "-BISc", DURING_IMPORT, "kisscluster.base.cli", str(BIN / "kc-status"), "--version"]
    with foreground(node, argv, "ignore") as process:
        assert result(process)[::2] == (0, "")


@pytest.mark.parametrize("command", ["kc-check", "kc-fence-peer", "kc-status"])
def test_ctrl_c_ends_a_command_by_sigint_even_if_it_has_its_own_exit_codes(node: FakeNode, command: str) -> None:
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


@pytest.mark.parametrize("flush", ["-v", "--json"])
def test_output_is_flushed_before_the_command_exits(flush: str, node: FakeNode) -> None:
    """The commands exit without Python's own cleanup."""
    node.drbd("web1", PRIMARY)
    done = node.call("kc-demote", flush, "web1")
    assert done.returncode == 0
    assert done.stdout.endswith("}\n" if flush == "--json" else "demoted=yes\n")
    assert done.stderr == ("" if flush == "--json" else "+ drbdadm secondary web1\n"
                           f"+ touch {node.run}/wake/failover\n")


def test_exit_status_of_a_child_is_read_when_sigchld_is_ignored(node: FakeNode) -> None:
    """With Perl's $SIG{CHLD} = 'IGNORE', the kernel would discard the exit status of systemctl(1)."""
    ignores = "import os, sys; from signal import *; signal(SIGCHLD, SIG_IGN); os.execv(sys.argv[1], sys.argv[1:])"
    argv = ["/usr/bin/python3", "-c", ignores, *node.argv("kc-failover")]
    with node.beating():
        done = subprocess.run(argv, env=node.environment(), capture_output=True, text=True, check=False)
    assert (done.returncode, node.called()) == (0, ["systemctl --no-block start kc-vm@web1.service"]), done.stderr


@pytest.mark.parametrize("caller", [
    {}, {"LC_ALL": "POSIX", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"}, {"LANG": "de_DE.ISO-8859-1"},
    {"PYTHONPATH": "{}", "PYTHONHOME": "{}", "PYTHONSTARTUP": "{}/os.py"},
])
def test_command_ignores_the_callers_locale_and_python_variables(
        caller: dict[str, str], node: FakeNode, tmp_path: Path) -> None:
    """It must also use the system's configobj, and no module from the caller's folders."""
    for module in ("os", "configobj", "sitecustomize"):
        (tmp_path / f"{module}.py").write_text("raise SystemExit('not ours')\n")
    environment = node.environment() | {key: value.format(tmp_path) for key, value in caller.items()}
    with node.beating():
        done = subprocess.run(node.argv("kc-quorum"), env=environment, cwd=tmp_path, capture_output=True, text=True)
    assert done.returncode == 0 and done.stdout.startswith("decision=home "), done.stderr
