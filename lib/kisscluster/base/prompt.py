"""Find out whether a person has typed this command at a shell's prompt. A script can have a terminal, too."""

import os
import sys
from collections.abc import Mapping

INTERACTIVE_OPTIONS = {b"-i", b"-l", b"-il", b"-li", b"--login", b"--noprofile", b"--norc"}


def has_keyboard() -> bool:
    """True if standard input is our terminal, and we are in its foreground."""
    try:
        return os.tcgetpgrp(0) == os.getpgrp()
    except OSError:
        return False


def is_typed_at_prompt(environment: Mapping[str, str]) -> bool:
    """False in doubt."""
    is_own_job = has_keyboard() and os.isatty(2) and os.getpgrp() == os.getpid() != os.getsid(0)
    # A script that ends with exec passes its job on to us. But the shell has put the script's path into $_.
    return is_own_job and environment.get("_") == sys.argv[0] and _reads_commands_from_terminal(os.getppid())


def _reads_commands_from_terminal(shell: int) -> bool:
    """sudo and a script with `set -m` also start jobs."""
    try:
        with open(f"/proc/{shell}/cmdline", "rb") as stream:
            arguments = stream.read().split(b"\0")[1:-1]
        return INTERACTIVE_OPTIONS.issuperset(arguments) and os.path.samefile(f"/proc/{shell}/fd/0", 0)
    except OSError:
        return False
