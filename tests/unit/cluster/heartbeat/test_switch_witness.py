"""When a node confirms to its peer that the switch works. The peer reports a lost LAN at second 10."""

import pytest

from kisscluster.cluster.heartbeat.switch_witness import SwitchWitness

DEADTIME = 3.0


def pings(first: float, last: float, interval: float = 0.5) -> list[float]:
    return [first + step * interval for step in range(round((last - first) / interval) + 1)]


def witness(answered: list[float], interval: float = 0.5) -> SwitchWitness:
    out = SwitchWitness(interval)
    out.hear(10.0, True)
    for sent in answered:
        out.answered(sent)
    return out


@pytest.mark.parametrize(("answered", "confirms"), [
    pytest.param(pings(0, 10), True, id="all answered"),
    pytest.param([], False, id="none answered"),
    pytest.param(pings(0, 9.5), False, id="only pings from before the report"),
    pytest.param(pings(0, 7) + pings(8, 12), False, id="one lost during the peer's outage"),
    pytest.param(pings(0, 5) + pings(7, 10), True, id="some lost before the peer's outage"),
    pytest.param([*pings(0, 10), 12.0], False, id="some lost after the confirmation"),
    pytest.param([*pings(0, 10), 4.0, 9.5], True, id="late and repeated replies"),
    pytest.param([*pings(0, 7), *pings(9, 10), 7.5], False, id="a late reply closes no gap"),
])
def test_switch_counts_as_working_only_if_no_ping_was_lost_since_the_peer_lost_its_lan(
        answered: list[float], confirms: bool) -> None:
    assert witness(answered).confirms(DEADTIME) is confirms


def test_long_ping_interval_is_not_taken_for_a_lost_ping() -> None:
    assert witness(pings(0, 10, 2.0), 2.0).confirms(DEADTIME)


def test_switch_must_answer_a_new_ping_each_time_the_peer_loses_its_lan() -> None:
    one = witness(pings(0, 14))
    one.hear(14.1, True)
    assert one.confirms(DEADTIME)
    one.hear(14.2, False)
    assert not one.confirms(DEADTIME)
    one.hear(14.3, True)
    assert not one.confirms(DEADTIME)
    one.answered(14.3)
    assert one.confirms(DEADTIME)
