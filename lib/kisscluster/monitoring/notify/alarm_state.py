"""What kc-notify remembers: in /run/kisscluster, and in /var/lib/kisscluster for the next boot."""

from collections.abc import Iterable
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.state import as_value
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.notify.due_messages import MIN_DURATION, Sent
from kisscluster.monitoring.status.cluster_status import Overview


def read_sent(local: LocalNode) -> dict[str, Sent]:
    """By key. An unreadable record counts as not sent."""
    out = {}
    for name in {*local.run.names("told"), *local.state.names("told")}:
        for state in (local.run, local.state):
            with suppress(OSError):
                if found := Sent.parse(state.read(f"told/{name}")):
                    out[name] = found
                    break
    return out


def remember(call: Call, local: LocalNode, key: str, sent: Sent) -> None:
    """Write the record to both folders. One is enough, so a full disk does not cause repeated notifications."""
    with suppress(OSError):
        call.remove(local.run, f"news/{key}")
    line, failed = str(sent._replace(text=as_value(sent.text))), []
    for state in (local.run, local.state):
        try:
            call.write(state, f"told/{key}", line)  # no fsync: a failover may need the disk
        except OSError as error:
            failed.append(error)
            with suppress(OSError):
                call.remove(state, f"told/{key}")  # or the old record would count
    if len(failed) == 2:
        call.log(f"this notification will be repeated: {error_text(failed[0])}")


def forget(call: Call, local: LocalNode, key: str) -> None:
    """The record in /run is removed last, so it overrides one in /var/lib that cannot be removed."""
    with suppress(OSError):
        for state in (local.state, local.run):
            call.remove(state, f"told/{key}")


def watch(call: Call, local: LocalNode, seen: Overview, changing: Iterable[str]) -> dict[str, float]:
    """Seconds for which each change has lasted. If that cannot be recorded, it counts as long enough."""
    out = {}
    for key in set(local.run.names("news")) - set(changing):
        with suppress(OSError):
            call.remove(local.run, f"news/{key}")
    for key in changing:
        try:
            call.write(local.run, f"news/{key}", "")
            out[key] = local.run.age(f"news/{key}") or 0.0
        except OSError:
            out[key] = float(MIN_DURATION)
        silence = seen.node.links.silence
        if key == f"peer.{local.config.peer.name}" and silence and not seen.node.alive:
            out[key] = clock.boottime() - silence  # since its last sign of life
    return out
