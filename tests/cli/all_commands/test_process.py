"""A command as a process: its caller's environment, its output streams, and options for systemd's units."""

import subprocess
from pathlib import Path

import pytest

from tests.cli.drbd_states import PRIMARY
from tests.cli.node import FakeNode, put

UNIT_OPTIONS = [["kc-vm-stop", "--direct"], ["kc-vm-stop", "--ended"], ["kc-vm-stop", "--failed"],
             ["kc-vm-start", "--direct"], ["kc-migrate", "--direct"], ["kc-snapshot", "--direct"]]


@pytest.mark.parametrize("command", ["kc-quorum", "kc-status", "kc-failover", "kc-doctor"])
def test_command_fails_if_its_result_cannot_be_written_to_stdout(command: str, node: FakeNode) -> None:
    with open("/dev/full", "w") as full, node.beating():
        done = subprocess.run(node.argv(command), env=node.environment(), stdin=subprocess.DEVNULL, stdout=full,
                              stderr=subprocess.DEVNULL)
    assert done.returncode not in (0, 120)


@pytest.mark.parametrize("arguments", [["--help"], ["-V"], ["--dry-run", "web1"]])
def test_help_version_and_dry_run_fail_if_stdout_is_full(arguments: list[str], node: FakeNode) -> None:
    with open("/dev/full", "w") as full, node.beating():
        done = subprocess.run(node.argv("kc-promote", *arguments), env=node.environment(), stdin=subprocess.DEVNULL,
                              stdout=full, stderr=subprocess.DEVNULL)
    assert done.returncode != 0


@pytest.mark.parametrize("flush", ["-v", "--json"])
def test_output_is_flushed_before_the_command_exits(flush: str, node: FakeNode) -> None:
    """The commands exit without Python's own cleanup."""
    node.drbd("web1", PRIMARY)
    done = node.call("kc-demote", flush, "web1")
    assert done.returncode == 0
    assert done.stdout.endswith("}\n" if flush == "--json" else "demoted=yes\n")
    assert done.stderr == ("" if flush == "--json" else "+ drbdadm secondary web1\n"
                           f"+ touch {node.run}/wake/failover\n")


@pytest.mark.parametrize("command", ["kc-failover", "kc-quorum"])
def test_write_error_on_stderr_does_not_stop_a_failover(command: str, node: FakeNode) -> None:
    """The journal may restart in the middle of a failover."""
    node.drbd("web2", "WFConnection Primary/Unknown UpToDate/Inconsistent r")
    with open("/dev/full", "w") as full, node.beating():
        done = subprocess.run(node.argv(command, "-v"), env=node.environment(), stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=full)
    assert done.returncode == 0 and done.stdout
    assert node.ahead("web2").exists() is (command == "kc-failover")


def test_options_meant_for_units_are_refused_when_typed_for_a_running_guest(node: FakeNode) -> None:
    """The guest would lose its interface, count as failed, or get a second QEMU. A unit is never refused."""
    (node.run / "vm/web1").mkdir(parents=True)
    (node.base / "kc-web1").symlink_to("/bin/sleep")
    node.drbd("web1", PRIMARY)
    with subprocess.Popen([str(node.base / "kc-web1"), "300"]) as process:
        put(node.run / "vm/web1/pid", str(process.pid))
        node.facts({"local/running/web1": ""})
        before = node.snapshot()
        for command, option in UNIT_OPTIONS:
            done = node.call(command, option, "web1", SYSTEMD_EXEC_PID="")
            assert done.returncode == 2 and f"type {command} web1" in done.stderr, done
        assert (node.called(), node.snapshot(), process.poll()) == ([], before, None)
        assert node.call("kc-vm-stop", "--ended", "web1").returncode == 0
        assert "ip -force -batch -" in node.called()
        process.kill()
    assert node.call("kc-vm-stop", "--ended", "web1", SYSTEMD_EXEC_PID="").returncode == 0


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


def test_state_files_are_world_readable_whatever_the_callers_umask(node: FakeNode) -> None:
    script = " ".join(["umask", "077;", "exec", *node.argv("kc-maintenance", "on")])
    subprocess.run(["/bin/sh", "-c", script], env=node.environment(), check=True, capture_output=True)
    assert (node.run / "local/maintenance").stat().st_mode & 0o777 == 0o644
    assert (node.run / "local").stat().st_mode & 0o777 == 0o755
