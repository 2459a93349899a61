"""The lines about copying and zeroing: how much there is, and how far it has come."""

from kisscluster.base.definition_text import COPY_RATE, MIB, amount
from kisscluster.base.durations import about

HARD_DISK_RATE = 150 * MIB  # bytes a second
TO_ZERO, ZEROED = "to zero", "zeroed"


def announcement(name: str, size: int) -> str:
    return f"{name}: {amount(size)} to copy: about {about(size / COPY_RATE)} at {COPY_RATE // MIB} MiB/s (1 Gbit/s)"


def zeroing_announcement(name: str, size: int) -> str:
    return f"{name}: {amount(size)} {TO_ZERO}: about {about(size / HARD_DISK_RATE)} on a hard disk"


def progress(name: str, done: int, total: int, speed: float, verb: str = "copied") -> str:
    rest = about((total - done) / speed)
    return f"{name}: {amount(done)} of {amount(total)} {verb}, {speed / MIB:.0f} MiB/s, about {rest} left"


def is_about_zeroing(line: str) -> bool:
    return f" {TO_ZERO}: about " in line or f" {ZEROED}, " in line
