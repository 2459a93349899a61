"""Turn DRBD's checksums for resyncs on or off in its common options."""

import os

from kisscluster.base import atomic_write
from kisscluster.base.cli import Call
from kisscluster.base.state import State, system_path
from kisscluster.cluster.decide import checksums
from kisscluster.cluster.observe import kernel

FILE = "/etc/drbd.d/global_common.conf"


def switch(on: bool, dry: bool) -> bool:
    """Return True if the file changes. Raises OSError. The Ansible collection calls this, too."""
    path = os.path.realpath(system_path(FILE))
    with open(path, "rb") as stream:
        before = stream.read().decode("latin-1")  # keeps comments of any encoding
    after = checksums.switched(before, on)
    if after != before and not dry:
        atomic_write.replace(path, after.encode("latin-1"), like=path, synced=True)
        State.sync(os.path.dirname(path))
    return after != before


def agree_with_peer(call: Call, name: str) -> None:
    """Follow the peer, if the kernel has refused it because only one node has checksums.

    An option for this connection alone would not do: `drbdadm adjust` would then fail during the resync.
    """
    minors = kernel.minors(kernel.by_res()).get(name, [])
    on = checksums.needed(checksums.refusals(kernel.past_log(), name, minors))
    if on is None:
        return
    change = f"{'adding csums-alg to' if on else 'removing csums-alg from'} {FILE}"
    try:
        if switch(on, call.dry):
            call.log(f"{name}: DRBD connects only if both nodes have the same checksums: {change}")
    except OSError as error:
        call.log(f"{name}: {change} failed: {error.strerror}")  # after further refusals the peer follows this node
