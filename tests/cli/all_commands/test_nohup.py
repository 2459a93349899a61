"""Under nohup, a command and its children outlive the SIGHUP that a shell sends to its jobs."""

import os
import signal
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import pytest

from tests.cli.all_commands.foreground import foreground, result
from tests.cli.configure_pair import ConfigurePair
from tests.cli.drbd_states import SECONDARY
from tests.cli.marks import needs_root
from tests.cli.node import FakeNode, put, until, wait_for_polls
from tests.cli.situations import make_healthy
from tests.cli.ssh_peer import add_peer
from tests.cli.stores import Site


def hold(node: FakeNode) -> str:
    """A shell command that waits for the hangup. Like git and a multiplexed ssh, it does not keep SIGHUP ignored."""
    wait = f"touch {node.base}/waiting; until test -e {node.base}/closed; do sleep 0.05; done"
    return f"env --default-signal=HUP sh -c '{wait}' || exit"


def hang_up(node: FakeNode, argv: list[str], then: Callable[[], None] = lambda: None) -> tuple[int, str, str]:
    for name in ("waiting", "closed"):
        (node.base / name).unlink(missing_ok=True)
    with foreground(node, ["nohup", *argv]) as job:
        try:
            until(lambda: (node.base / "waiting").exists() or job.poll() is not None)
            assert job.poll() is None, result(job)
            os.killpg(job.pid, signal.SIGHUP)
            wait_for_polls(job.pid)
            then()
        finally:
            (node.base / "closed").touch()
        return result(job)


def hold_program(node: FakeNode, name: str) -> None:
    program = node.base / "bin" / name
    original = program.rename(node.base / name) if program.exists() else f"/usr/bin/{name}"
    put(program, f'#!/bin/sh\n{hold(node)}\nexec {original} "$@"')
    program.chmod(0o755)


@needs_root
@pytest.mark.long
@pytest.mark.needs("qemu-system-x86_64", "restic")
@pytest.mark.parametrize("kind", ["ssh", "restic"])
def test_backup_and_restore_survive_a_hangup(node: FakeNode, kind: str) -> None:
    with closing(Site(node, kind)) as site:
        hold_program(node, kind)
        status, _, errors = hang_up(node, node.argv("kc-backup", "web1"))
        assert status == 0, errors
        site.stop()
        node.confirms = True
        status, _, errors = hang_up(node, node.argv("kc-restore", "--yes", "--scratch", str(node.base), "web1"))
        assert status == 0 and site.is_restored(), errors


@pytest.mark.long
@pytest.mark.parametrize("child", ["ansible-playbook", "git"])
def test_configure_survives_a_hangup(tmp_path: Path, child: str) -> None:
    pair = ConfigurePair(tmp_path)
    hold_program(pair, child)
    status, _, errors = hang_up(pair, pair.argv("kc-configure"))
    assert status == 0 and len(pair.heads()) == 1, errors


def test_migration_survives_a_hangup(node: FakeNode) -> None:
    make_healthy(node)
    node.answer("systemctl", "--no-block", hold(node))
    arrived = {"peer/local/running/web1": "", "local/running/web1": None, "local/outgoing/web1": None}
    done = hang_up(node, node.argv("kc-migrate", "web1"), lambda: node.facts(arrived))
    assert done == (0, "vm=web1 running=node2\n", "kc-migrate: web1: migrated\n")


def test_command_that_continues_on_the_peer_survives_a_hangup(node: FakeNode) -> None:
    node.facts({"peer/local/running/web2": ""})
    node.drbd("web2", SECONDARY)
    add_peer(node, "kc-migrate", f"{hold(node)}; echo done")
    assert hang_up(node, ["kc-migrate", "--anywhere", "web2"])[:2] == (0, "done\n")
