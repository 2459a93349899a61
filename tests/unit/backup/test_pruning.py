"""The brake over many nights. The records are real, and the store is a list."""

import random
from collections.abc import Callable, Iterator, Sequence
from unittest.mock import Mock, patch

import pytest

from kisscluster.backup import pruning
from kisscluster.backup.facts import DAY, Backup, Guest
from kisscluster.backup.nightly import job_history
from kisscluster.backup.store.contents import Contents
from kisscluster.base import clock
from kisscluster.base.state_names import Past
from tests.unit.files_node import FilesNode

MAIL = Guest("web1", "a")


class Site:
    def __init__(self, node: FilesNode) -> None:
        self.node, self.now, self.refuses = node, 1800000000, False
        self.backups: list[Backup] = []
        self.store = Mock(needs_pruning=False, remove=self.remove, __str__=lambda _: "/srv")
        self.vm, self.doubt = node.guest("web1", 64), ""

    def remove(self, names: Sequence[str], _: Callable[[str], object]) -> bool:
        self.backups = [backup for backup in self.backups if self.refuses or backup.name not in names]
        return not (names and self.refuses)

    def back_up(self, hours: int = 24, by_hand: bool = False) -> str:
        """Return the warning that kc-status would show."""
        self.now += 3600 * hours
        found = Contents(self.node.local, self.store)
        self.backups.append(Backup(str(self.now), "web1", self.now, self.now, "a", found.catalogue.pair, by_hand))
        found.add(self.store, self.backups)
        self.node.call.options.nightly = not by_hand
        pruning.after_backup(self.node.call, found, self.store, self.vm, MAIL)
        held = job_history.read(self.node.local, Past.PRUNE_HELD, "web1")
        return held.text if held else ""

    def nights(self, count: int, **settings: object) -> str:
        self.vm = self.vm._replace(**settings)
        return [self.back_up() for _ in range(count)][-1]


@pytest.fixture
def site(node1: FilesNode) -> Iterator[Site]:
    made = Site(node1)
    with (patch.object(clock, "wall", lambda: made.now), patch.object(job_history, "sync"),
          patch.object(pruning, "doubt", lambda *_: made.doubt), patch("os.fsync")):
        yield made


@pytest.mark.hours
@pytest.mark.parametrize(("keep", "periods", "most"), [(2, (), 4), (14, (), 22), (7, ("8 weeks", "12 months"), 48)])
def test_two_years_with_missed_nights_and_backups_by_hand_give_no_warning_and_no_growth(
        site: Site, keep: int, periods: tuple[str, ...], most: int) -> None:
    site.vm, rng = site.vm._replace(backups=keep, backup_keep=periods), random.Random(keep)
    for day in range(730):
        is_missed = rng.random() < 0.05
        if is_missed:
            site.now += DAY
        else:
            assert not site.back_up()
        if is_missed or day % 7 == 0:
            assert not site.back_up(8, by_hand=True)
            site.now -= 8 * 3600
        assert len(site.backups) <= most


def test_lowered_setting_deletes_nothing_more_and_the_warning_ends_when_it_is_taken_back(site: Site) -> None:
    site.nights(9, backups=7)
    why = "old backups are not deleted (5 of 8), because `backups` was lowered from 7 to 2; check that this is intended"
    assert site.nights(3, backups=2).endswith(why)
    assert len(site.backups) == 7
    assert not site.nights(1, backups=7)


def test_brake_releases_itself_when_an_error_is_corrected(site: Site) -> None:
    site.nights(3, backups=2)
    site.doubt = "the configuration has an error"
    assert site.doubt in site.nights(6) and len(site.backups) == 8
    site.doubt = ""
    assert not site.nights(1) and len(site.backups) == 2


def test_store_that_begins_to_accept_deletions_does_not_lose_its_backlog(site: Site) -> None:
    site.refuses = True
    assert not site.nights(20, backups=2)
    site.refuses = False
    assert "unusually many" in site.nights(3) and len(site.backups) == 22


def test_store_that_was_filled_under_a_higher_setting_keeps_its_backups(site: Site) -> None:
    site.nights(7, backups=7)
    first, site.backups, site.store.__str__ = site.backups, [], lambda _: "/usb"
    assert not site.nights(1, backups=1)
    site.backups, site.store.__str__ = first, lambda _: "/srv"
    assert "unusually many" in site.nights(1) and len(site.backups) == 8
