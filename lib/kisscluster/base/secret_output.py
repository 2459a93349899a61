"""Keep the output of a failed `fence` or `power_on` command. It may hold a password, so it is never printed."""

from contextlib import suppress

from kisscluster.base.run import Completed
from kisscluster.base.state import RunState
from kisscluster.base.state_types import RunFile

MAX_LENGTH = 4000  # characters


def keep_output(run: RunState, file: RunFile, ended: Completed) -> str:
    """`file` is below lock/, which only root can read. Return the end of a sentence about the command."""
    with suppress(OSError):
        run.write(file, ended.message[-MAX_LENGTH:])
    return f"ended with {ended.status}; its output is in {run.path(file)}"
