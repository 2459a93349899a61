"""Which backups are a guest's, and in which order? Listing, restoring and deleting all ask here.

A backup belongs to a UUID and a pair. A pair that has restored a guest also owns the guest's backups until then.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from math import inf
from typing import NamedTuple

from kisscluster.backup.nightly.last_backup import Last
from kisscluster.backup.store.label import pair_name

DAY = 86400


class Backup(NamedTuple):
    """One without a label has no pair, and its serial is its date."""

    name: str  # in its store
    vm: str  # the guest's name at that time
    date: int  # by the clock of that time
    serial: int
    uuid: str = ""  # empty if it cannot be read
    pair: str = ""
    by_hand: bool = False
    earlier: tuple[tuple[str, int], ...] = ()
    protected: bool = False  # an administrator has renamed or tagged it
    of_twin: bool = False  # another guest had the same UUID
    by_ntp: bool = False  # its date is known to be right

    def is_in_future(self, now: float) -> bool:
        return self.date > now + DAY

    def is_recorded_by(self, last: Last | None) -> bool:
        """A protected backup has another name, but the same label."""
        if last and self.protected and self.pair:
            return (self.pair, self.serial) == (last.pair, last.serial)
        return last is not None and self.name == last.name


class Guest(NamedTuple):
    name: str
    uuid: str
    last: Last | None = None
    has_first_name: bool = True  # as far as is known, no other guest ever had its name
    twins: frozenset[str] = frozenset()  # other guests with its UUID, as a licence may need


class Catalogue:
    """`pair`: this pair, as in a label."""

    def __init__(self, backups: Iterable[Backup], pair: str, now: float) -> None:
        self.pair, self.now = pair, now
        self.backups = sorted(backups, key=_order)
        self.by_uuid: dict[str, list[Backup]] = defaultdict(list)
        self.by_vm: dict[str, list[Backup]] = defaultdict(list)
        past = sorted((one.date, one.pair) for one in self.backups if not one.is_in_future(now))
        self.last_heard = {pair: date for date, pair in past}
        for one in self.backups:
            self.by_uuid[one.uuid].append(one)
            self.by_vm[one.vm].append(one)

    def pairs_of(self, guest: Guest, pair: str = "") -> dict[str, float]:
        """The pairs that have had the guest, each with the last serial that is the guest's. `pair` has it now."""
        last = guest.last
        out = dict[str, float]([*last.earlier, (last.pair, last.serial)] if last and last.pair else [])
        out[pair or self.pair] = inf
        for one in reversed(self.by_uuid[guest.uuid]):
            if _is_within(one, out):
                out |= {earlier: max(serial, out.get(earlier, 0)) for earlier, serial in one.earlier}
        return out

    def history(self, guest: Guest, pair: str = "") -> list[Backup]:
        """The guest's backups, in the order in which they were made. An ambiguous one is in no history."""
        pairs, last = self.pairs_of(guest, pair), guest.last
        alike = self._without_twins(guest)
        unreadable = [one for one in self.by_vm[guest.name] if not one.uuid]
        has_rival = any(one.pair and one.pair not in pairs and not self._continues(one, pairs) for one in alike)

        def is_its_own(one: Backup) -> bool:
            if one.pair:
                return _is_within(one, pairs)
            is_clear = not has_rival and (bool(one.uuid) or guest.has_first_name)
            return is_clear or one.is_recorded_by(last)

        out = sorted(filter(is_its_own, alike + unreadable), key=_order)
        made = next((one for one in reversed(out) if one.is_recorded_by(last)), None)
        if made and self._is_surely_last(made, out[-1]):
            out.remove(made)
            out.append(made)
        return out

    def _without_twins(self, guest: Guest) -> list[Backup]:
        """Another name is a former one, unless both were in use at once. A twin may have been retired since."""
        alike = self.by_uuid[guest.uuid]
        first = next((one.serial for one in alike if one.vm == guest.name and not one.pair), inf)
        twins = guest.twins | {one.vm for one in alike if one.of_twin or (not one.pair and one.serial >= first)}
        own = {guest.name, *(one.vm for one in alike if one.is_recorded_by(guest.last))}
        return [one for one in alike if one.vm in own or one.vm not in twins]

    @staticmethod
    def _continues(one: Backup, pairs: Mapping[str, float]) -> bool:
        return any(pair in pairs for pair, _ in one.earlier)

    def _is_surely_last(self, recorded: Backup, highest: Backup) -> bool:
        """The peer may have made a later backup than our record knows. But a date alone may be wrong."""
        both_labelled = recorded.pair and highest.pair
        is_doubtful = highest.date == recorded.date or highest.is_in_future(self.now)
        return highest.serial == recorded.serial if both_labelled else is_doubtful

    def deletable(self, guest: Guest) -> list[Backup]:
        """The part of its history that the retention governs. An earlier pair that still runs deletes its own."""
        pairs, alike = self.pairs_of(guest), self.by_uuid[guest.uuid]
        running = {one.pair for one in alike if one.serial > pairs.get(one.pair, inf)}
        ours = [one.date for one in alike if one.pair == self.pair and not one.by_hand]
        # A pair that runs writes something each night. So its silence counts from our second night on.
        silent_since = ours[0] if len(ours) > 1 else -1
        running |= {pair for pair in pairs if pair != self.pair and self.last_heard.get(pair, -1) > silent_since}
        others = running | {""} if running else running
        return [one for one in self.history(guest) if not one.protected and one.pair not in others]

    def latest_pairs(self, backups: Sequence[Backup]) -> list[Backup]:
        """Return the newest of these backups for each pair that no other one has continued.

        Pairs with our name hide the others: a pair that is installed anew keeps its name, but has another secret.
        """
        newest = {one.pair: one for one in backups if one.pair}
        for one in list(newest.values()):
            for pair, serial in one.earlier:
                if pair in newest and pair != one.pair and newest[pair].serial <= serial:
                    del newest[pair]
        namesakes = [one for one in newest.values() if pair_name(one.pair) == pair_name(self.pair)]
        return namesakes or list(newest.values())


def _order(one: Backup) -> tuple[int, bool, str]:
    return one.serial, not one.protected, one.name


def _is_within(one: Backup, pairs: Mapping[str, float]) -> bool:
    return one.serial <= pairs.get(one.pair, -1)
