"""The line on a terminal that shows what a command does or waits for. Commands set it with Call.progress().

A thread draws it, so that its clock runs while the command blocks. It needs no escape sequence.
"""

import os
import signal
import stat
import sys
import termios
import threading
import time
from contextlib import suppress
from typing import NamedTuple, TextIO, cast

from kisscluster.base.definition_text import amount
from kisscluster.base.durations import about
from kisscluster.base.state import printable

INTERVAL = 1.0  # seconds between two updates, and before the first
MIN_SAMPLE = 3.0  # seconds that a step must have run before its end is estimated
STALLED = 30.0  # seconds without progress after which that is shown instead of the estimate
DEFAULT_COLUMNS = 80  # a serial console reports none


class Step(NamedTuple):
    """Amounts are bytes, and 0 if they are unknown. `first` was done at the time `since`."""

    text: str = ""
    done: int = 0
    total: int = 0
    first: int = 0
    since: float = 0.0
    limit: float = 0.0  # seconds from `since` after which the command stops waiting
    advanced: float = 0.0  # when `done` last grew
    interval: float = 0.0  # seconds that it had taken to grow; kc-compare pauses for minutes between its portions

    def after(self, text: str, done: int, total: int, now: float) -> "Step":
        continues = (text, total) == (self.text, self.total) and done >= self.done
        if not continues:
            return Step(text, done, total, done, now, advanced=now)
        return self._replace(done=done, advanced=now, interval=now - self.advanced) if done > self.done else self

    def sentence(self, now: float) -> str:
        if self.limit and (left := self.since + self.limit - now) > 0:
            return f"{self.text}, at most {about(left)} more"
        if not self.total:
            return f"{self.text}: {amount(self.done)}" if self.done else self.text
        text = f"{self.text}: {min(100, self.done * 100 // self.total)} % of {amount(self.total)}"
        if self.done < self.total and now - self.advanced >= max(STALLED, 3 * self.interval):
            return f"{text}, no progress for {about(now - self.advanced)}"
        if now - self.since < MIN_SAMPLE or not self.first < self.done < self.total:
            return text
        speed = (self.done - self.first) / (now - self.since)
        return f"{text}, about {about((self.total - self.done) / speed)} left"


class ProgressLine:
    """Does nothing before the first show(). Errors of the terminal are ignored."""

    def __init__(self) -> None:
        self.begun = time.monotonic()
        self.step = Step()
        self.terminal: int | None = None
        self.lock = threading.RLock()  # a signal handler may print
        self.drawn = 0  # columns
        self.is_asking = False  # the command's own output has not ended its line
        mode = os.fstat(1).st_mode
        self.is_piped = stat.S_ISFIFO(mode) or stat.S_ISSOCK(mode)

    def show(self, text: str, done: int = 0, total: int = 0, limit: float = 0.0) -> None:
        is_first = not self.step.since
        self.step = self.step.after(text, done, total, time.monotonic())._replace(limit=limit)
        self.is_asking = False  # the answer's echo has ended the line
        if is_first:
            with suppress(OSError, RuntimeError):
                self._start()

    def close(self) -> None:
        with self.lock:
            if self.terminal is not None and (erasure := self._erasure()):  # an empty write can stop a background job
                with suppress(OSError):
                    os.write(self.terminal, erasure.encode())
            self._release()

    def write(self, stream: TextIO, text: str) -> None:
        """Print ordinary output in place of the line."""
        with self.lock:
            stream.write(self._erasure() + text)
            self.is_asking = not text.endswith("\n")

    def _start(self) -> None:
        # Opened anew, because the shell shares the flags of stderr. After Ctrl-S a write fails instead of waiting.
        self.terminal = os.open("/proc/self/fd/2", os.O_WRONLY | os.O_NONBLOCK | os.O_NOCTTY)
        os.register_at_fork(after_in_child=self._forked)
        sys.stderr = cast(TextIO, _Output(sys.stderr, self))
        if sys.stdout.isatty():
            sys.stdout = cast(TextIO, _Output(sys.stdout, self))
        # A signal that went to the thread would not interrupt the command's wait.
        mask = signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
        try:
            threading.Thread(target=self._keep_drawing, daemon=True).start()
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, mask)

    def _forked(self) -> None:
        """The thread may have held the lock. A child that kept the terminal open would hold up the end of ssh."""
        self.lock = threading.RLock()
        self._release()

    def _release(self) -> None:
        terminal, self.terminal, self.drawn = self.terminal, None, 0
        if terminal is not None:
            os.close(terminal)

    def _keep_drawing(self) -> None:
        before = self.step
        while True:
            time.sleep(INTERVAL)
            with self.lock, suppress(OSError, termios.error):
                if self.terminal is None:
                    return
                # The pipe's reader may ask a question, as ssh does. It does not while it takes our data.
                advances = 0 < before.done < self.step.done
                before = self.step
                if (advances or not self.is_piped) and not self.is_asking and _is_foreground() and _echoes():
                    self._draw(self.terminal)

    def _draw(self, terminal: int) -> None:
        now = time.monotonic()
        minutes, seconds = divmod(int(now - self.begun), 60)
        text = printable(f"[{minutes}:{seconds:02}] {self.step.sentence(now)}", "").ljust(self.drawn)[: _width()]
        os.write(terminal, f"\r{text}".encode("ascii", "replace"))  # other characters may be two columns wide
        self.drawn = len(text)

    def _erasure(self) -> str:
        drawn, self.drawn = self.drawn, 0
        return f"\r{' ' * min(drawn + len('^C'), _width())}\r" if drawn and _is_foreground() else ""


class _Output:
    """Stands in for sys.stdout or sys.stderr, so that no print() has to know of the line."""

    def __init__(self, stream: TextIO, line: ProgressLine) -> None:
        self.stream, self.line = stream, line

    def write(self, text: str) -> int:
        if text:
            self.line.write(self.stream, text)
        return len(text)

    def __getattr__(self, name: str) -> object:
        return getattr(self.stream, name)


def _width() -> int:
    """Some terminals wrap at the last column."""
    with suppress(OSError):
        return (os.get_terminal_size(2).columns or DEFAULT_COLUMNS) - 1
    return 0


def _is_foreground() -> bool:
    with suppress(OSError):
        return os.tcgetpgrp(2) == os.getpgrp()
    return True  # there is no job control, as under `su -c`


def _echoes() -> bool:
    """False while another program reads a password, or has the whole screen."""
    return bool(termios.tcgetattr(2)[3] & termios.ECHO)
