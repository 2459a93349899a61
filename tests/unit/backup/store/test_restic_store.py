"""What restic's answers mean for the store. tests/cli has the real restic."""

import json

import pytest

from kisscluster.backup.store.restic_store import ResticStore
from kisscluster.base.exits import Failure
from kisscluster.base.run import Completed

NAME = "mail_2026-12-21_020000"


def snapshot(digit: str, name: str = NAME, **more: str) -> dict[str, object]:
    return {"id": digit * 64, "tree": "", "paths": ["/mail.tar"], "tags": [name, "bytes=1"], **more}


def store_with(*snapshots: dict[str, object]) -> ResticStore:
    store = ResticStore("restic:sftp:nas:pair", "/etc")
    store.take_list(Completed(0, json.dumps(snapshots), ""))
    return store


def test_retagged_restic_snapshot_is_used_for_its_missing_original_unless_several_match() -> None:
    first, claim = f"{NAME}.aaaaaaaa", snapshot("b", original="a" * 64)
    assert store_with(claim).current(first) == f"{NAME}.bbbbbbbb"
    assert store_with(claim, snapshot("a")).current(first) == first
    assert store_with(claim, snapshot("c", original="a" * 64)).current(first) == first
    assert store_with(snapshot("b", "mail_2020-01-01_020000", original="a" * 64)).current(first) == first


@pytest.mark.parametrize(("error", "refused"), [
    ("blob not removed, server response: 403 Forbidden (403)", True), ("client.RemoveObject: Access Denied.", True),
    ("connection lost", False), ("server response: 500 Internal Server Error (500)", False),
])
def test_deleting_a_restic_backup_tolerates_access_denied_but_no_other_error(
        monkeypatch: pytest.MonkeyPatch, error: str, refused: bool) -> None:
    store = store_with(snapshot("a"))
    stderr = f"Remove(<snapshot/aaaa>) returned error, retrying after 1s: {error}\nunable to remove <snapshot/aaaa>\n"
    monkeypatch.setattr(store.restic, "run", lambda *_, **__: Completed(0, "", stderr))
    if refused:
        assert not store.remove([*store.entries()], pytest.fail)
    else:
        with pytest.raises(Failure, match=error[:15]):
            store.remove([*store.entries()], pytest.fail)
