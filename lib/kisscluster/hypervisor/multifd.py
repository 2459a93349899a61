"""QEMU's settings for a compressed migration (docs/dev/platform.md, "Compression")."""

from contextlib import suppress

from kisscluster.hypervisor.json_lines import Refused
from kisscluster.hypervisor.qmp import Qmp

CHANNELS = 1  # with more, a migration that fails or is cancelled can hang in the sending QEMU forever


def prepare(qmp: Qmp) -> bool:
    """Choose zstd, which has no effect until switch(). False if this QEMU lacks it."""
    try:
        qmp.execute("migrate-set-parameters", **{"multifd-compression": "zstd", "multifd-channels": CHANNELS})
    except Refused:
        return False
    return True


def switch(qmp: Qmp, on: bool) -> None:
    """Always call this: QEMU keeps the setting from its own arrival or an earlier attempt."""
    qmp.execute("migrate-set-capabilities", capabilities=[{"capability": "multifd", "state": on}])


def expect_speed(qmp: Qmp, mebibytes: float) -> None:
    """Set the speed by which QEMU decides when to pause the guest; with 0 it measures that itself.

    From 8.2 on it would compare uncompressed memory with compressed traffic, and might never finish.
    """
    with suppress(Refused):  # an older QEMU
        qmp.execute("migrate-set-parameters", **{"avail-switchover-bandwidth": int(mebibytes * (1 << 20))})


def disconnect(qmp: Qmp) -> None:
    """migrate_cancel closes only the main connection, and then waits for the other one if the peer is silent."""
    with suppress(Refused):  # it has just ended
        qmp.execute("yank", instances=[{"type": "migration"}])
