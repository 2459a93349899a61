"""The lines about a copy: how much there is, and how far it has come."""

from kisscluster.base.definition_text import COPY_RATE, MIB, amount, duration


def announcement(name: str, size: int) -> str:
    return f"{name}: {amount(size)} to copy: about {duration(size / COPY_RATE)} at {COPY_RATE // MIB} MiB/s (1 Gbit/s)"


def progress(name: str, done: int, total: int, speed: float) -> str:
    rest = duration((total - done) / speed)
    return f"{name}: {amount(done)} of {amount(total)} copied, {speed / MIB:.0f} MiB/s, about {rest} left"
