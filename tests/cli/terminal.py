"""A program on a real pseudo-terminal, and what a person would see there."""

import os
import re
import select
import signal
import subprocess
import termios
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress

from tests.cli.node import until


class Terminal:
    def __init__(self, master: int, process: subprocess.Popen[bytes]) -> None:
        self.master, self.process, self.received = master, process, b""

    def read(self) -> str:
        """All output so far."""
        with suppress(OSError):  # the program has ended
            while select.select([self.master], [], [], 0)[0] and (more := os.read(self.master, 4096)):
                self.received += more
        return self.received.decode(errors="replace")

    def expect(self, pattern: str, times: int = 1) -> None:
        """Wait for so many different matches."""
        def has_come() -> bool:
            return len(set(re.findall(pattern, self.read()))) >= times

        with suppress(AssertionError):
            until(lambda: has_come() or self.process.poll() is not None, 120)
        assert has_come(), self.read()

    def type(self, keys: str) -> None:
        os.write(self.master, keys.encode())

    def enter(self, line: str) -> None:
        """Type a line at a shell's prompt, and forget the earlier output."""
        self.read()
        self.received = b""
        self.type(f"{line}; echo status=$?.\n")

    def status(self) -> int:
        """Wait for the end of that line."""
        self.expect(r"status=\d+\.")
        return int(re.findall(r"status=(\d+)", self.read())[-1])

    def hang_up(self) -> None:
        with open(os.devnull) as nothing:
            os.dup2(nothing.fileno(), self.master)

    def wait(self) -> int:
        while self.process.poll() is None:
            before = self.read()
            until(lambda before=before: self.read() != before or self.process.poll() is not None, 120)
        return self.process.returncode

    def screen(self) -> list[str]:
        rows = []
        for line in self.read().split("\n"):
            row = ""
            for part in line.split("\r"):
                row = part + row[len(part):]
            rows.append(row.rstrip())
        return rows


@contextmanager
def on_terminal(argv: list[str], environment: Mapping[str, str], columns: int = 80) -> Iterator[Terminal]:
    master, slave = os.openpty()
    termios.tcsetwinsize(slave, (24, columns))
    line = ["setsid", "--ctty", *argv]
    with subprocess.Popen(line, env=environment, stdin=slave, stdout=slave, stderr=slave) as process:
        os.close(slave)
        try:
            yield Terminal(master, process)
        finally:
            with suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            os.close(master)
