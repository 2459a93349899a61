"""A command that gets signals, as if it was typed in a terminal."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from tests.cli.node import FakeNode


@contextmanager
def foreground(node: FakeNode, argv: list[str], ctrl_c: str = "default") -> Iterator[subprocess.Popen[str]]:
    """Start a command in a process group of its own. The tests themselves may run with SIGINT ignored."""
    line = ["env", f"--{ctrl_c}-signal=INT", *argv]
    with node.beating(), subprocess.Popen(line, env=node.environment(), stdin=subprocess.DEVNULL, text=True,
                                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, process_group=0) as process:
        try:
            yield process
        finally:
            process.kill()


def result(process: subprocess.Popen[str]) -> tuple[int, str, str]:
    stdout, stderr = process.communicate(timeout=60)
    return process.returncode, stdout, stderr
