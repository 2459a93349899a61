"""Keep QEMU from losing a disk interrupt while it pauses a guest (docs/dev/platform.md, "Disks").

A priority that cannot be set is no error: the pause or migration matters more than this precaution.
"""

import os
from contextlib import suppress

from kisscluster.hypervisor.json_lines import Refused
from kisscluster.hypervisor.qmp import Qmp
from kisscluster.hypervisor.sockets import listener_of

REALTIME = os.SCHED_RR | os.SCHED_RESET_ON_FORK


def raise_priority(qmp: Qmp) -> None:
    """Give the guest's I/O threads the lowest real-time priority. kc-heartbeat has a higher one."""
    with suppress(Refused, OSError):
        if named := [thread.get("thread-id") for thread in qmp.items("query-iothreads")]:
            for thread in _threads(qmp):  # a guest that has broken into its QEMU could name any process
                if thread in named:
                    os.sched_setscheduler(thread, REALTIME, os.sched_param(1))


def reset_priority(qmp: Qmp) -> None:
    """Undo raise_priority(). This sends no request, so it also works if QEMU hangs."""
    for thread in _threads(qmp):
        with suppress(OSError):  # the thread has just ended
            if os.sched_getscheduler(thread) == REALTIME:
                os.sched_setscheduler(thread, os.SCHED_OTHER, os.sched_param(0))


def _threads(qmp: Qmp) -> list[int]:
    pid, _ = listener_of(qmp.socket)
    try:
        return [int(name) for name in os.listdir(f"/proc/{pid}/task")]
    except OSError:
        return []
