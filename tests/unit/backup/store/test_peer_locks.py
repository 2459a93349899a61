"""When a lock of the peer in a restic repository counts as abandoned."""

import json
from datetime import UTC, datetime
from pathlib import Path

import pytest

from kisscluster.backup.store import peer_locks, restic
from kisscluster.base import clock
from kisscluster.base.config import load
from kisscluster.base.run import Completed
from kisscluster.base.state import State
from kisscluster.cluster.observe.state_files import LocalNode
from tests.cli.node import DEAD, FakeNode


def test_peers_old_restic_lock_may_be_removed_only_if_the_peer_is_dead_or_has_stopped_refreshing_it(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node, locks = FakeNode(tmp_path), ["a" * 64]
    node.beat(-9000)
    config = load(str(node.etc / "kisscluster.conf"), mine="node1")
    local = LocalNode(State(str(node.run)), State(str(node.lib)), config)
    own = restic.Restic("/srv", "", "", lambda lock, host: peer_locks.may_expire(local, lock, host))
    lock = {"time": datetime.fromtimestamp(clock.wall() - 7200, UTC).isoformat(), "hostname": "node2.example", "pid": 9}
    monkeypatch.setattr(own, "run", lambda words: Completed(0, locks[0] if "list" in words else json.dumps(lock), ""))
    assert not own._may_unlock()
    node.facts({f"repository-locks/{locks[0]}": str(clock.boottime() - 1900)})
    assert own._may_unlock(), "it was not refreshed for half an hour"
    locks[0] = "b" * 64
    assert not own._may_unlock()
    node.links(DEAD)
    assert own._may_unlock()
