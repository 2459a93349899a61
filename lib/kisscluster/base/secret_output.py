"""Keep the output of a failed `fence` or `power_on` command. It may hold a password, so it is never printed."""

from contextlib import suppress

from kisscluster.base.run import Completed
from kisscluster.base.state import State

MAX_LENGTH = 4000  # characters


def keep_output(run: State, name: str, ended: Completed) -> str:
    """Write it to lock/NAME, which only root can read. Return the end of a sentence about the command."""
    file = f"lock/{name}"
    with suppress(OSError):
        run.write(file, ended.message[-MAX_LENGTH:])
    return f"ended with {ended.status}; its output is in {run.path(file)}"
