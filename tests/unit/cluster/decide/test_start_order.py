"""Which guests start now, and why the others wait."""

from __future__ import annotations

from typing import Any

import pytest

from kisscluster.cluster.decide.plan import Action, Verb
from kisscluster.cluster.decide.start_order import MAX_GUESTS, START_TIMEOUT, Capacity, Guest, in_turn, too_small

WIDE = Capacity(slots=9)


def guests(*orders: int, **changes: Any) -> list[Guest]:
    """a, b, c ... with these orders, 36 MiB each: 100 with what QEMU takes."""
    found = [Guest(chr(97 + index), order, 36) for index, order in enumerate(orders)]
    return [guest._replace(**changes.get(guest.name, {})) for guest in found]


def starts(found: list[Guest], room: Capacity, wanted: str = "abcdefghi") -> str:
    """The names of those that start now."""
    actions = [Action(Verb.START, guest.name, "why") for guest in found if not guest.running and guest.name in wanted]
    return "".join(action.vm for action in in_turn(actions, found, room) if action.verb == Verb.START)


def test_start_queue_does_not_delay_a_single_guest() -> None:
    assert starts(guests(50), Capacity()) == "a"
    assert starts(guests(50), Capacity(memory=100, slots=1, pause=60)) == "a"


def test_number_of_guests_that_start_at_the_same_time_is_limited() -> None:
    assert starts(guests(1, 1, 2, 3), Capacity(slots=2)) == "ab"
    assert starts(guests(1, 1, 2, 3, a={"running": True, "begun": 1.0}, b={"begun": 1.0}), Capacity(slots=2)) == "bc"
    assert starts(guests(1, 1, 2, a={"begun": 1.0}, b={"begun": 1.0}), Capacity(slots=2)) == "ab"


def test_guest_whose_start_has_timed_out_or_waits_for_the_peer_does_not_delay_the_others() -> None:
    late = {"begun": START_TIMEOUT}
    assert starts(guests(1, 1, 2, 3, a=late, b=late), Capacity(slots=2)) == "abcd"
    assert starts(guests(1, 2, a=late), Capacity(pause=10)) == "ab"
    assert starts(guests(1, 2, a=late), Capacity(pause=100)) == "ab"
    assert starts(guests(1, 2), Capacity(pause=10), "b") == "b"                   # a waits for the peer to yield


def test_guests_with_the_next_order_number_start_after_the_configured_pause() -> None:
    room = Capacity(slots=9, pause=10)
    assert starts(guests(1, 1, 2, 3), room) == "ab"
    assert starts(guests(1, 1, 2, 3, a={"running": True, "begun": 9.0}, b={"begun": 9.0}), room) == "b"
    run = {"running": True, "begun": 9.0}
    assert starts(guests(1, 1, 2, 3, a=run, b=run), room) == ""
    run = {"running": True, "begun": 10.0}
    assert starts(guests(1, 1, 2, 3, a=run, b=run), room) == "c"
    assert starts(guests(1, 2, a={"running": True}), room) == "b"             # it ran before


@pytest.mark.parametrize(("memory", "expected"), [(None, "abc"), (300, "abc"), (299, "ab"), (99, ""), (0, "")])
def test_guests_start_until_the_memory_is_used_up(memory: int | None, expected: str) -> None:
    assert starts(guests(1, 2, 3), WIDE._replace(memory=memory)) == expected


def test_running_and_starting_guests_both_take_memory() -> None:
    room = WIDE._replace(memory=250)
    assert starts(guests(1, 2, 3, b={"running": True}), room) == "a"
    assert starts(guests(1, 2, 3, c={"begun": 1.0}), room) == "ac"
    assert starts(guests(1, 2, 3, c={"begun": 99.0}), room) == "ac"


def test_small_guest_starts_although_an_earlier_one_does_not_fit() -> None:
    assert starts(guests(1, 2, a={"memory": 1000}), WIDE._replace(memory=250, pause=60)) == "b"


def test_delayed_start_names_lack_of_memory_or_the_queue_as_its_reason() -> None:
    found = guests(1, 2, 3, b={"memory": 136})
    actions = [Action(Verb.STOP, "z", "an administrator stopped it")]
    actions += [Action(Verb.START, name, "why") for name in "abc"]
    assert in_turn(actions, found, Capacity(memory=250, slots=1)) == [
        actions[0], actions[1],
        Action(Verb.WAIT, "b", "this node has no memory for it: it needs 200 MiB, 150 of 250 are left", key="memory"),
        Action(Verb.WAIT, "c", "it waits for its turn in the start order", key="turn")]


def test_node_with_too_little_memory_or_too_many_guests_is_reported() -> None:
    assert too_small(guests(1, 2), Capacity()) == too_small(guests(1, 2), Capacity(memory=200)) == []
    assert too_small(guests(1, 2), Capacity(memory=199)) == [
        "this node cannot hold all guests: they need 200 MiB, it has 199 for them"]
    assert too_small(guests(*[1] * MAX_GUESTS), Capacity()) == []
    assert too_small(guests(*[1] * (MAX_GUESTS + 1)), Capacity()) == [
        f"there are {MAX_GUESTS + 1} guests: more than {MAX_GUESTS} are not supported"]


def test_incoming_migration_needs_free_memory_but_does_not_wait_for_starting_guests() -> None:
    actions = [Action(Verb.TAKE, "a", "why"), Action(Verb.START, "b", "why"), Action(Verb.TAKE, "c", "why")]
    found = in_turn(actions, guests(1, 1, 1), Capacity(memory=250, slots=0))
    assert [action.verb for action in found] == [Verb.TAKE, Verb.WAIT, Verb.WAIT]
    assert (found[1].key, found[2].key) == ("turn", "memory")
