"""The stored result of a comparison."""

import pytest

from kisscluster.backup.verify.compare_result import EQUAL, Result


@pytest.mark.parametrize(("stored", "result"), [
    ("the same", EQUAL), ("1 block of 4 KiB differs", Result.of(1)), ("3 blocks of 4 KiB differ", Result.of(3))])
def test_results_of_0_10_are_read_and_written_unchanged(stored, result):
    assert Result.parse(stored) == result and result.stored == str(result) == stored


def test_leftovers_are_found_by_their_key_and_shown_without_it():
    result = Result.parse("3 in any words [leftovers]")
    assert (result.blocks, result.leftovers, str(result)) == (3, True, "3 in any words since the first comparison")
    assert Result.of(0, leftovers=True) == EQUAL
