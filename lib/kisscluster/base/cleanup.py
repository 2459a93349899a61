"""Clean up however a command ends, even by SIGKILL."""

import os
import signal
import time
from collections.abc import Callable
from contextlib import suppress

from kisscluster.base.exits import Failure

RETRY_INTERVAL, MAX_TRIES = 1.0, 600


class Undo:
    """A context that calls `undo` with the last noted step when it ends.

    If this process is killed or `undo` fails, a forked child retries it for ten minutes.
    """

    def __init__(self, undo: Callable[[str], None]) -> None:
        self.undo = undo
        self.last = ""

    def note(self, step: str) -> None:
        """Note a step as one letter, before it is taken."""
        self.last = step
        os.write(self.notes, step.encode())

    def __enter__(self) -> "Undo":
        reader, self.notes = os.pipe()
        self.child = os.fork()
        if self.child == 0:
            try:
                os.close(self.notes)
                self._wait(reader)
            finally:
                os._exit(0)
        os.close(reader)
        return self

    def __exit__(self, *_: object) -> None:
        try:
            self.undo(self.last)
            os.write(self.notes, b".")
        finally:
            os.close(self.notes)
        os.waitpid(self.child, 0)

    def _wait(self, reader: int) -> None:
        os.setsid()  # survive a closed terminal and Ctrl-C
        for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT, signal.SIGQUIT):
            signal.signal(number, signal.SIG_IGN)
        nothing = os.open(os.devnull, os.O_RDWR)
        for stream in (0, 1, 2):  # do not hold the caller's pipes open
            os.dup2(nothing, stream)
        while step := os.read(reader, 1):
            self.last = step.decode()
        if self.last == ".":  # the parent has cleaned up
            return
        for _ in range(MAX_TRIES):
            with suppress(Failure, OSError):
                self.undo(self.last)
                return
            time.sleep(RETRY_INTERVAL)
