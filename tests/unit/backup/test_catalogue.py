"""Which backups are a guest's, and in which order."""

from typing import Any

from kisscluster.backup.catalogue import Catalogue, newest_of_each_pair
from kisscluster.backup.facts import DAY, Backup, Guest
from kisscluster.backup.nightly.last_backup import Last
from kisscluster.backup.policy import Policy
from kisscluster.backup.retention import surplus
from tests.unit.effort import computes_at_most

OURS, LOST, FIRST, OTHER = "demo.3", "demo.2", "demo.1", "other.1"
MAIL = Guest("mail", "a")


def made(day: int, pair: str = OURS, **changes: Any) -> Backup:
    return Backup(str(day), "mail", day * DAY, day, "a", pair)._replace(**changes)


def store(*backups: Backup) -> Catalogue:
    return Catalogue(reversed(backups), OURS, 100 * DAY)


def days(backups: list[Backup]) -> list[int]:
    return [int(one.name) for one in backups]


def with_last(day: int, pair: str) -> Guest:
    return MAIL._replace(last=Last(0, "", str(day), day, pair))


def test_history_follows_a_rename_and_leaves_out_other_guests_and_pairs() -> None:
    assert days(store(made(1, vm="post"), made(2, uuid="b"), made(3, OTHER), made(4)).history(MAIL)) == [1, 4]


def test_guests_with_one_uuid_are_told_apart_by_name() -> None:
    assert days(store(made(1), made(2, vm="b")).history(MAIL._replace(shares_uuid_with=frozenset({"b"})))) == [1]
    assert days(store(made(1), made(2, vm="retired", shared_uuid=True)).history(MAIL)) == [1]


def test_order_depends_neither_on_dates_nor_on_an_outdated_record() -> None:
    found = store(made(1, date=999 * DAY), made(2), made(3, date=1))
    assert days(found.history(MAIL)) == days(found.history(with_last(2, OURS))) == [1, 2, 3]


def test_recorded_backup_of_an_earlier_release_is_newer_than_one_dated_in_the_future() -> None:
    assert days(store(made(1, ""), made(999, "")).history(with_last(1, ""))) == [999, 1]


def test_restored_guest_has_the_backups_of_all_its_earlier_pairs() -> None:
    found = store(made(1, ""), made(2, FIRST), made(3, LOST, earlier=((FIRST, 2),)))
    assert not found.history(MAIL)
    assert days(found.history(with_last(3, LOST))) == [1, 2, 3]


def test_backups_of_an_earlier_pair_are_deleted_only_on_request_and_if_that_pair_is_silent() -> None:
    backups = [made(0, ""), made(1, LOST), made(2, earlier=((LOST, 1),)), made(4)]
    assert days(store(*backups).deletable(MAIL)) == [2, 4]
    assert days(store(*backups).deletable(MAIL, confirmed=True)) == [0, 1, 2, 4]
    assert days(store(*backups, made(99, LOST, uuid="b")).deletable(MAIL, confirmed=True)) == [2, 4]


def test_rehearsal_pair_deletes_nothing_of_the_pair_that_has_continued() -> None:
    found = store(made(1, ""), made(2, FIRST), made(3, earlier=((FIRST, 2),)), made(4, FIRST))
    assert days(found.history(MAIL)) == [1, 2, 3] and days(found.deletable(MAIL, confirmed=True)) == [3]
    assert days(found.history(MAIL, FIRST)) == [1, 2, 4]


def test_rehearsal_pair_deletes_nothing_that_the_running_pair_has_inherited() -> None:
    real = made(2, LOST, earlier=((FIRST, 1),))
    found = store(made(1, FIRST), real, made(3, earlier=((FIRST, 1), (LOST, 2))), made(99, LOST, uuid="b"))
    assert days(found.deletable(MAIL, confirmed=True)) == [3]


def test_backup_without_a_label_is_nobodys_if_another_pair_has_such_a_guest() -> None:
    assert days(store(made(1, ""), made(2, OTHER), made(3)).history(MAIL)) == [3]


def test_unreadable_backup_is_nobodys_if_the_name_has_had_several_guests() -> None:
    found = store(made(1, "", uuid=""))
    assert days(found.history(MAIL)) == [1] and not found.history(MAIL._replace(has_first_name=False))


def test_protected_backup_can_be_the_newest_but_is_never_deleted() -> None:
    found = store(made(1), made(2, protected=True))
    assert days(found.history(MAIL)) == [1, 2] and days(found.deletable(MAIL)) == [1]


def test_pair_that_has_restored_a_guest_does_not_hide_the_one_before() -> None:
    backups = [made(0, ""), made(1, FIRST), made(2, FIRST), made(3, LOST, earlier=((FIRST, 2),)), made(4, OTHER)]
    assert days(newest_of_each_pair(backups)) == [4, 3, 2]


def test_ten_thousand_backups_of_one_guest_take_little_work() -> None:
    backups = [made(day) for day in range(10000)]
    with computes_at_most(2):
        assert len(surplus(store(*backups).deletable(MAIL), Policy("", (), 5000, ("9 weeks",)), 10000 * DAY)) == 5000
