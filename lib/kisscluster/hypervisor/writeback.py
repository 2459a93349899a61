"""Make Linux write UEFI variables and TPM state from its page cache to DRBD within a second (docs/dev/platform.md).

Linux has these settings only for the whole node. They need no process of ours, and keep no device open.
"""

from contextlib import suppress

from kisscluster.base.config_text import contents
from kisscluster.base.run import Runner
from kisscluster.base.state import system_path

SETTINGS = ("dirty_expire_centisecs", "dirty_writeback_centisecs")
CENTISECONDS = 20  # a page waits until it has expired, and then for up to two periods


def shorten(runner: Runner) -> None:
    for name in SETTINGS:
        file = system_path(f"/proc/sys/vm/{name}")
        with suppress(OSError):  # read-only in a container
            if int(contents(file)) != CENTISECONDS:
                runner.put(file, str(CENTISECONDS))
