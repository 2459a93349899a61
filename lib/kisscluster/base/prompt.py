"""Find out whether a person has typed this command at a shell's prompt. A script can have a terminal, too."""

import os
import select
import sys
from collections.abc import Mapping

INTERACTIVE_OPTIONS = {b"-i", b"-l", b"-il", b"-li", b"--login", b"--noprofile", b"--norc"}
PF_FORKNOEXEC = 0x40  # a flag in /proc/PID/stat


def has_keyboard() -> bool:
    """True if standard input is our terminal, and we are in its foreground."""
    try:
        return os.tcgetpgrp(0) == os.getpgrp()
    except OSError:
        return False


def is_typed_at_prompt(environment: Mapping[str, str]) -> bool:
    """False in doubt."""
    is_own_job = has_keyboard() and os.isatty(2) and os.getpgrp() == os.getpid() != os.getsid(0)
    if not is_own_job or _has_waiting_input():
        return False
    # A script that ends with exec passes its job on to us. But the shell has put the script's path into $_.
    return environment.get("_") == sys.argv[0] and _reads_commands_from_terminal(os.getppid())


def _has_waiting_input() -> bool:
    """`ssh -tt node1 < script` feeds a real prompt, with all lines at once."""
    return bool(select.select([0], [], [], 0)[0])


def _is_subshell(shell: int) -> bool:
    """bash runs a script without #! in a copy of itself, which keeps the command line."""
    with open(f"/proc/{shell}/stat", "rb") as stream:
        return bool(int(stream.read().rpartition(b")")[2].split()[6]) & PF_FORKNOEXEC)


def _reads_commands_from_terminal(shell: int) -> bool:
    """sudo and a script with `set -m` also start jobs."""
    try:
        with open(f"/proc/{shell}/cmdline", "rb") as stream:
            arguments = stream.read().split(b"\0")[1:-1]
        is_interactive = INTERACTIVE_OPTIONS.issuperset(arguments) and not _is_subshell(shell)
        return is_interactive and os.path.samefile(f"/proc/{shell}/fd/0", 0)
    except OSError:
        return False
