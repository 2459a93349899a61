"""End a command cleanly when a signal asks it to."""

import signal
from types import FrameType

from kisscluster.base.exits import Exit, Failure

ENDS = (signal.SIGTERM, signal.SIGHUP, signal.SIGINT, signal.SIGQUIT)


class Signalled(Failure):
    """One of the signals in ENDS has arrived."""


def _end(number: int, _: FrameType | None) -> None:
    for other in ENDS:
        signal.signal(other, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
    raise Signalled(Exit.NO, "interrupted" if number == signal.SIGINT else signal.Signals(number).name)


def was_signalled() -> bool:
    """After fail_by_signals(): whether one has arrived, even if its Failure was caught or replaced since."""
    return signal.getsignal(signal.SIGTERM) == signal.SIG_IGN


def fail_by_signals() -> None:
    """Turn termination signals into a Failure, so that cleanup code runs."""
    for number in ENDS:
        signal.signal(number, _end)
