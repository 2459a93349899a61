"""The search itself."""

import argparse

import pytest

from tests.scenario import search


def test_search_whose_process_crashes_does_not_pass(monkeypatch):
    monkeypatch.setattr(search, "bases", lambda _: 1 / 0)
    with pytest.raises(SystemExit, match="crashed"):
        search.parallel(argparse.Namespace(processes=1, seed=1, sites=0), lambda _: True)
