"""docs/dev/scenarios.md describes the language as it is."""

from __future__ import annotations

import re
from collections import Counter
from pathlib import Path
from textwrap import dedent

import pytest

from tests.scenario.language import CONDITIONS, FAULTS, FOLDER, HEADER, parse

PAGES = Path(__file__).parents[2] / "docs/dev"
TEXT = (PAGES / "scenarios.md").read_text()
# a word of each kind of condition, as its row has it
ROWS = {"healthy": "`healthy`", "runs": "runs on", "frozen": "is frozen on", "disk": "is STATE on", "mark": "`yielded`",
        "moves": "moves from", "decides": "decides", "sees": "sees", "says": "says", "resets": "resets",
        "off": "is off", "slowed": "is slowed", "booted": "has rebooted"}


def table(head: str) -> str:
    """The first column of the table that begins so."""
    rows = TEXT.partition(f"| {head}")[2].partition("\n\n")[0].splitlines()[2:]
    return "\n".join(row.split(" | ")[0] for row in rows)


def test_example_on_the_testing_page_matches_a_real_scenario_file() -> None:
    (example,) = re.findall(r"(?:^    title: .*\n)(?:(?:    .*)?\n)+", TEXT, re.M)
    shown = parse("shown", dedent(example))
    (path,) = [path for path in FOLDER.iterdir() if f"title: {shown.header['title']}\n" in path.read_text()]
    text = path.read_text()
    assert text.startswith(dedent(example).partition("\ntimeline:\n")[0])
    assert all(line in text for line in shown.timeline.splitlines() if line.strip() != "...")


@pytest.mark.parametrize("verb", FAULTS)
def test_testing_page_describes_every_verb_of_the_scenario_language(verb: str) -> None:
    described = table("verb |")
    assert re.search(rf"`{verb}\b", described)


@pytest.mark.parametrize("key", HEADER)
def test_testing_page_describes_every_header_of_a_scenario_file(key: str) -> None:
    assert f"`{key}`" in table("header |")


def test_testing_page_describes_every_condition_of_the_scenario_language() -> None:
    assert set(ROWS) == set(CONDITIONS)
    rows = TEXT.partition("| condition,")[2].partition("\n\n")[0]
    assert not [kind for kind, words in ROWS.items() if words not in rows]


def exceptions() -> list[list[str]]:
    rows = TEXT.partition("| exception |")[2].partition("\n\n")[0].splitlines()[2:]
    return [row.strip("| ").split(" | ") for row in rows]


def test_each_exception_that_a_judge_marks_has_a_row_of_its_own() -> None:
    marks = [(name, path.name) for path in Path(__file__).with_name("sim").glob("*.py")
             for name in re.findall(r'Exception "([a-z ]+)"', path.read_text())]
    assert Counter((name, file) for name, file, *_ in exceptions()) == Counter(marks)


def test_each_exception_refers_to_a_section_of_the_manual_or_to_a_known_defect() -> None:
    """tests/lint/test_documents.py checks that the sections exist."""
    keys = re.findall(r"^\| (`[a-z0-9-]+`) \|", (PAGES / "known-defects.md").read_text(), re.M)
    assert len(keys) == len(set(keys))
    for name, _file, _accepted, source, _reason in exceptions():
        assert source in keys or re.fullmatch(r"\[.+\]\(\.\./[a-z-]+\.md#[a-z-]+\)", source), name
