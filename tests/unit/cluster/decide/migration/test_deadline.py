"""The deadline of a guest that must leave, and its steps until then."""

from math import inf

import pytest

from kisscluster.cluster.decide.migration.deadline import (
    Attempts,
    Budget,
    Clocks,
    budget,
    how_to_leave,
    leave_time,
    may_pass,
    patience,
)
from tests.unit.facts import ALONE, DEAD, NO_LAN, PRIMARY, node, vm

STANDBY, LEAVING = node(me={"standby": True}), node(me={"leaving": True})
LANLESS, HUNG = node(NO_LAN), node(me={"hung": ("other",), "unable": True})
LOST = node(NO_LAN._replace(lan="lost"), lost_alone=True)


@pytest.mark.parametrize(("facts", "clocks", "guest", "tried", "step"), [
    (STANDBY, {}, {}, {}, "send"),
    (STANDBY, {}, {}, {"waited": 1}, "retry"),
    (STANDBY, {}, {}, {"failures": 2, "waited": 59}, "retry"),
    (STANDBY, {}, {}, {"failures": 2, "waited": 60}, "send"),
    (STANDBY, {}, {}, {"failures": 3}, "stop"),
    (STANDBY, {}, {}, {"pressed": True}, "retry"),
    (STANDBY, {}, {"stays": True}, {}, "stop"),
    (STANDBY, {}, {"stays": True}, {"held": True}, "retry"),
    (LANLESS, {"lanless": 59}, {"stays": True}, {}, "late"),
    (LANLESS, {"lanless": 60}, {"stays": True}, {}, "stop"),
    (LANLESS, {"lanless": 59}, {}, {"failures": 1}, "send"),
    (LANLESS, {"lanless": 60}, {}, {"failures": 1}, "stop"),
    (LANLESS, {"lanless": 600}, {}, {}, "send"),
    (LOST, {"lanless": 600}, {"stays": True}, {}, "late"),
    (HUNG, {"reset": 1}, {}, {}, "send"),
    (HUNG, {"reset": 1}, {"stays": True}, {}, "late"),
    (HUNG, {"reset": 0}, {"stays": True}, {}, "stop"),
    (HUNG, {"reset": 1}, {"snapshot": True}, {}, "late"),
    (HUNG, {"reset": 0}, {"snapshot": True}, {}, "send"),
])
def test_guest_is_restarted_only_when_neither_waiting_nor_a_migration_helps(facts, clocks, guest, tried, step):
    time = budget(facts, Clocks(**clocks))
    assert how_to_leave(facts, vm(PRIMARY, running=True, **guest), Attempts(**tried), time, True) == step


def test_migration_deadline_is_binding_in_a_node_shutdown_but_not_in_standby():
    """A UPS on battery only keeps migrations from beginning: the power may return."""
    assert budget(STANDBY, Clocks(100)) == Budget(100)
    assert budget(LEAVING, Clocks(100)) == Budget(100, binding=True)


@pytest.mark.parametrize(("facts", "waits"), [
    (node(), True), (node(peer={"lan": "gone"}), True), (node(DEAD), False), (node(maintenance=True), False),
    (node(peer={"leaving": True}), False), (node(peer={"standby": True}), False), (node(missing=True), False)])
def test_shutdown_waits_only_for_what_passes_without_a_person(facts, waits):
    assert may_pass(facts, vm(ALONE, running=True), True) == waits


@pytest.mark.parametrize("proven", [False, True])
def test_shutdown_waits_for_a_peer_that_falls_silent_unless_it_is_proven_off(proven):
    assert may_pass(node(DEAD, proven=proven), vm(ALONE, running=True), False) is not proven


def test_shutdown_on_battery_waits_only_briefly_for_a_fault():
    assert (patience(True, False), patience(False, False), patience(True, True)) == (inf, 90, 15)


@pytest.mark.parametrize(("stop", "seconds"), [(21, 1500), (140, 1480), (900, 720), (3600, 300)])
def test_node_shutdown_ends_migrations_in_time_for_the_slowest_guest_to_stop(stop, seconds):
    assert leave_time(stop) == seconds
