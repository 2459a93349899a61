"""Which backups the key backup_keep preserves."""

from datetime import date, timedelta

from kisscluster.backup.retention import surplus


def after_nights(days: list[date], count: int, *periods: str) -> list[str]:
    there: list[str] = []
    for day in days:
        there.append(f"mail_{day}_020000")
        gone = surplus(there, count, periods)
        there = [name for name in there if name not in gone]
    return [name[5:15] for name in there]


def nights(first: date, last: date) -> list[date]:
    return [first + timedelta(number) for number in range((last - first).days + 1)]


def test_the_last_backup_of_each_period_stays() -> None:
    found = after_nights(nights(date(2024, 6, 1), date(2027, 1, 6)), 2, "3 weeks", "4 months", "3 years")
    sundays = ["2026-12-27", "2027-01-03"]
    months = ["2026-10-31", "2026-11-30", "2026-12-31"]
    assert found == sorted(["2025-12-31", *months, *sundays, "2027-01-05", "2027-01-06"])


def test_periods_without_a_backup_do_not_count() -> None:
    days = [*nights(date(2024, 1, 1), date(2024, 2, 10)), *nights(date(2026, 5, 1), date(2026, 5, 9))]
    assert after_nights(days, 1, "3 months") == ["2024-01-31", "2024-02-10", "2026-05-09"]


def test_zero_periods_and_impossible_dates_keep_no_further_backup() -> None:
    names = ["mail_2026-13-45_020000", "mail_2026-12-01_020000", "mail_2026-12-02_020000.6c986bae"]
    assert surplus(names, 1, ["0 days"]) == surplus(names, 1, ["5 years"]) == names[:2]
