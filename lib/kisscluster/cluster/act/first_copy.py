"""kc-adjust --first-copy: make a guest's new disks usable while the peer is not installed."""

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.clock import POLL_INTERVAL
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Lock
from kisscluster.cluster.act import drbd, markers
from kisscluster.cluster.act.disk_role import demote
from kisscluster.cluster.decide.first_copy import is_new, refusal
from kisscluster.cluster.decide.quorum import decide
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.state_files import LocalNode


def wait_for_heartbeat(local: LocalNode, end: float) -> None:
    """A heartbeat that has just started would not have heard the peer yet."""
    while (decision := decide(state_files.node_facts(local))).stale:
        if clock.monotonic() > end:
            raise Failure(Exit.AGAIN, decision.reason)
        clock.sleep(POLL_INTERVAL)


def declare(call: Call, local: LocalNode, name: str) -> int:
    """The guest needs no configuration yet. The marker comes first, so an interrupted call can be repeated."""
    end = clock.monotonic() + call.timeout
    wait_for_heartbeat(local, end)
    with call.locked(Lock.GUEST.of(name)):  # kc-failover would remove `ahead` from a disk that is still Inconsistent
        found = drbd.identifiers(call.runner, name)
        if why := refusal(state_files.node_facts(local), kernel.read().get(name), found):
            raise Failure(Exit.UNSAFE, f"{name}: nothing was changed: {local.config.names.put(why)}")
        changed = markers.set_ahead(call, local, name)
        if new := any(map(is_new, found)):
            drbd.primary(call.runner, name, force=True).checked(f"{name}: drbdadm primary --force")
            demote(call, name, end).checked(f"{name}: drbdadm secondary")
    call.wake("failover")
    call.answer(vm=name, adjusted=changed or new)
    return Exit.OK
