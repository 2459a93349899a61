"""The saved list of guests comes from a store that is not trusted."""

import json

import pytest

from kisscluster.backup.pair.guest_list import parse
from kisscluster.base.exits import Failure

MAIL = {"name": "mail", "uuid": "4dea22b3-1d52-48f3-a516-782e98ab3fa0", "runs": True, "store": "/srv", "backups": 14,
        "backup_keep": ["8 weeks"], "last": "mail_2026-12-21_020000", "serial": 1, "pair": "demo.0123abcd"}


def saved(*guests: object) -> bytes:
    return "\n- ".join(["# label", *map(json.dumps, guests)]).encode()


def test_key_of_a_later_release_is_ignored() -> None:
    assert [one._asdict() for one in parse("list", saved({**MAIL, "new": 1}))] == [{**MAIL, "backup_at": ""}]


@pytest.mark.parametrize(("key", "value"), [
    ("name", "../mail"), ("name", "--yes"), ("name", "mail\n"), ("uuid", ""), ("runs", "no"), ("backups", 0),
    ("backups", True), ("backup_keep", ["8 weeks\nextra: a"]), ("backup_keep", [8]), ("store", None), ("serial", 1.5),
    ("backup_at", "02:00\nextra: a"), ("backup_at", ["02:00"]),
    pytest.param("serial", 10**400, id="huge serial"),
])
def test_bad_value_is_refused(key: str, value: object) -> None:
    with pytest.raises(Failure, match="list: line 2: .*expected"):
        parse("list", saved({**MAIL, key: value}))


@pytest.mark.parametrize("text", [
    saved(MAIL)[:-1], saved([]), saved({}), saved(MAIL, MAIL), b"#\n\xff", b"#\n" + b"[" * 9999,
    saved(*({**MAIL, "name": f"web{number}"} for number in range(1000))),
], ids=["cut off", "a list", "no keys", "twice", "binary", "deep", "too many"])
def test_damaged_list_is_refused(text: bytes) -> None:
    with pytest.raises(Failure, match=r"list: line \d+: "):
        parse("list", text)
