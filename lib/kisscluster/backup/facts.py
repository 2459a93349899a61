"""A backup and a guest, as the catalogue and the retention see them."""

from typing import NamedTuple

from kisscluster.backup.nightly.last_backup import Last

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
    earlier: tuple[tuple[str, int], ...] = ()  # as in its label
    protected: bool = False  # an administrator has renamed or tagged it
    shared_uuid: bool = False  # another guest had the same UUID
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
    shares_uuid_with: frozenset[str] = frozenset()  # other guests, as a licence may need
