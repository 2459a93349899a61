"""End a command cleanly when a signal asks it to."""

import signal
from collections.abc import Callable
from types import FrameType

from kisscluster.base.exits import Exit, Failure

ENDS = (signal.SIGTERM, signal.SIGHUP, signal.SIGINT, signal.SIGQUIT)


class Signalled(Failure):
    """One of the signals in ENDS has arrived."""


def is_under_nohup() -> bool:
    """Children then need their own process group: the shell sends SIGHUP to ours, and git and ssh handle it anyway."""
    return signal.getsignal(signal.SIGHUP) == signal.SIG_IGN


def handle_ends(handler: Callable[[int, FrameType | None], object]) -> None:
    """Under nohup, SIGHUP stays ignored."""
    for number in ENDS:
        if number != signal.SIGHUP or not is_under_nohup():
            signal.signal(number, handler)


def _end(number: int, _: FrameType | None) -> None:
    for other in ENDS:
        signal.signal(other, signal.SIG_IGN)  # a second signal must not interrupt the cleanup
    raise Signalled(Exit.NO, "interrupted" if number == signal.SIGINT else signal.Signals(number).name)


def was_signalled() -> bool:
    """After fail_by_signals(): whether one has arrived, even if its Failure was caught or replaced since."""
    return signal.getsignal(signal.SIGTERM) == signal.SIG_IGN


def fail_by_signals() -> None:
    """Turn termination signals into a Failure, so that cleanup code runs."""
    handle_ends(_end)
