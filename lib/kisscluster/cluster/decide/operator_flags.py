"""A flag (standby, maintenance, stopped) is a counter and yes or no. The higher counter wins.

The flag `unfinished` has the same form; the node and the command that overwrites the disks follow the counter.
"""

from typing import NamedTuple

VALUES = {"": True, "yes": True, "on": True, "no": False, "off": False}
NOT_BEGUN = " # not begun"  # after such a command until its first write; a shell comment, so the command stays valid
WRITES = " # writes "  # after a whole restore and before NOT_BEGUN: the numbers of the volumes that its backup has


class Flag(NamedTuple):
    """Flags sort by counter, so the newest is the largest. With equal counters, yes wins."""

    counter: int = 0
    yes: bool = False
    text: str = ""

    @classmethod
    def parse(cls, line: str | None) -> "Flag":
        """Parse `yes 7` or `no 8`. An empty file means yes; a missing or invalid one means never set."""
        if line is None:
            return cls()
        word, _, rest = line.partition(" ")
        number, _, text = rest.partition(" ")
        is_bare = line == word
        has_counter = bool(word) and number.isdecimal()
        if word not in VALUES or not (is_bare or has_counter):
            return cls()
        # the counter has no upper limit: otherwise a flag at the limit could never be changed
        return cls(int(number or 0), VALUES[word], text)

    def __str__(self) -> str:
        return f"{'yes' if self.yes else 'no'} {self.counter} {self.text}".rstrip()
