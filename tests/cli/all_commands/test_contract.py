"""The contract of kisscluster(7), "What a script can rely on". FakeNode.call() checks each failure for a reason."""

import json
import os
import signal
import subprocess
from collections.abc import Callable
from pathlib import Path

import pytest

from kisscluster.base.cli import Call, Command
from tests.cli.all_commands.commands import ARGUMENTS, COMMANDS
from tests.cli.drbd_states import DISCONNECTED, PRIMARY, SECONDARY
from tests.cli.node import DEAD, ISOLATED, FakeNode

Done = subprocess.CompletedProcess[str]
Scene = Callable[[FakeNode], object]
ANSWERS = {"kc-status": [1], "kc-resolve": [1], "kc-doctor": [1, 112], "kc-check": [1, 2], "kc-fence-peer": [4, 5, 7]}


def healthy(node: FakeNode) -> None:
    """web1 should start here."""


def programs_fail(node: FakeNode) -> None:
    for stub in (node.base / "bin").iterdir():
        stub.write_text('#!/bin/sh\necho "${0##*/} is broken" >&2; exit 20\n')


def runs_here(node: FakeNode) -> None:
    """Nothing stops or moves web1."""
    node.drbd("web1", PRIMARY)
    node.facts({"local/running/web1": ""})


def peer_is_primary(node: FakeNode) -> None:
    node.drbd("web1", SECONDARY)


def isolated(node: FakeNode) -> None:
    node.links(ISOLATED)
    node.drbd("web1", DISCONNECTED)


def stale_copy(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", DISCONNECTED.replace("UpToDate", "Outdated"))


def failed_on_peer(node: FakeNode) -> None:
    (node.etc / "vm/web1.conf").write_text((node.etc / "vm/web2.conf").read_text())
    node.facts({"peer/local/off/web1": "", "peer/local/fit": "yes"})


def refuse_start(node: FakeNode) -> None:
    """Play the guest's unit, which does not start when kc-promote refuses."""
    run(node, "kc-promote")
    node.answer("systemctl", "start", "exit 1")


def fence_fails(node: FakeNode) -> None:
    node.links(DEAD)
    node.configure(fence="exit 9")


def bad_configuration(node: FakeNode) -> None:
    (node.etc / "kisscluster.conf").write_text("ping = the switch\n")


def reason_of(command: str, done: Done) -> str:
    """Check a real run with -q and --json, and return its error."""
    (line,) = done.stdout.splitlines()
    error: str = json.loads(line).get("error", "")
    assert bool(error) == (done.returncode not in [0, *ANSWERS.get(command, [])]), done
    assert all(part in done.stderr for part in error.splitlines()), done
    return error


def run(node: FakeNode, command: str, *options: str) -> Done:
    return node.call(command, "--timeout", "0.5", *options, *ARGUMENTS.get(command, []), SYSTEMD_EXEC_PID="")


@pytest.mark.long
@pytest.mark.parametrize("scene", [programs_fail, isolated, bad_configuration])
@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_answers_and_gives_the_reason_of_a_failure(node: FakeNode, command: str, scene: Scene) -> None:
    scene(node)
    if command == "kc-vm-start":
        refuse_start(node)
    dry = run(node, command, "-q", "-n")
    assert dry.stderr or dry.returncode in [0, *ANSWERS.get(command, [])], dry
    real = run(node, command, "-q", "--json")
    assert "bug: " not in reason_of(command, real) + dry.stderr
    if scene is not programs_fail and command != "kc-configure":  # its git fails without definitions
        assert dry.returncode == real.returncode, real
    if dry.returncode and scene is not programs_fail:
        assert (dry.returncode, dry.stderr) == (real.returncode, real.stderr)


@pytest.mark.long
@pytest.mark.parametrize("command", COMMANDS)
def test_every_command_answers_after_wrong_usage_a_bug_and_ctrl_c(
        node: FakeNode, command: str, monkeypatch: pytest.MonkeyPatch) -> None:
    def buggy(_: Call) -> None:
        raise KeyError("surprise")

    def interrupted(_: Call) -> None:
        os.kill(os.getpid(), signal.SIGINT)

    assert "--no-such-option" in reason_of(command, run(node, command, "-q", "--json", "--no-such-option"))
    for work, reason in ((buggy, "bug: KeyError: 'surprise'"), (interrupted, "interrupted")):
        monkeypatch.setattr(Command, "work", staticmethod(work))
        assert reason in reason_of(command, run(node, command, "-q", "--json"))


@pytest.mark.parametrize(("command", "scene", "status", "reason"), [
    ("kc-vm-start", programs_fail, 69, "systemctl is broken"),
    ("kc-failover", programs_fail, 69, "systemctl is broken"),
    ("kc-promote", programs_fail, 69, "drbdadm is broken"),
    ("kc-demote", programs_fail, 69, "drbdadm is broken"),
    ("kc-adjust", programs_fail, 69, "drbdadm is broken"),
    ("kc-promote", stale_copy, 107, "lacks what node2 wrote last"),
    ("kc-migrate", runs_here, 1, "has not ended in time"),
    ("kc-fence", fence_fails, 1, "the fence command"),
])
def test_quiet_failure_names_its_cause(node: FakeNode, command: str, scene: Scene, status: int, reason: str) -> None:
    scene(node)
    done = run(node, command, "-q")
    assert (done.returncode, done.stdout) == (status, "") and reason in done.stderr


@pytest.mark.parametrize(("command", "scene", "status"), [
    ("kc-promote", peer_is_primary, 1), ("kc-promote", healthy, 0), ("kc-quorum", isolated, 106),
    ("kc-quorum", healthy, 0), ("kc-power", healthy, 1), ("kc-fence-peer", isolated, 1),
])
def test_dry_run_prints_the_reason_of_the_real_run(node: FakeNode, command: str, scene: Scene, status: int) -> None:
    scene(node)
    first, real, again = (run(node, command, option) for option in ("-n", "--json", "-n"))
    reason = json.loads(real.stdout)["reason"].replace("the peer", "node2")
    for dry in (first, again):
        assert dry.returncode == real.returncode == status and dry.stderr.count(reason) == 1, dry


def test_promotion_that_drbd_refuses_has_the_usual_keys_and_one_error(node: FakeNode) -> None:
    node.answer("drbdadm", "primary", "echo refused >&2; exit 11")
    done = run(node, "kc-promote", "--json")
    assert json.loads(done.stdout) == {"vm": "web1", "promoted": False, "error": "web1: drbdadm primary: 11: refused",
                                       "reason": "DRBD refuses its disk: drbdadm answered 11"}
    assert (done.returncode, done.stderr) == (1, "kc-promote: web1: drbdadm primary: 11: refused\n")


@pytest.mark.parametrize("options", [["-n"], ["-n", "--json"]])
def test_dry_failover_prints_the_decision_and_the_reason_of_each_job(node: FakeNode, options: list[str]) -> None:
    dry, real = run(node, "kc-failover", *options), run(node, "kc-failover")
    assert dry.stdout == "systemctl --no-block start kc-vm@web1.service\n"
    (job,) = [line for line in real.stderr.splitlines() if line.startswith("kc-failover: start web1: ")]
    decision, short_job = dry.stderr.splitlines()
    assert short_job == "kc-failover: start web1: it belongs here"
    assert job == f"kc-failover: start web1: {decision.removeprefix('kc-failover: decision: home: ')}"


@pytest.mark.parametrize(("scene", "status", "reason"), [
    (stale_copy, 75, "its disk on node1 lacks"), (isolated, 75, "not connected"),
    (peer_is_primary, 69, "node2 uses its disk"), (failed_on_peer, 1, "ended on node2"),
])
def test_dry_start_has_the_status_of_the_real_one(node: FakeNode, scene: Scene, status: int, reason: str) -> None:
    scene(node)
    dry = run(node, "kc-vm-start", "-n")
    refuse_start(node)
    real = run(node, "kc-vm-start")
    assert dry.returncode == real.returncode == status and reason in dry.stderr


@pytest.mark.parametrize("command", ["kc-promote", "kc-quorum", "kc-failover", "kc-power"])
def test_routine_refusal_reaches_the_journal_of_a_users_unit_but_not_of_ours(node: FakeNode, command: str) -> None:
    def journal_of(file: Path, **variables: str) -> str:
        with file.open("w") as stream, node.beating():
            variables["JOURNAL_STREAM"] = f"{file.stat().st_dev}:{file.stat().st_ino}"
            assert subprocess.run(node.unit(command, *ARGUMENTS.get(command, [])), env=node.environment() | variables,
                                  stdout=subprocess.DEVNULL, stderr=stream).returncode
        return file.read_text()

    isolated(node)
    for _ in range(2):  # a change is logged once
        run(node, command)
    assert journal_of(node.base / "ours", JOURNAL_AS=f"{command} {command}.service") == ""
    assert journal_of(node.base / "theirs").count("\n") == 1


def test_failed_backup_into_a_pipe_adds_no_object_to_the_archive(node: FakeNode) -> None:
    done = node.call("kc-backup", "--json", "web1", "-")
    assert done.returncode and done.stderr and not done.stdout
