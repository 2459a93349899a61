"""What kc-heartbeat reports about gaps in its pings."""

import pytest

from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.heartbeat.gap_log import Count, parse
from tests.unit.cluster.heartbeat.nodes import TwoNodes


@pytest.fixture
def pair():
    return TwoNodes.healthy()


def gap(pair, seconds, then=5.0):
    pair.switch = False
    pair.step(seconds)
    pair.switch = True
    pair.step(then)


def counts(pair):
    return parse(str(pair.nodes["node1"].gaps))


@pytest.mark.parametrize(("seconds", "expected"), [(2, {}), (2.5, {"ping": Count(2, 5)}), (70, {"ping": Count(2, 0)})])
def test_gap_counts_if_it_would_have_cancelled_a_failover(pair, seconds, expected):
    gap(pair, seconds)
    gap(pair, seconds)
    assert counts(pair) == expected


def test_stall_is_not_blamed_on_the_ping_address(pair):
    pair.step(3, stalled="node1")
    pair.step(1)
    assert counts(pair) == {"stall": Count(1, 5)}


@pytest.mark.parametrize(("answered", "warns"), [(0.5, True), (4.5, False)])
def test_single_lost_pings_count_only_if_they_are_frequent(pair, answered, warns):
    for _ in range(10):
        gap(pair, 0.5, answered)
    assert bool(counts(pair)) is warns


def doubt(pair):
    links = Links.parse(str(pair.nodes["node1"].links(pair.now)))
    return links.gap, links.gap_seconds


def test_links_name_the_gap_that_has_cancelled_the_failover_and_no_other(pair):
    gap(pair, 20)
    assert doubt(pair) == ("", 0)
    pair.part()
    gap(pair, 60)
    gap(pair, 1)
    assert doubt(pair) == ("ping", 60.5)


def test_links_name_a_stall(pair):
    pair.part()
    pair.step(3, stalled="node1")
    pair.step(5)
    assert doubt(pair) == ("stall", 3.5)


def test_links_name_a_start_beside_a_silent_peer():
    pair = TwoNodes()
    pair.part()
    pair.step(6)
    assert doubt(pair) == ("start", 0)


@pytest.mark.parametrize("line", [None, "", "ping=x:1", "other=1:2"])
def test_damaged_file_counts_nothing(line):
    assert parse(line) == {}
