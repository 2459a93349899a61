"""A typed step of a failover names the peer's snapshots that it puts at risk."""

from collections.abc import Iterable

from kisscluster.base.cli import Call
from kisscluster.base.state_names import Run
from kisscluster.cluster.arguments import is_typed


def warn_of_peers_snapshots(call: Call, guests: Iterable[str]) -> None:
    if is_typed(call):
        for name in sorted(set(call.run.names(Run.SENT_SNAPSHOT.peer)).intersection(guests)):
            call.warn(f"{name}: a start on this node ends its snapshot on the peer")
