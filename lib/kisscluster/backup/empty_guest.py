"""Have kc-configure create the guest of a restore, and show how far it has zeroed the disks.

The restore overwrites them, but no part can be left out: it may be given up, and `kc-vm-start --unfinished` would then
show a retired guest's data, from copies that differ.
"""

import shlex

from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.run import MAX_OUTPUT, Running
from kisscluster.base.signals import is_under_nohup

TIMEOUT = 7 * 86400.0  # zeroing a disk takes hours


def create_empty(call: Call, name: str) -> str:
    """Return the other lines of kc-configure, which explain a failure."""
    argv = ["kc-configure", "--message", f"{name} restored", name]
    if not call.runner.announce(shlex.join(argv)):
        return ""
    try:
        with Running(argv, group=is_under_nohup()) as program:
            return _follow(call, program)
    except OSError as error:
        return error_text(error)


def _follow(call: Call, program: Running) -> str:
    from kisscluster.configure.api import is_about_zeroing  # it loads the whole planner

    end, shown = clock.monotonic() + TIMEOUT, 0
    while clock.monotonic() < end:
        has_ended = program.ended(1)
        *lines, rest = program.printed(2, MAX_OUTPUT).split("\n")
        for line in filter(is_about_zeroing, lines[shown:]):
            call.log(line)
        shown = len(lines)
        if has_ended:
            return "\n".join(line for line in [*lines, rest] if not is_about_zeroing(line)).strip()
    return f"kc-configure did not end within {TIMEOUT:g} s"
