"""The plan as a whole: what released versions made of the same definitions, and its cost."""

from __future__ import annotations

import time
import timeit
from copy import deepcopy
from dataclasses import replace

import pytest
import yaml

from kisscluster.configure.decide import steps
from kisscluster.configure.decide.plan import plan
from tests.lint.project import ROOT
from tests.unit.configure.planned import WEB, empty_nodes, request_for


def test_configure_plans_the_same_files_and_disks_as_release_0_3_for_the_same_guest_definitions() -> None:
    """The sample has what the collection of 0.3 wrote for these definitions, byte for byte.

    A new guest gets the newest hardware that both nodes have, which was 7 for that release.
    """
    sample = yaml.safe_load((ROOT / "tests/released/samples/written.yml").read_text())
    request = request_for(sample["definitions"], sample["numbers before"])
    made = plan(request, [replace(node, hardware=list(range(1, 8))) for node in empty_nodes(request)])
    todo = [step for one in made.rounds for step in one]
    files = {f"{step.guest}.conf": step.text for step in todo if isinstance(step, steps.Define)}
    files |= {f"{step.guest}.res": step.text for step in todo if isinstance(step, steps.Attach)}
    assert not made.errors and files | {"numbers.yml": made.numbers} == sample["files"]
    assert {step.path: step.size for step in todo if isinstance(step, steps.CreateDisk)} == sample["disks"]


def test_the_planner_changes_none_of_its_arguments() -> None:
    request = request_for({"a": {**WEB, "import": "/a"}, "b": {**WEB, "disks": ["9999999T"]}})
    nodes = empty_nodes(request)
    before = deepcopy((request, nodes))
    assert plan(request, nodes) == plan(request, nodes) and (request, nodes) == before


@pytest.mark.long
@pytest.mark.parametrize("more", [
    {"import": "/a"},
    *(pytest.param(more, marks=pytest.mark.hours)
      for more in ({}, {"pool": "none"}, {"mac": "02:00:00:00:00:01"})),
], ids=str)
def test_planning_time_grows_linearly_with_the_number_of_guests(more: dict[str, object]) -> None:
    """Sixteen times as many guests. Work on all guests for each guest would take 256 times as long."""

    def seconds(guests: int) -> float:
        request = request_for({f"web{number}": WEB | more for number in range(guests)})
        nodes = empty_nodes(request)
        return timeit.timeit(lambda: plan(request, nodes), timer=time.process_time, number=1)

    limit = 48 * min(seconds(30), seconds(30))
    assert seconds(480) < limit or seconds(480) < limit, "twice, so it was not the machine's load"
