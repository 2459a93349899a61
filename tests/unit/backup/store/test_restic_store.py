"""What restic's answers mean. cli/test_restic has the real restic."""

import json
from datetime import UTC, datetime
from pathlib import Path

import pytest

from kisscluster.backup.store import peer_locks, restic
from kisscluster.backup.store.names import is_of
from kisscluster.backup.store.restic_store import ResticStore, parse_snapshots
from kisscluster.base import clock
from kisscluster.base.config import load
from kisscluster.base.exits import Failure
from kisscluster.base.run import Completed
from kisscluster.base.state import State
from kisscluster.cluster.observe.state_files import LocalNode
from tests.cli.node import DEAD, FakeNode

NAME = "mail_2026-12-21_020000"


def snapshot(digit: str, name: str = NAME, **more: str) -> dict[str, object]:
    return {"id": digit * 64, "tree": "", "paths": ["/mail.tar"], "tags": [name, "bytes=1"], **more}


def store_with(*snapshots: dict[str, object]) -> ResticStore:
    store = ResticStore("restic:sftp:nas:pair", "/etc")
    store.take_list(Completed(0, json.dumps(snapshots), ""))
    return store


@pytest.mark.parametrize("time", ["2026-13-01_020000", "2026-02-30_020000", "2026-12-21_250000", "0000-01-01_000000",
                                  "2026-12-21_020061", "\u0662026-12-21_020000"])
def test_name_with_an_impossible_date_is_no_backup(time: str) -> None:
    assert not is_of("mail", f"mail_{time}")
    assert list(parse_snapshots(json.dumps([snapshot("a", f"mail_{time}"), snapshot("b")]))) == [f"{NAME}.bbbbbbbb"]


def test_snapshot_replaces_its_original_only_if_it_is_the_only_candidate() -> None:
    first, claim = f"{NAME}.aaaaaaaa", snapshot("b", original="a" * 64)
    assert store_with(claim).current(first) == f"{NAME}.bbbbbbbb"
    assert store_with(claim, snapshot("a")).current(first) == first
    assert store_with(claim, snapshot("c", original="a" * 64)).current(first) == first
    assert store_with(snapshot("b", "mail_2020-01-01_020000", original="a" * 64)).current(first) == first


@pytest.mark.parametrize("password", ["se/cret", "se@cret", "se cret:/@", "secret" * 99])
def test_password_is_hidden_completely_in_error_messages(password: str) -> None:
    assert restic.summary(f"Fatal: no rest:https://me@site:{password}@nas/x") == "no rest:https://me@site:***@nas/x"


@pytest.mark.parametrize(("error", "refused"), [
    ("blob not removed, server response: 403 Forbidden (403)", True), ("client.RemoveObject: Access Denied.", True),
    ("connection lost", False), ("server response: 500 Internal Server Error (500)", False),
])
def test_refused_deletion_is_tolerated_and_other_errors_are_not(
        monkeypatch: pytest.MonkeyPatch, error: str, refused: bool) -> None:
    store = store_with(snapshot("a"))
    stderr = f"Remove(<snapshot/aaaa>) returned error, retrying after 1s: {error}\nunable to remove <snapshot/aaaa>\n"
    monkeypatch.setattr(store.restic, "run", lambda *_, **__: Completed(0, "", stderr))
    if refused:
        assert not store.remove(store.names("mail"))
    else:
        with pytest.raises(Failure, match=error[:15]):
            store.remove(store.names("mail"))


def test_lock_of_a_living_peer_is_not_removed_because_of_a_wrong_clock(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node, locks = FakeNode(tmp_path), ["a" * 64]
    node.beat(-9000)
    config = load(str(node.etc / "kisscluster.conf"), mine="node1")
    local = LocalNode(State(str(node.run)), State(str(node.lib)), config)
    own = restic.Restic("/srv", "", "", lambda lock, host: peer_locks.may_expire(local, lock, host))
    lock = {"time": datetime.fromtimestamp(clock.wall() - 7200, UTC).isoformat(), "hostname": "node2.example", "pid": 9}
    monkeypatch.setattr(own, "run", lambda words: Completed(0, locks[0] if "list" in words else json.dumps(lock), ""))
    assert not own._may_unlock()
    node.facts({f"{peer_locks.SEEN}/{locks[0]}": str(clock.boottime() - 1900)})
    assert own._may_unlock(), "it was not refreshed for half an hour"
    locks[0] = "b" * 64
    assert not own._may_unlock()
    node.links(DEAD)
    assert own._may_unlock()
