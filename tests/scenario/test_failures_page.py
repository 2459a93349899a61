"""The pages generated from the scenario files are complete, and docs/failures.md is up to date."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest

from tests.scenario.failures import FAILURES_PAGE, SECTIONS, pause, short, whole
from tests.scenario.language import Mistake, load_all


def test_files_are_as_made() -> None:
    assert FAILURES_PAGE.read_text() == short(load_all()), "make golden"


def test_an_administrator_can_read_it_in_one_sitting() -> None:
    assert len(short(load_all()).split()) < 5000


def test_every_scenario_has_one_row_and_every_section_some() -> None:
    names = sorted(scenario.name for scenario in load_all())
    assert sorted(re.findall(r"\.\./tests/scenarios/(\S+)\.scenario\)", whole(load_all()))) == names
    assert {scenario.header["group"] for scenario in load_all()} == set(SECTIONS)


def test_pauses_are_read_from_the_timeline() -> None:
    for scenario in load_all("simulator"):
        for text in pause(scenario).split("<br>"):
            assert re.fullmatch(r"(web\d )?(none|\d+\.\d s( \(silent at the end\))?)", text), scenario.name


def test_a_group_without_a_place_is_told() -> None:
    scenario = replace(load_all()[0])
    scenario.header = {**scenario.header, "group": "Weather"}
    with pytest.raises(Mistake, match="^a-.*: group: expected one of Power, "):
        whole([scenario])
