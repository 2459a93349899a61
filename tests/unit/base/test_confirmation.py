"""The question before a step that loses data."""

from unittest import mock

import pytest

from kisscluster.base.confirmation import confirm
from kisscluster.base.exits import Exit, Failure


@pytest.mark.parametrize(("is_terminal", "typed", "status"), [
    (True, "yes\n", Exit.OK), (True, " YES \n", Exit.OK), (True, "y\n", Exit.NO), (True, "", Exit.NO),
    (False, "yes\n", Exit.UNSAFE)])
def test_data_loss_is_confirmed_only_by_typing_yes_on_a_terminal(
        monkeypatch: pytest.MonkeyPatch, is_terminal: bool, typed: str, status: Exit) -> None:
    monkeypatch.setattr("sys.stdin", mock.Mock(isatty=lambda: is_terminal, readline=lambda: typed))
    if status == Exit.OK:
        confirm("its disks are overwritten")
    else:
        with pytest.raises(Failure) as raised:
            confirm("its disks are overwritten")
        assert raised.value.status == status
