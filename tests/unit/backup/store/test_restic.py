"""The error messages of restic."""

import pytest

from kisscluster.backup.store import restic


@pytest.mark.parametrize("password", ["se/cret", "se@cret", "se cret:/@", "secret" * 99])
def test_password_in_a_restic_repository_url_is_hidden_completely_in_error_messages(password: str) -> None:
    assert restic.summary(f"Fatal: no rest:https://me@site:{password}@nas/x") == "no rest:https://me@site:***@nas/x"
