"""The tests are strong enough: without any one safety rule, a scenario, a finding or a unit test fails."""

from __future__ import annotations

import re

import pytest

from tests.scenario.mutants import FOUND, MUTANTS, ROOT, RULES, Mutant
from tests.scenario.mutants.find import inside

REPLAY = "tests.scenario.mutants.replay"
LATE = 600  # seconds, for a slow and busy machine
SAFETY = ROOT / "docs/data-safety.md"
ON_THE_KERNEL = "A cut resync begins anew"  # tests/virtual/test_power_cuts.py plants its bug


@pytest.mark.long(minutes=3)
@pytest.mark.parametrize("mutant", MUTANTS, ids=lambda mutant: mutant.name)
def test_each_deliberate_bug_is_detected_by_replaying_its_recorded_fault_sequence(mutant: Mutant) -> None:
    file = FOUND / f"{mutant.name}.txt"
    bad = inside(mutant, [REPLAY, str(file)], LATE)
    assert bad.returncode == 1 and "nothing is broken" not in bad.stdout, bad.stdout + bad.stderr
    assert "Traceback" not in bad.stderr, f"the replay itself failed:\n{bad.stderr}"
    assert not re.search("TypeError|AttributeError|NameError", bad.stdout), f"the mutant is wrong:\n{bad.stdout}"
    for finding in re.findall("^# must report: (.*)$", file.read_text(), re.MULTILINE):
        assert finding in bad.stdout
    if "\npace: " in file.read_text():  # all others are tests of their own
        good = inside(None, [REPLAY, str(file)], LATE)
        assert good.returncode == 0, good.stdout + good.stderr


def test_every_safety_rule_has_a_deliberate_bug_in_the_mutation_tests() -> None:
    rules = re.findall(r"^### (.*)$", SAFETY.read_text(), re.MULTILINE)
    numbers = {int(mutant.name[:2]) for mutant in MUTANTS}
    assert set(rules) == {*RULES.values(), ON_THE_KERNEL}
    assert {number for number in numbers if number < 30} == set(RULES)
    assert {file.stem for file in FOUND.glob("*.txt")} == {mutant.name for mutant in MUTANTS}
