"""Reach the peer by ssh for kc-configure, and keep a second kc-configure from running there."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import NamedTuple

from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.ssh import NOT_RUN, SSH, in_sh
from kisscluster.base.state_names import Lock, Var
from kisscluster.cluster.decide.quorum import MISSING
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.cluster.peer_ssh import addresses
from kisscluster.toolkit.peer_lock import peer_lock


class Peer(NamedTuple):
    name: str
    address: str  # the one at which ssh reached it
    has_repository: bool = False

    def ssh(self, line: str) -> list[str]:
        return [*SSH, f"root@{self.address}", in_sh(line)]


@contextmanager
def connect_peer(call: Call, local: LocalNode) -> Iterator[Peer | None]:
    """Yield the peer with its lock held, or None if it is down; raises Failure if it is alive but ssh fails."""
    if state_files.node_facts(local).missing:
        call.log(local.config.names.put(MISSING))
        yield None
        return
    lock = "" if call.dry else call.run.path(Lock.CONFIGURE)
    other, errors = local.config.peer, []
    owner = f"kc-configure on {local.config.me.name}"
    look = f"test -e {call.state.path(Var.DEFINITIONS)}/HEAD && echo stocked || echo empty"
    for peer in [Peer(other.name, address) for address in addresses(local)]:
        with peer_lock(peer.address, lock, owner, look=look) as (there, answer):
            if answer:
                yield peer._replace(has_repository=answer == "stocked")
                return
            errors.append("ssh connects, but hangs" if there.status is None else there.result().stderr or NOT_RUN)
        if there.status == Exit.AGAIN:
            raise Failure(Exit.AGAIN, f"kc-configure is running on {other.name}: try again later")
    why = "; ".join(dict.fromkeys(" ".join(error.split()) for error in errors))
    if state_files.node_facts(local).alive:
        raise Failure(Exit.UNAVAILABLE, f"{other.name} is alive, but ssh to it fails: {why}")
    advice = "run kc-configure again when it is back"
    call.warn(f"{other.name} is unreachable ({why}): configuring only this node; {advice}")
    yield None
