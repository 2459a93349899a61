"""Every combination of NUT's status flags, with lost contact before or after it, through the rules of kc-power."""

from __future__ import annotations

from itertools import combinations

import pytest

from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.power import rules
from kisscluster.power.rules import BATTERY, LOW, MAINS, PRIMARY, SECONDARY, Facts, Reaction, Report
from kisscluster.power.ups_status import Ups, Upsmon, faults, obeys, own_state

FLAGS = "OL OB LB HB RB CHRG DISCHRG BYPASS CAL OFF OVER TRIM BOOST FSD ALARM".split()
LOST = frozenset[str]()

Statuses = list[frozenset[str]]


@pytest.fixture(params=[range(1, 5), pytest.param(range(5, len(FLAGS) + 1), marks=pytest.mark.long)],
                ids=["up to four flags", "more flags"])
def statuses(request: pytest.FixtureRequest) -> Statuses:
    return [frozenset(flags) for length in request.param for flags in combinations(FLAGS, length)]


def on_battery(flags: frozenset[str]) -> bool:
    return "OB" in flags and "CAL" not in flags


def outcome(role: str, readings: list[frozenset[str]], upsmon: Upsmon, peer: Report) -> tuple[bool, bool]:
    """After these readings: does the node obey upsmon, and does it shut down by itself an hour later?"""
    me = Report(MAINS, role)
    for flags in readings:
        me = me.updated(own_state(Ups(role, flags), upsmon, me, peer), role, 0.0)
    step = rules.decide(Facts(me, peer, NodeFacts(), [], 3600, 20, 120, False, False, words=readings[-1]))
    return obeys(me, Ups(role, readings[-1]), upsmon), step.action in (Reaction.SHUT_DOWN, Reaction.FORCE)


@pytest.mark.parametrize("role", [PRIMARY, SECONDARY])
def test_ups_state_calls_for_a_guest_shutdown_only_on_battery_or_with_the_forced_shutdown_flag(
        statuses: Statuses, role: str) -> None:
    for flags in statuses:
        cut, forced = on_battery(flags), "FSD" in flags
        low = forced or (cut and "LB" in flags)
        assert outcome(role, [LOST, flags], Upsmon(), Report()) == (cut or forced, low), flags
        assert outcome(role, [flags, LOST], Upsmon(), Report()) == (cut or forced, cut or forced), flags


@pytest.mark.parametrize(("role", "peer"), [(PRIMARY, Report()), (SECONDARY, Report(MAINS, PRIMARY))])
def test_forced_shutdown_after_upsmon_lost_the_ups_is_obeyed_only_on_battery(
        statuses: Statuses, role: str, peer: Report) -> None:
    for flags in statuses:
        assert outcome(role, [LOST, flags], Upsmon(gave_up=True), peer)[0] == on_battery(flags), flags
        assert outcome(role, [flags, LOST], Upsmon(gave_up=True), peer) == (on_battery(flags),) * 2, flags


def test_shutdown_by_the_administrator_or_the_nut_primary_is_always_obeyed(statuses: Statuses) -> None:
    for flags in [LOST, *statuses]:
        assert own_state(Ups(PRIMARY, flags), Upsmon(requested=True, gave_up=True), Report(), Report()) == LOW
        assert own_state(Ups(SECONDARY, flags), Upsmon(gave_up=True), Report(), Report(LOW, PRIMARY)) == LOW


def test_upsmons_shutdown_request_is_obeyed_if_the_ups_state_is_unknown() -> None:
    me = Report().updated(rules.UNKNOWN, PRIMARY, 0.0)
    assert obeys(me, Ups(PRIMARY), Upsmon()) and not obeys(me, Ups(PRIMARY), Upsmon(gave_up=True))


@pytest.mark.parametrize(("status", "state"), [
    ("OL CHRG", MAINS), ("OL LB", MAINS), ("OB CAL", MAINS), ("OB LB CAL", MAINS), ("OL OFF", MAINS), ("BYPASS", MAINS),
    ("OL DISCHRG", MAINS), ("OB DISCHRG", BATTERY), ("OB BYPASS", BATTERY), ("OB LB", LOW), ("FSD OB CAL", LOW),
    ("FSD OL", LOW), ("OFF", rules.UNKNOWN), ("", rules.UNKNOWN)])
def test_nut_status_is_mapped_to_mains_battery_or_low(status: str, state: str) -> None:
    assert Ups(PRIMARY, frozenset(status.split())).state == state


def test_ups_report_for_the_peer_keeps_every_fault_of_the_ups() -> None:
    found = faults(Ups(PRIMARY, frozenset("OL RB LB ALARM OVER OFF DISCHRG".split())))
    report = Report(rules.UNKNOWN, PRIMARY, 1.0, True, True, BATTERY, found)
    assert found == rules.FAULTS and Report.parse(str(report)) == report
