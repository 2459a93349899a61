"""What kc-notify remembers: in /run/kisscluster, and in /var/lib/kisscluster for the next boot."""

from collections.abc import Container, Iterable, Mapping
from contextlib import suppress
from typing import Any

from kisscluster.base import clock
from kisscluster.base.cli import Call, error_text
from kisscluster.base.state import Files, as_value
from kisscluster.base.state_names import Run, Var
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.notify import sent_causes
from kisscluster.monitoring.notify.alarms import Alarm
from kisscluster.monitoring.notify.due_messages import MIN_DURATION, Sent
from kisscluster.monitoring.status.cluster_status import Overview


def _places(local: LocalNode, key: str) -> list[tuple[Files[Any, Any], str]]:
    return [(local.run, Run.TOLD / key), (local.state, Var.TOLD / key)]


def read_sent(local: LocalNode) -> dict[str, Sent]:
    """By key. An unreadable record counts as not sent."""
    out = {}
    for name in {*local.run.names(Run.TOLD), *local.state.names(Var.TOLD)}:
        for state, file in _places(local, name):
            with suppress(OSError):
                if found := Sent.parse(state.read(file)):
                    out[name] = found
                    break
    return out


def age_causes(call: Call, local: LocalNode, now: Mapping[str, Alarm], moment: int) -> None:
    """Note in each open alarm's record which of its causes have ended."""
    for key, old in read_sent(local).items():
        if key in now and not old.until:
            causes = sent_causes.aged(old.known(now[key]), now[key], moment)
            if causes != old.causes:
                _write(call, local, key, old._replace(causes=causes))


def remember(call: Call, local: LocalNode, key: str, sent: Sent) -> None:
    with suppress(OSError):
        call.remove(local.run, Run.NEWS / key)
    _write(call, local, key, sent)


def _write(call: Call, local: LocalNode, key: str, sent: Sent) -> None:
    """Write the record to both folders. One is enough, so a full disk does not cause repeated notifications."""
    line, failed = str(sent._replace(text=as_value(sent.text))), []
    for state, file in _places(local, key):
        try:
            call.write(state, file, line)
        except OSError as error:
            failed.append(error)
            with suppress(OSError):
                call.remove(state, file)  # or the old record would count
    if len(failed) == 2:
        call.log(f"this notification will be repeated: {error_text(failed[0])}")


def forget(call: Call, local: LocalNode, key: str) -> None:
    """The record in /run is removed last, so it overrides one in /var/lib that cannot be removed."""
    with suppress(OSError):
        for state, file in reversed(_places(local, key)):
            call.remove(state, file)


def watch(
    call: Call, local: LocalNode, seen: Overview, changing: Iterable[str], again: Container[str]
) -> dict[str, float]:
    """Seconds for which each change has lasted. If that cannot be recorded, it counts as long enough.

    The alarms in `again` are open. A new cause of theirs does not inherit the time for which they seemed to be over.
    """
    out = {}
    for key in set(local.run.names(Run.NEWS)) - set(changing):
        with suppress(OSError):
            call.remove(local.run, Run.NEWS / key)
    for key in changing:
        try:
            call.write(local.run, Run.NEWS / key, "again" if key in again else "")
            out[key] = local.run.age(Run.NEWS / key) or 0.0
        except OSError:
            out[key] = float(MIN_DURATION)
        silence = seen.node.links.silence
        if key == f"peer.{local.config.peer.name}" and silence and not seen.node.alive and key not in again:
            out[key] = max(out[key], clock.boottime() - silence)  # the silence begins anew when ARP ends
    return out
