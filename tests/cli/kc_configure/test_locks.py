"""Only one kc-configure runs in a pair at a time."""

import fcntl
import time
from pathlib import Path

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.state import State
from kisscluster.toolkit import peer_lock
from tests.cli.configure_pair import ConfigurePair
from tests.cli.node import until
from tests.lab.pair import slowness


@pytest.mark.parametrize("where", ["run", "peer/run"])
def test_configure_refuses_while_another_run_holds_the_lock_on_either_node(pair: ConfigurePair, where: str) -> None:
    lock = pair.base / where / "lock/configure"
    lock.parent.mkdir()
    with lock.open("w") as stream:
        fcntl.flock(stream, fcntl.LOCK_EX)
        assert pair.call("kc-configure").returncode == 75
    assert not pair.playbook_runs()


def test_playbook_ends_when_kc_configure_is_killed(pair: ConfigurePair) -> None:
    """Two playbooks at once would give two guests the same port."""
    pid = pair.base / "pid"
    pair.set_playbook(f"echo $$ > {pid}; exec sleep 600")
    with pair.started("kc-configure") as process:
        until(lambda: pid.exists() and pid.read_text())
        assert Path("/proc", pid.read_text().strip()).exists()
        process.kill()
        until(lambda: not Path("/proc", pid.read_text().strip()).exists())


@pytest.mark.hours
def test_configure_lock_on_the_peer_does_not_expire_while_held_and_is_released_afterwards(
        pair: ConfigurePair, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", f"{pair.base}/bin:/usr/bin:/bin")
    monkeypatch.setattr(peer_lock, "KEEPALIVE", 1)
    monkeypatch.setattr(peer_lock, "LOCK_EXPIRY", round(3 * slowness()))
    lock, there = State(str(pair.run)).path("lock/configure"), State(str(pair.base / "peer/run"))
    with peer_lock.peer_lock("10.0.0.2", lock, "kc-configure on node1") as (program, _):
        end = time.monotonic() + 2 * peer_lock.LOCK_EXPIRY
        while time.monotonic() < end:
            assert there.locked("lock/configure") and program.status is None
            time.sleep(0.1)
        with pytest.raises(Failure, match="held by `kc-configure on node1`"), there.lock("lock/configure"):
            pass
    until(lambda: not there.locked("lock/configure"))


@pytest.mark.hours
def test_configure_lock_on_the_peer_expires_if_kc_configure_dies_and_ssh_stays_connected(pair: ConfigurePair) -> None:
    """As after a power loss: no more data arrives, and the connection stays open."""
    begun, there = pair.base / "begun", State(str(pair.base / "peer/run"))
    pair.set_playbook(f"touch {begun}; exec sleep 600")
    (pair.base / "bin/ssh").rename(pair.base / "bin/reach")
    (pair.base / "bin/ssh").write_text('#!/bin/sh\nsleep 100 | reach "$@"\n')
    (pair.base / "bin/ssh").chmod(0o755)
    with pair.started("kc-configure") as process:
        until(begun.exists)
        assert there.locked("lock/configure")
        process.kill()
        until(lambda: not there.locked("lock/configure"))
