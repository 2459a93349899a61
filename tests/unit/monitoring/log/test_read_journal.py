"""The parser of journalctl's output."""

from __future__ import annotations

import pytest

from kisscluster.monitoring.log import read_journal


def test_boot_list_of_an_older_systemd_is_parsed() -> None:
    lines = [f"-1 {'a' * 32} Mon 2026-12-21 12:00:00 UTC\u2014Mon 2026-12-21 12:00:09 UTC",
             f" 0 {'b' * 32} Mon 2026-12-21 12:01:00 UTC\u2014Mon 2026-12-21 12:02:00 UTC"]
    boots = read_journal.boots("\n".join(lines))
    assert [(boot.last - boot.first, boot.runs) for boot in boots] == [(9, False), (60, True)]


def test_size_limit_of_the_journal_output_is_measured_in_bytes_and_not_in_characters(
        monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(read_journal, "MAX_BYTES", 100)
    assert read_journal.is_cut("\u00fc" * 50) and not read_journal.is_cut("u" * 99)


@pytest.mark.parametrize("line", ['{"MESSAGE":"x"}', '{"MESSAGE":', '[1]', '{"__REALTIME_TIMESTAMP":"soon"}', "-- --"])
def test_journal_line_with_invalid_json_or_without_a_valid_timestamp_is_skipped(line: str) -> None:
    assert read_journal.entries(line) == []


def test_binary_repeated_and_oversized_journal_fields_are_read_as_text() -> None:
    """systemd.journal-export-formats(7): bytes as numbers, a field that is there twice, one that is too long."""
    line = '{"__REALTIME_TIMESTAMP":"1","A":[104,195,182],"B":["x","y"],"C":null,"D":[]}'
    (entry,) = read_journal.entries(line)
    assert (entry["A"], entry["B"], entry["C"], entry["D"]) == ("h\u00f6", "x", "", "")
