"""The names of backups."""

import json

import pytest

from kisscluster.backup.store.names import is_backup
from kisscluster.backup.store.restic_store import parse_snapshots

NAME = "mail_2026-12-21_020000"


def snapshot(digit: str, name: str = NAME, **more: str) -> dict[str, object]:
    return {"id": digit * 64, "tree": "", "paths": ["/mail.tar"], "tags": [name, "bytes=1"], **more}


@pytest.mark.parametrize("time", ["2026-13-01_020000", "2026-02-30_020000", "2026-12-21_250000", "0000-01-01_000000",
                                  "2026-12-21_020061", "\u0662026-12-21_020000"])
def test_name_with_an_impossible_date_is_not_recognised_as_a_backup(time: str) -> None:
    assert not is_backup(f"mail_{time}")
    assert list(parse_snapshots(json.dumps([snapshot("a", f"mail_{time}"), snapshot("b")]))) == [f"{NAME}.bbbbbbbb"]
