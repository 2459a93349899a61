"""Reset this node at once. Anything gentler waits minutes for a frozen disk (docs/dev/platform.md, "Reset")."""

import os
from collections.abc import Callable

from kisscluster.base.run import Runner

JOURNAL_TIMEOUT = 2.0  # seconds for the journal to store the reason


def sysrq_trigger() -> str:
    return os.environ.get("KC_SYSRQ", "/proc/sysrq-trigger")


def prepare_reset() -> Callable[[], object] | None:
    """Return a function that resets this node and needs neither a disk nor a privilege. None if this user may not."""
    try:
        trigger = os.open(sysrq_trigger(), os.O_WRONLY | os.O_CLOEXEC)
    except OSError:
        return None
    return lambda: os.write(trigger, b"b")


def reset(runner: Runner, is_frozen: Callable[[], bool]) -> None:
    """Try sysrq-b, then systemctl. Returns in a dry run, if both fail, or if the disk is no longer frozen."""
    runner.do("journalctl", "--sync", timeout=JOURNAL_TIMEOUT)
    if not is_frozen():
        return
    try:
        runner.put(sysrq_trigger(), "b")
    except OSError:
        runner.do("systemctl", "reboot", "--force", "--force")
