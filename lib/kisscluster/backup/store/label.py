"""The label of a backup: whose it is, and its place in the order. A store shows it without opening the backup."""

import re
from typing import NamedTuple

MARK = "kisscluster-label="
PAIR, SERIAL = r"[\w-]{1,30}\.[0-9a-f]{8}", r"[0-9]{1,15}"
MAX_EARLIER = 8  # pairs in one label
SIZE = 1024  # bytes that hold any label, and the line before it
FORM = re.compile(
    rf"{MARK}([\w.-]{{1,90}})/({PAIR})/([0-9a-f-]{{36}})/({SERIAL})/([a-z+]+)((?:/{PAIR}:{SERIAL})*);", re.ASCII
)


class Label(NamedTuple):
    name: str  # of the backup when it was made, without an ending
    pair: str  # its identifier: its first name, a dot, and eight digits
    uuid: str  # of the guest
    serial: int  # seconds since 1970, but higher than that of each earlier backup, whatever the clock says
    by_hand: bool = False
    earlier: tuple[tuple[str, int], ...] = ()  # each pair that had the guest before, with its last serial
    shared_uuid: bool = False  # another guest has the same UUID
    by_ntp: bool = False  # the clock was set by NTP, so the date is right

    @classmethod
    def find(cls, text: str) -> "Label | None":
        if not (found := FORM.search(text)):
            return None
        earlier = tuple((pair, int(serial)) for pair, serial in re.findall(rf"/({PAIR}):({SERIAL})", found[6]))
        kind = found[5].split("+")
        return cls(found[1], found[2], found[3], int(found[4]), "hand" in kind, earlier, "twin" in kind, "ntp" in kind)

    def __str__(self) -> str:
        """One word without a comma, so that it can be a tag of restic."""
        kind = "hand" if self.by_hand else "night"
        kind += "".join(word for word, applies in (("+twin", self.shared_uuid), ("+ntp", self.by_ntp)) if applies)
        parts = [self.name, self.pair, self.uuid, str(self.serial), kind]
        parts += [f"{pair}:{serial}" for pair, serial in self.earlier[-MAX_EARLIER:]]
        return f"{MARK}{'/'.join(parts)};"


def pair_name(pair: str) -> str:
    return pair.partition(".")[0]
