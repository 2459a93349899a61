"""A command's steps are undone however it ends."""

import os
import signal
from pathlib import Path

import pytest

from kisscluster.base.cleanup import Undo


def test_failed_command_undoes_only_its_last_recorded_step_and_does_so_once(tmp_path: Path) -> None:
    def undo(step: str) -> None:
        with (tmp_path / "undone").open("a") as file:
            file.write(step)

    with pytest.raises(ValueError), Undo(undo) as steps:
        steps.note("a")
        steps.note("b")
        raise ValueError
    assert (tmp_path / "undone").read_text() == "b"


def test_child_process_undoes_the_last_step_of_a_killed_command() -> None:
    reader, writer = os.pipe()

    def undo(step: str) -> None:
        os.write(writer, step.encode())

    if (command := os.fork()) == 0:
        try:
            Undo(undo).__enter__().note("a")
        finally:
            os.kill(os.getpid(), signal.SIGKILL)
    os.close(writer)
    os.waitpid(command, 0)
    with open(reader) as undone:
        assert undone.read() == "a"
