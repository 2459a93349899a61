"""Calls of systemctl."""

from unittest.mock import Mock

import pytest

from kisscluster.base.run import Completed, Runner
from kisscluster.base.systemd import enqueue


def test_systemctl_is_called_once_for_several_units_and_not_at_all_for_an_empty_list(
        capsys: pytest.CaptureFixture[str]) -> None:
    runner = Runner(dry=True, verbose=False, timeout=1)
    enqueue(runner, "start", [])
    enqueue(runner, "start", ["a.service", "b.service"])
    assert capsys.readouterr().out == "systemctl --no-block start a.service b.service\n"


@pytest.mark.parametrize(("verb", "status", "result"), [("stop", 5, 0), ("start", 5, 5), ("stop", 1, 1)])
def test_stopping_a_systemd_unit_that_is_not_loaded_succeeds_but_starting_it_fails(
        verb: str, status: int, result: int) -> None:
    runner = Mock(do=lambda *_: Completed(status, "", "failed"))
    assert enqueue(runner, verb, ["kc-prove.scope"]).status == result
