"""When new space is zeroed. configure/test_disks.py checks what the disks hold afterwards."""

from kisscluster.configure.decide import steps
from tests.unit.configure.planned import WEB, planned


def test_both_nodes_zero_in_one_round_and_hold_up_no_guest_with_little_to_zero() -> None:
    made = planned({"big": WEB | {"disks": ["2T"]}, "small": WEB | {"disks": ["100M"]}})
    assert made.announcements == ["big: 2048.1 GiB to zero: about 3.9 h on a hard disk"]
    rounds = [[step for step in one if step.guest == "big" and not isinstance(step, steps.Mark)] for one in made.rounds]
    first = next(place for place, one in enumerate(rounds) if one)
    assert [(type(step), step.node) for step in rounds[first]] == [(steps.CreateDisk, f"node{n}") for n in (1, 2)]
    assert {step.guest for one in made.rounds[first:] for step in one} == {"big"}
