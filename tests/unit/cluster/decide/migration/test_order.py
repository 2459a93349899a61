"""Which guests migrate now, and which do not fit."""


import pytest

from kisscluster.cluster.decide.migration.deadline import Budget, Clocks, budget
from kisscluster.cluster.decide.migration.order import Migrant, free_slots, in_time
from tests.unit.facts import NO_LAN, PRIMARY, copy, node, vm

TWENTY_GIB = 186.0


def chosen(seconds, busy=0.0, slots=2, time=None, orders=None):
    running = [Migrant("running", 50, busy)] if busy else []
    guests = [Migrant(name, (orders or {}).get(name, 50), needs) for name, needs in seconds.items()]
    now, late = in_time(guests, running, slots, time or Budget())
    return [f"send {name}" for name in now] + [f"late {name}" for name in late]


def test_brief_migrations_run_two_at_a_time_in_the_order_of_the_guests():
    guests = {"a": 4.0, "b": 3.5, "c": 3.0}
    assert chosen(guests) == ["send a", "send b"]
    assert chosen(guests, busy=4, slots=1) == ["send a"]
    assert chosen(guests, busy=8, slots=0) == []


def test_migration_whose_qemu_does_not_answer_does_not_count_against_the_limit_of_two_at_a_time():
    sending, deaf = vm(PRIMARY, outgoing="go"), vm(PRIMARY, outgoing="go", missed="deaf")
    assert free_slots([sending, deaf]) == 1
    assert free_slots([sending, vm(peer=copy(outgoing="go"))]) == 0


def test_long_migration_never_runs_beside_another_one():
    assert chosen({"a": 60, "b": 60}) == ["send a"]
    assert chosen({"a": 60}, busy=2, slots=1) == []
    assert chosen({"a": 4}, busy=60, slots=1) == []


def test_only_one_guest_migrates_if_the_time_is_too_short_for_two():
    assert chosen({"a": TWENTY_GIB, "b": TWENTY_GIB}, time=Budget(300)) == ["send a", "late b"]


def test_most_important_guest_migrates_first_and_among_equals_the_quickest():
    guests = {"db": 250, "web": 100}
    assert chosen(guests, time=Budget(300)) == ["send web", "late db"]
    assert chosen(guests, time=Budget(300), orders={"db": 10}) == ["send db", "late web"]


def test_guest_that_cannot_migrate_before_the_deadline_does_not_delay_the_others():
    assert chosen({"db": 900, "web": 100}, time=Budget(300), orders={"db": 10}) == ["send web", "late db"]


@pytest.mark.parametrize(("lanless", "expected"), [
    (0, ["send web", "late db"]), (59, ["late web", "late db"])])
def test_guest_must_arrive_within_three_minutes_of_a_lost_lan(lanless, expected):
    assert chosen({"db": 600, "web": 150}, time=budget(node(NO_LAN), Clocks(lanless=lanless))) == expected


def test_without_a_lan_a_quick_guest_does_not_wait_for_a_long_migration():
    time = budget(node(NO_LAN), Clocks(lanless=60))
    assert chosen({"dc": 12, "mail": 100}, busy=140, slots=1, time=time) == ["send dc", "late mail"]
    assert chosen({"dc": 12}, busy=140, slots=1, time=Budget(1500)) == []


def test_briefly_lost_lan_limits_the_time_for_migrations():
    time = budget(node(NO_LAN._replace(lan="lost"), lost_alone=True), Clocks())
    assert chosen({"db": 600, "web": 150}, time=time) == ["send web", "late db"]


def test_last_guest_still_migrates_if_its_forecast_only_just_misses_the_deadline():
    assert chosen({"db": 1000}, time=Budget(985)) == ["send db"]
    assert chosen({"db": 1300}, time=Budget(985)) == ["late db"]
