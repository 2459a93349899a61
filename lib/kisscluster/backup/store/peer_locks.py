"""Whether the peer has abandoned a lock in a restic repository. The nodes' clocks may differ by any amount."""

from contextlib import suppress

from kisscluster.backup.store import restic
from kisscluster.base import clock
from kisscluster.base.state_names import Run
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode

REMEMBER = 30 * 86400


def may_expire(local: LocalNode, lock: str, host: str) -> bool:
    """A running restic replaces its lock every five minutes. So a live peer's lock is stale only if it stays."""
    if host.partition(".")[0].lower() != local.config.peer.name.lower() or not state_files.node_facts(local).alive:
        return True
    now, first = clock.boottime(), {lock: clock.boottime()}
    for name in local.run.names(Run.RESTIC_LOCKS):
        with suppress(ValueError):
            first[name] = float(local.run.read(Run.RESTIC_LOCKS / name) or "")
            if name != lock and now - first[name] > REMEMBER:
                local.run.remove(Run.RESTIC_LOCKS / name)
    local.run.write(Run.RESTIC_LOCKS / lock, f"{first[lock]:.0f}")
    return now - first[lock] > restic.STALE_AFTER
