"""Ask the administrator before a step that loses data."""

import sys

from kisscluster.base.exits import Exit, Failure


def confirm(loss: str) -> None:
    """Ask for confirmation. Raises Failure unless the answer is yes."""
    if not sys.stdin.isatty():
        raise Failure(Exit.UNSAFE, f"{loss}: add --yes to confirm")
    await_yes(f"{loss}. ")


def await_yes(prefix: str = "") -> None:
    print(f"{prefix}Type yes to continue: ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() != "yes":
        raise Failure(Exit.NO, "nothing was changed")
