"""The record of past drills."""

from __future__ import annotations

from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.drill.api import Record, ago


def test_drill_result_is_read_back_unchanged_from_its_flag_and_its_age_is_shown_in_words() -> None:
    for record in (Record(), Record(1798000000, 4.1), Record(0, 0.0, "node1", "fencing: it ended with 1")):
        assert Record.of(Flag.parse(str(Flag(3, bool(record.reason), str(record))))) == record
    assert Record.of(Flag(1, True, "x nan")).reason and Record.of(Flag(1, False, f"{'9' * 200} 1")) == Record()
    assert [ago(seconds) for seconds in (-5, 59, 60, 7300, 12.5 * 86400)] == [
        "just now", "just now", "1 minute ago", "2 hours ago", "12 days ago"]
