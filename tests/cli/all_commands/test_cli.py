"""What all commands share: their options, their output streams, and their errors."""

import os
import subprocess
from unittest import mock

import pytest

from kisscluster import VERSION
from tests.cli.all_commands.commands import ARGUMENTS, COMMANDS
from tests.cli.drbd_states import DISCONNECTED
from tests.cli.node import BIN, FakeNode
from tests.cli.situations import call_and_node

READS_CONFIG = [name for name in COMMANDS if name not in ("kc-keygen", "kc-demote", "kc-import", "kc-check")]


def test_test_suite_finds_at_least_15_commands_to_check() -> None:
    assert len(COMMANDS) >= 15


@pytest.mark.needs("libraries")
@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_prints_help_and_version_and_rejects_wrong_options(command: str, node: FakeNode) -> None:
    """The first call has an interpreter of its own, so it also shows that the script finds all its modules."""
    success = 3 if command == "kc-check" else 0  # monitoring would take 0 for OK
    done = subprocess.run([BIN / command, "--help"], stdin=subprocess.DEVNULL, text=True, capture_output=True,
                          timeout=300)
    assert done.returncode == success
    for option in ("-h", "-V", "--dry-run", "-q", "-v", "--json", "--timeout", "--config", "--run-dir"):
        assert option in done.stdout
    done = node.call(command, "-V")
    assert (done.returncode, done.stdout) == (success, f"{command} (KISScluster) {VERSION}\n")
    for wrong in (["--no-such-option"], ["--timeout", "0"], ["--timeout", "soon"], ["--verb"]):
        done = node.call(command, *wrong)
        expected = (3, "UNKNOWN - wrong usage\n") if command == "kc-check" else (2, "")
        assert (done.returncode, done.stdout) == expected
        assert "usage:" in done.stderr


@pytest.mark.parametrize("command", [*READS_CONFIG, "kc-check"])
def test_newly_installed_package_reports_in_one_line_that_it_is_not_set_up(command: str, node: FakeNode) -> None:
    (node.etc / "kisscluster.conf").write_text((BIN.parent / "etc/kisscluster/kisscluster.conf").read_text())
    done = node.call(command, *ARGUMENTS.get(command, []))
    (line,) = (done.stdout + done.stderr).splitlines()
    assert done.returncode == (3 if command == "kc-check" else 78)
    assert "not set up yet; see /usr/share/doc/kisscluster/install.md" in line


@pytest.mark.parametrize("command", READS_CONFIG)
def test_broken_or_missing_configuration_gives_exit_78_and_names_the_file(command: str, node: FakeNode) -> None:
    file = node.etc / "kisscluster.conf"
    file.write_text(file.read_text().replace("ping = 192.0.2.1", "ping = the switch\nsettel = 3"))
    done = node.call(command, *ARGUMENTS.get(command, []))
    assert done.returncode == 78, done
    assert done.stdout == ""
    assert f"{file}: section top, key ping, value 'the switch': expected" in done.stderr
    assert "key settel" in done.stderr
    file.unlink()
    done = node.call(command, *ARGUMENTS.get(command, []))
    assert done.returncode == 78
    assert str(file) in done.stderr
    assert node.called() == []


@pytest.mark.parametrize("command", [name for name in COMMANDS if name != "kc-heartbeat"])
def test_dry_run_of_any_command_changes_no_file(command: str, node: FakeNode) -> None:
    node.drbd("web1", DISCONNECTED)
    node.facts({"wake/failover": "", "wake/quorum": "", "local/running/web1": "", "local/off/web2": "",
                "peer/local/running/web2": "", "claim/web1": "home", "pending/web2": "why", "local/proven": "old"})
    file = node.etc / "kisscluster.conf"
    file.write_text(f"backup = {node.base}/store\n{file.read_text()}")
    before = node.snapshot()
    done = node.call(command, "--dry-run", *ARGUMENTS.get(command, []))
    assert done.returncode in (0, 1, 69, 75, 107, 112) or command == "kc-check", done
    assert node.snapshot() == before
    assert command in ("kc-doctor", "kc-notify", "kc-rehearse") or node.called() == []  # they run only queries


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


@pytest.mark.parametrize("command", ["kc-failover", "kc-quorum"])
def test_write_error_on_stderr_does_not_stop_kc_failover_or_kc_quorum(command: str, node: FakeNode) -> None:
    """The journal may restart in the middle of a failover."""
    node.drbd("web2", "WFConnection Primary/Unknown UpToDate/Inconsistent r")
    with open("/dev/full", "w") as full, node.beating():
        done = subprocess.run(node.argv(command, "-v"), env=node.environment(), stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=full)
    assert done.returncode == 0 and done.stdout
    assert node.ahead("web2").exists() is (command == "kc-failover")


def test_state_files_are_world_readable_whatever_the_callers_umask(node: FakeNode) -> None:
    script = " ".join(["umask", "077;", "exec", *node.argv("kc-maintenance", "on")])
    subprocess.run(["/bin/sh", "-c", script], env=node.environment(), check=True, capture_output=True)
    assert (node.run / "local/maintenance").stat().st_mode & 0o777 == 0o644
    assert (node.run / "local").stat().st_mode & 0o777 == 0o755


def test_warning_of_a_unit_is_repeated_only_once(node: FakeNode) -> None:
    """kc-restore reads the journal after the guest's stop, and again after its start."""
    node.answer("journalctl", "-q", "echo kc-vm-stop: web1: its power is cut")
    with mock.patch.dict(os.environ, node.environment()):
        call = call_and_node(node)[0]
        for _ in range(2):
            call.relay_warnings(0, "kc-vm@web1.service")
    assert call.warnings == ["web1: its power is cut"]
