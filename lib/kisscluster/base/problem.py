"""One line of kc-status: a problem, and the command that fixes it."""

from __future__ import annotations

from typing import NamedTuple

from kisscluster.base.alarm_catalogue import ALARMS, rows_of
from kisscluster.base.node_names import Names


class Problem(NamedTuple):
    topic: str
    about: str  # a guest, a node or "pair"
    text: str
    command: str = ""
    there: str = ""  # PEER if the command is to be typed on the peer
    advice: str = ""  # a line for each way out
    key: str = ""  # its row in the catalogue; empty if it was read from a state file
    detail: str = ""  # separates two causes with one key: the node or network, or a state file's remedy

    @property
    def stops_upgrade(self) -> bool:
        return any(row.stops_upgrade for row in rows_of(self.topic, self.key))

    def named(self, names: Names) -> Problem:
        fields = ("text", "command", "there", "advice")
        return self._replace(**{field: names.put(getattr(self, field)) for field in fields})

    @property
    def ways(self) -> list[str]:
        """The ways out. The last one names the node for the command."""
        where = f"type on {self.there}" if self.there and self.command else ""
        return "; ".join(filter(None, (self.advice, where))).splitlines()

    @property
    def full_text(self) -> str:
        return "; ".join(filter(None, (self.text, *self.ways)))

    def shown(self) -> dict[str, str]:
        """The object in --json."""
        return {"topic": self.topic, "about": self.about, "text": self.full_text, "command": self.command}


def problem(key: str, about: str = "pair", there: str = "", **values: object) -> Problem:
    """Fill in a row of the catalogue. `about` is its {vm}."""
    row = ALARMS[key]
    text, command, advice = (template.format(vm=about, **values) for template in (row.text, row.command, row.advice))
    detail = str(values.get("network") or values.get("node", ""))
    return Problem(key.partition(":")[0], about, text, command, there, advice, key, detail)
