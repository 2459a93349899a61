"""Which backups the keys `backups` and `backup_keep` preserve."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import date, timedelta

import pytest

from kisscluster.backup import retention
from kisscluster.backup.facts import Backup
from kisscluster.backup.store.names import moment


def history(made: list[str]) -> list[Backup]:
    """Those of 11 o'clock were made by hand."""
    return [Backup(name, "mail", moment(name), serial, by_hand="_11" in name) for serial, name in enumerate(made)]


def surplus(made: list[str], count: int, periods: Sequence[str] = ()) -> list[str]:
    policy = retention.Policy("/srv", (), count, tuple(periods))
    return [one.name for one in retention.surplus(history(made), policy, moment(made[-1]))]


def after_nights(days: list[date], count: int, *periods: str) -> list[str]:
    there: list[str] = []
    for day in days:
        there.append(f"mail_{day}_020000")
        gone = surplus(there, count, periods)
        there = [name for name in there if name not in gone]
    return [name[5:15] for name in there]


def nights(first: date, last: date) -> list[date]:
    return [first + timedelta(number) for number in range((last - first).days + 1)]


def test_retention_keeps_the_last_backup_of_as_many_weeks_months_and_years_as_configured() -> None:
    found = after_nights(nights(date(2024, 6, 1), date(2027, 1, 6)), 2, "3 weeks", "4 months", "3 years")
    sundays = ["2026-12-27", "2027-01-03"]
    months = ["2026-10-31", "2026-11-30", "2026-12-31"]
    assert found == sorted(["2025-12-31", *months, *sundays, "2027-01-05", "2027-01-06"])


def test_retention_does_not_count_months_without_a_backup() -> None:
    days = [*nights(date(2024, 1, 1), date(2024, 2, 10)), *nights(date(2026, 5, 1), date(2026, 5, 9))]
    assert after_nights(days, 1, "3 months") == ["2024-01-31", "2024-02-10", "2026-05-09"]


def test_retention_keeps_no_extra_backup_for_zero_days_or_for_a_date_in_the_future() -> None:
    names = ["mail_2036-12-01_020000", "mail_2026-12-01_020000", "mail_2026-12-02_020000.6c986bae"]
    assert surplus(names, 1, ["0 days"]) == surplus(names, 1, ["5 years"]) == names[:2]


def names(*days: int, month: str = "12") -> list[str]:
    return [f"mail_2026-{month}-{day:02}_020000" for day in days]


@pytest.mark.parametrize(("most", "gone"), [
    (14, []), (4, []), (3, names(19)), (2, names(19, 20)), (1, names(19, 20, 21))])
def test_newest_backups_are_kept_whatever_their_age(most: int, gone: list[str]) -> None:
    assert surplus(names(19, 20, 21, 22), most) == gone


def remaining(made: list[str], most: int) -> list[str]:
    """What remains when these backups are made one after the other, as kc-backup deletes."""
    there: list[str] = []
    for name in made:
        gone = surplus([*there, name], most)
        there = [one for one in [*there, name] if one not in gone]
    return there


@pytest.mark.parametrize("form", ["mail_2026-12-{}", "mail_2026-12-{}.tar.zst", "old_2020-01-01_mail_2026-12-{}"])
def test_many_scheduled_backups_on_one_day_do_not_displace_those_of_other_days(form: str) -> None:
    nights = [form.format(f"{day:02}_020000") for day in range(1, 15)]
    further = [form.format(f"14_10{minute:02}00") for minute in range(20)]
    assert remaining(nights + further, 14) == [*nights[:-1], further[-1]]
    assert remaining(nights + further, 16) == [*nights[:-1], *further[-3:]]
    assert remaining(nights + further, 1) == further[-1:]


def test_retention_deletes_the_earlier_of_two_daily_backups_first() -> None:
    made = [f"mail_2026-12-{day:02}_{hour}0000" for day in range(1, 21) for hour in ("02", "14")]
    assert remaining(made[:14], 14) == made[:14]
    assert remaining(made, 14) == made[1::2][-14:]


def test_retention_keeps_the_latest_backup_after_the_clock_was_set_back() -> None:
    made = [*names(19, 20), "mail_2026-12-21_150000", "mail_2026-12-21_100000"]
    assert remaining(made, 3) == [*names(19, 20), made[-1]]
    wrong = [f"mail_2000-01-01_00{minute:02}00" for minute in range(9)]  # its battery is empty, and it boots often
    assert remaining(names(19, 20, 21) + wrong, 3) == [*names(20, 21), wrong[-1]]


def test_backup_that_begins_after_midnight_counts_for_the_night_in_which_it_was_due() -> None:
    made = ["mail_2026-12-18_230000", "mail_2026-12-19_230000", "mail_2026-12-21_001000", "mail_2026-12-21_230000"]
    policy = retention.Policy("/srv", ("23:00",), 3, ())
    assert retention.surplus(history(made), policy, moment(made[-1])) == [], "three nights, and three dates"
    made += ["mail_2026-12-22_230000", "mail_2026-12-23_230000"]
    assert [one.name for one in retention.surplus(history(made), policy, moment(made[-1]))] == made[:3]


def test_backups_from_the_future_are_held_back_if_their_date_was_right() -> None:
    backups, policy = history(names(19, 20, 21)), retention.Policy("/srv", (), 1, ())
    backups[1] = backups[1]._replace(by_ntp=True)
    assert retention.held_back(backups, policy, policy, moment(names(1)[0]))[0] == {backups[1]}
    assert retention.held_back(backups, policy, policy, moment(names(21)[0])) == (set(), "")


def test_many_backups_from_the_future_are_held_back_whatever_clock_dated_them() -> None:
    backups, policy = history(names(*range(10, 22))), retention.Policy("/srv", (), 1, ())
    assert retention.held_back(backups, policy, policy, moment(names(1)[0]))[0] == set(backups[:-1])


def test_backups_by_hand_displace_only_each_other() -> None:
    by_hand = [f"mail_2026-12-21_11{minute:02}00" for minute in range(9)]
    assert remaining(names(20, 21) + by_hand, 2) == names(20, 21) + by_hand[-2:]


def test_backup_by_hand_stays_for_as_many_nights_as_a_nightly_one() -> None:
    made = ["mail_2026-12-19_110000", *names(20, 21)]
    assert remaining(made, 3) == made
    assert remaining(made + names(22), 3) == names(20, 21, 22)


@pytest.mark.parametrize("periods", [(), ("8 weeks", "12 months", "2 years")])
def test_no_ordinary_night_deletes_unusually_many_backups_but_a_lowered_setting_does(periods: tuple[str, ...]) -> None:
    policy, there = retention.Policy("/srv", (), 14, periods), list[Backup]()
    for new in history([f"mail_{day}_020000" for day in nights(date(2024, 12, 1), date(2026, 2, 1))]):
        gone = retention.surplus([*there, new], policy, new.date)
        assert not retention.is_unusual(gone, policy)
        there = [one for one in [*there, new] if one not in gone]
    assert retention.is_unusual(retention.surplus(there, policy._replace(keep=4), there[-1].date), policy)
