"""The object that kc-status --json prints. Its keys are released."""

from kisscluster.base.config import Config
from kisscluster.cluster.for_tools import snapshots
from kisscluster.monitoring.notify.hooks import can_notify
from kisscluster.monitoring.status.cluster_status import Overview
from kisscluster.monitoring.status.guest_row import GuestRow


def status_json(config: Config, seen: Overview) -> dict[str, object]:
    return {
        "cluster": config.cluster,
        "node": config.me.name,
        "peer": config.peer.name,
        "healthy": not seen.problems,
        "decision": seen.decision.kind,
        "reason": seen.decision.reason,
        "links": seen.links,
        "votes": seen.votes,
        "peer_alive": seen.node.alive,
        "peer_dead": seen.node.dead,
        "peer_drilled": seen.peer_drilled,
        "peer_missing": seen.node.missing,
        "can_notify": can_notify(config),
        "power": seen.power,
        "drill": seen.drill._asdict(),
        "resync": seen.resyncs.of_all(),
        "vms": [_guest(row, seen) for row in seen.vms],
        "problems": [{**item.shown(), "stops_upgrade": item.stops_upgrade} for item in seen.listed],
    }


def _guest(row: GuestRow, seen: Overview) -> dict[str, object]:
    connection, role, disks = row.drbd_columns
    return {
        "name": row.name,
        "home": row.home,
        "runs_on": row.runs_on,
        "may_run_on": row.may_run_on,
        "state": row.state.value,
        "stopped": row.stopped,
        "connection": connection,
        "role": role,
        "disks": disks,
        "frozen": row.frozen,
        "hung": row.hung,
        "moving": row.moving,
        "overwritten": row.overwritten,
        "ahead": row.ahead,
        "away": row.away,
        "differs": row.differs,
        "unproven": row.unproven,
        "wrong": [item.full_text for item in row.problems],
        "older": row.older,
        "snapshot": snapshots.summary(row.snapshot),
        "peer_snapshot": row.peer_snapshot,
        "backup": row.backup,
        "compared": row.compared,
        "booted": row.booted,
        "resync": seen.resyncs.of(row.name),
    }
