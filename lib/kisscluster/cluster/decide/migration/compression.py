"""How the two sides of a migration agree on compression.

A sender that can compress makes an offer. The receiver then measures the link, chooses, and reports the choice in
place of `ready`. The sender obeys that report. Without an offer, as for a tiny guest, it gets `ready`.
"""

import re
from typing import NamedTuple

TINY = 128  # MiB; a guest with less memory has arrived before compression would pay for the measurement
NO_OFFER = "no"


class Method(NamedTuple):
    """What the receiver's QEMU expects. `speed`: of the link in MiB/s; 0 if there was no offer."""

    compressed: bool = False
    speed: float = 0.0

    def __str__(self) -> str:
        return f"{'zstd' if self.compressed else 'plain'} {self.speed:.2f}" if self.speed else "ready"

    @classmethod
    def parse(cls, text: str | None) -> "Method | None":
        if found := re.fullmatch(r"(zstd|plain) ([0-9]{1,7}\.[0-9]+)", text or ""):
            return cls(found[1] == "zstd", float(found[2]))
        return cls() if text == "ready" else None


def method_of(incoming: str) -> Method | None:
    """The method in the receiver's `incoming/VM`. None until its QEMU listens."""
    return Method.parse(incoming.partition(" ")[2])


def choose(link_speed: float, compression_speed: float) -> Method:
    """The guest's data does not matter: what does not shrink passes zstd fastest, and is no larger afterwards."""
    return Method(compression_speed > link_speed, link_speed)
