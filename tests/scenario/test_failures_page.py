"""The pages generated from the scenario files are complete, and docs/dev/failures.md is up to date."""

from __future__ import annotations

import re
from collections import Counter
from dataclasses import replace

import pytest

from tests.scenario import real
from tests.scenario.failures import FAILURES_PAGE, SECTIONS, short, whole
from tests.scenario.language import Mistake, load_all

LIMITS = FAILURES_PAGE.parents[1] / "limits.md"


def test_the_failures_page_matches_the_scenarios() -> None:
    assert FAILURES_PAGE.read_text() == short(load_all()), "make golden"


def test_manual_counts_the_scenarios_that_each_target_plays_on_the_kernel() -> None:
    marks = {case.id: case.marks[0].name for case in real.marked()}
    rows = re.findall(r"(?m)^\| (.+?) \| (?:a model|the kernel).* \| (?:\d+ of )?(\d+) \|",
                      LIMITS.read_text())
    played = Counter(marks.values())
    assert [(target.partition(",")[0], int(count)) for target, count in rows] == [
        ("at every change", len(load_all("simulator"))), ("at every change", played["long"]),
        ("`make worlds`", played["hours"]), ("`make rare`", played["rare"])]
    listed = [scenario for scenario in load_all() if "listed" in scenario.header]
    assert all(marks[scenario.name] == "hours" and "simulator" in scenario.worlds for scenario in listed)


def test_manual_counts_the_scenarios_that_never_run_on_the_kernel() -> None:
    count = sum("virtual" not in scenario.worlds for scenario in load_all())
    assert f"Of the scenarios, {count} run only in the simulator" in LIMITS.read_text()


def test_the_failures_page_has_fewer_than_5000_words() -> None:
    assert len(short(load_all()).split()) < 5000


def test_full_version_of_the_failures_page_links_each_scenario_once_and_has_no_empty_section() -> None:
    names = sorted(scenario.name for scenario in load_all())
    assert sorted(re.findall(r"\.\./tests/scenarios/(\S+)\.scenario\)", whole(load_all()))) == names
    assert {scenario.header["group"] for scenario in load_all()} == set(SECTIONS)


def test_failures_page_generator_refuses_a_scenario_with_an_unknown_group() -> None:
    scenario = replace(load_all()[0])
    scenario.header = {**scenario.header, "group": "Weather"}
    with pytest.raises(Mistake, match="^a-.*: group: expected one of Power, "):
        whole([scenario])
