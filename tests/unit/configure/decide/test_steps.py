"""The steps that the planner hands to the nodes."""

from kisscluster.configure.api import decode, encode
from kisscluster.configure.decide import steps
from tests.unit.configure.planned import WEB, planned


def test_records_of_interrupted_steps_have_distinct_names_for_each_guest_and_disk() -> None:
    """Otherwise the end of one step would hide that another was interrupted. Guests may be named web1 and web10."""
    names = [steps.note(guest, volume) for guest in ("web1", "web10", "web1.0") for volume in (None, 0, 1)]
    assert len(set(names)) == len(names)


def test_planned_steps_for_a_new_guest_hold_only_values_that_survive_json() -> None:
    """Ansible carries them to the nodes. A tuple would arrive as a list, and a number as a key would become text."""
    made = planned({"web1": {**WEB, "import": "/srv/web1.raw", "tpm": True}})
    kinds = {type(step) for one in made.rounds for step in one}
    assert {steps.CreateDisk, steps.Attach, steps.CopyPiece, steps.Define} <= kinds
    assert decode(encode(made)) == made
