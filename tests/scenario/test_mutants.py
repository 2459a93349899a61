"""The tests are strong enough: without any one safety rule, a scenario, a finding or a unit test fails."""

from __future__ import annotations

import re
import signal
from contextlib import redirect_stdout
from io import StringIO
from pathlib import Path

import pytest

from tests.scenario.mutants import FOUND, MUTANTS, ROOT, RULES, Mutant, replay
from tests.scenario.mutants.find import inside
from tests.scenario.sim.forks import apart

LATE = 600  # seconds, for a slow and busy machine
SAFETY = ROOT / "docs/dev/data-safety.md"
ON_THE_KERNEL = (
    "A cut resync begins anew",  # tests/virtual/test_power_cuts.py plants its bug
    "A copy fails as a whole",  # the simulator has no volumes: see virtual/test_unequal_volumes.py
)


def replayed(file: Path, mutant: Mutant | None) -> tuple[int, str]:
    """The status and output of a replay. A fork saves the imports, but a unit test needs a pytest of its own."""
    def in_fork() -> tuple[int, str]:
        signal.alarm(LATE)
        if mutant:
            mutant.plant()
        with redirect_stdout(StringIO()) as output:
            return replay.main([str(file)]), output.getvalue()

    if not re.search("^test: ", file.read_text(), re.MULTILINE):
        return apart(in_fork)
    done = inside(mutant, [replay.__name__, str(file)], LATE)
    assert "Traceback" not in done.stderr, f"the replay itself failed:\n{done.stderr}"
    return done.returncode, done.stdout


@pytest.mark.long
@pytest.mark.parametrize("mutant", [MUTANTS[0], *(pytest.param(one, marks=pytest.mark.hours) for one in MUTANTS[1:])],
                         ids=lambda mutant: mutant.name)
def test_each_deliberate_bug_is_detected_by_replaying_its_recorded_fault_sequence(mutant: Mutant) -> None:
    file = FOUND / f"{mutant.name}.txt"
    status, output = replayed(file, mutant)
    assert status == 1 and "nothing is broken" not in output, output
    assert not re.search("TypeError|AttributeError|NameError", output), f"the mutant is wrong:\n{output}"
    for finding in re.findall("^# must report: (.*)$", file.read_text(), re.MULTILINE):
        assert finding in output
    if "\npace: " in file.read_text():  # all others are tests of their own
        status, output = replayed(file, None)
        assert status == 0, output


def test_every_safety_rule_has_a_deliberate_bug_in_the_mutation_tests() -> None:
    rules = re.findall(r"^### (.*)$", SAFETY.read_text(), re.MULTILINE)
    numbers = {int(mutant.name[:2]) for mutant in MUTANTS}
    assert set(rules) == {*RULES.values(), *ON_THE_KERNEL}
    assert {number for number in numbers if number < 30} <= set(RULES) <= numbers
    assert {file.stem for file in FOUND.glob("*.txt")} == {mutant.name for mutant in MUTANTS}
