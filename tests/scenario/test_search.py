"""The search itself."""

import argparse

import pytest

from tests.scenario import search
from tests.scenario.sim import trial


def test_search_whose_process_crashes_does_not_pass(monkeypatch):
    monkeypatch.setattr(search, "bases", lambda _: 1 / 0)
    with pytest.raises(SystemExit, match="crashed"):
        search.parallel(argparse.Namespace(processes=1, seed=1, sites=0), lambda _: True)


@pytest.mark.hours
def test_run_ends_if_a_disk_resumes_with_two_open_writes():
    """The older write must not become a successor of the newer one, or the history has a cycle."""
    steps = [(0, "reboot node1"), (1.6, "hang disk node2"), (47.7, "wake disk node2"),
             (5.424, "stall node1 kc-migrate local/missed/web1 2.5 3"), (0.001, "reboot node2")]
    assert not trial.attempt(trial.healthy(1), search.timed(steps), 2098428746, 0.0, 1)
