"""Whether the recorded last backup is in the present store."""

import pytest

from kisscluster.backup.nightly.last_backup import Last
from kisscluster.base.state import as_value


@pytest.mark.parametrize(("then", "now", "same"), [
    ("/srv/a", "/srv//a/", True), ("/srv/Büro", "/srv/Büro", True), ("/long" * 80, "/long" * 80, True),
    ("restic:rest:https://me:***@nas/", "restic:rest:https://me:new@nas/", True),
    ("/srv/a", "/srv/ab", False), ("/srv/a", "/srv", False), ("/srv/a", "nas:/srv/a", False),
], ids=lambda value: str(value)[:20])
def test_store_is_recognised_in_any_spelling(then: str, now: str, same: bool) -> None:
    assert Last(1, as_value(f"{then}/mail_2026-12-21_020000"), "", 1).is_in(now) == same
