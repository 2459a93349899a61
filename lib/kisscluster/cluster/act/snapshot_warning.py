"""A typed move refuses to end a snapshot. A typed step of a failover only names those that it puts at risk."""

from collections.abc import Iterable

from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Run
from kisscluster.cluster.arguments import is_typed


def warn_of_peers_snapshots(call: Call, guests: Iterable[str]) -> None:
    if is_typed(call):
        for name in sorted(set(call.run.names(Run.SENT_SNAPSHOT.peer)).intersection(guests)):
            call.warn(f"{name}: a start on this node ends its snapshot on the peer")


def snapshot_refusal(action: str, guests: list[str]) -> Failure:
    delete = " && ".join(f"kc-snapshot --delete {name}" for name in guests)
    why = f"{action} would end the snapshot of {', '.join(guests)}"
    return Failure(Exit.UNSAFE, f"{why}: roll back first, or type: {delete}")
