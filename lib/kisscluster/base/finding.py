"""A problem in a state file, with the name of its remedy: `there is no bridge br1 [bridge br1]`.

A failover imports this module, so the catalogue is loaded only once there is a problem.
"""

import re
from typing import TYPE_CHECKING, NamedTuple

from kisscluster.base.state import TEXT, as_value

if TYPE_CHECKING:
    from kisscluster.base.alarm_catalogue import Row

DISK_REMEDIES = frozenset({"attach", "blank", "group", "volume"})
LATE = "late"
WHAT = r"[\w/][\w@.:/+-]*"  # the only text from the peer that may become part of a command
LINE = rf"(.*) \[([a-z]+)(?: ({WHAT}))?\]"


class Finding(NamedTuple):
    """False if `text` is empty. `what` is the remedy's argument."""

    text: str = ""
    remedy: str = ""
    what: str = ""

    @classmethod
    def parse(cls, line: str | None) -> "Finding":
        """A line without a known remedy, as from another release, is kept whole."""
        match = re.fullmatch(LINE, line) if line else None
        return cls(*match.groups("")) if match and _row(match[2]).remedy else cls(line or "")

    def __bool__(self) -> bool:
        return bool(self.text)

    def __str__(self) -> str:
        suffix = f" [{f'{self.remedy} {self.what}'.rstrip()}]" if self and self.remedy else ""
        return as_value(self.text)[: TEXT - len(suffix)] + suffix

    @property
    def advice(self) -> str:
        return _row(self.remedy).advice

    def command(self, file: str, peer: str, vm: str = "") -> str:
        """What to type on the node that found it. `file` is the one to edit; without `peer` nothing is copied."""
        if self.remedy == "volume" and file.endswith(".yml"):
            return "kc-configure"
        command = _row(self.remedy).command
        lacks_what = "{what}" in command and not re.fullmatch(WHAT, self.what)
        lacks_peer = "{peer}" in command and not peer
        if lacks_what or lacks_peer:
            return ""
        if self.remedy == "edit" and file.endswith(".yml"):
            command += " && kc-configure {vm}"
        return command.format(vm=vm, peer=peer, file=file, secret=f"{file.rpartition('/')[0]}/secret", what=self.what)


def _row(remedy: str) -> "Row":
    from kisscluster.base.alarm_catalogue import REMEDIES, WARNING, Row

    return REMEDIES.get(remedy, Row(WARNING, ""))


def finding(key: str, what: str = "", **values: object) -> Finding:
    """Fill in a row of the catalogue."""
    from kisscluster.base.alarm_catalogue import ALARMS

    return Finding(ALARMS[key].text.format(what=what, **values), ALARMS[key].remedy, what)
