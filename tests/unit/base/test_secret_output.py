"""The output of a failed fence command goes into a file, because it may hold a password."""

from pathlib import Path

from kisscluster.base.run import Completed
from kisscluster.base.secret_output import keep_output
from kisscluster.base.state import State
from kisscluster.base.state_names import Run

FAILED = Completed(3, "", "wrong password: geheim\n")


def test_message_about_a_failed_command_names_the_file_with_its_output_and_no_password(tmp_path: Path) -> None:
    message = keep_output(State(str(tmp_path)), Run.FENCE_OUTPUT, FAILED)
    assert message == f"ended with 3; its output is in {tmp_path}/lock/fence.talk"
    assert "geheim" in (tmp_path / "lock/fence.talk").read_text()


def test_exit_status_is_still_reported_if_the_output_cannot_be_saved(tmp_path: Path) -> None:
    (tmp_path / "lock").touch()
    assert keep_output(State(str(tmp_path)), Run.FENCE_OUTPUT, FAILED).startswith("ended with 3;")
