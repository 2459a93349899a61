"""Detect flapping: problems that recur, but never last long enough for a notification."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.alarm_catalogue import Level, topic_of
from kisscluster.base.cli import Call
from kisscluster.base.finding import Finding, finding
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.facts import PING, STALL, NodeFacts
from kisscluster.cluster.heartbeat import gap_log
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.notify import link_counters
from kisscluster.monitoring.notify.alarms import Alarm
from kisscluster.monitoring.notify.due_messages import Sent
from kisscluster.monitoring.notify.flap_counter import Series, describe
from kisscluster.monitoring.status.cluster_status import Overview

TOPIC = "restless"
MAX_KEYS = 80  # characters of the state file's line; the text needs the rest
CABLES = {"storage": "the storage cable lost its signal", "production": "the LAN's cable lost its signal"}
# By cause: the series' key and text. The first is the key of a lasting silence, so that one is not reported twice
GAPS = {PING: ("ping.pair", "the ping address had gaps"), STALL: ("stall", "kc-heartbeat stalled")}
EXPLAINED = 120  # seconds for which a fault explains another one; kc-notify may see that only in a later run


def read_series(local: LocalNode) -> dict[str, Series]:
    found = {key: Series.parse(local.run.read(Run.SERIES / key)) for key in local.run.names(Run.SERIES)}
    return {key: one for key, one in found.items() if one}


def cables(local: LocalNode) -> Iterator[tuple[str, int, str]]:
    """For each cable: the key of the alarm that a lasting loss would be, the number of losses, and a text."""
    for network, number in link_counters.losses({name: local.config.me._asdict()[name] for name in CABLES}).items():
        if network == "production" or not local.config.second:  # only the first node counts the storage link
            yield f"{network}.pair", number, CABLES[network]


def _keys(line: str | None) -> set[str]:
    return set(filter(None, Finding.parse(line).what.split("+")))


def published(local: LocalNode, node: NodeFacts) -> dict[str, set[str]]:
    """For each node's alarm about flapping, the keys of the faults that it counts."""
    files = {local.config.me.name: Run.WRONG / TOPIC}
    if node.alive:
        files[local.config.peer.name] = Run.WRONG.peer / TOPIC
    return {f"{TOPIC}.{name}": _keys(local.run.read(file)) for name, file in files.items()}


def already_sent(restless: Mapping[str, set[str]], sent: Mapping[str, Sent]) -> set[str]:
    """The alarms of published() that are no news, because this node has an open alarm for each of their faults."""
    open_keys = {key for key, record in sent.items() if not record.until}
    return {key for key, faults in restless.items() if faults and faults <= open_keys}


def _is_recent(series: Series | None, moment: int) -> bool:
    return series is not None and 0 <= moment - series.last < EXPLAINED


def _count_gaps(local: LocalNode, series: Mapping[str, Series], peers: set[str], judged: bool) -> dict[str, Series]:
    """The series of the gaps that would have cancelled a failover. `peers`: the keys that the peer reports."""
    moment, counts, out = int(clock.wall()), gap_log.parse(local.run.read(Run.GAPS)), {}
    for cause, (key, text) in GAPS.items():
        times, old = counts[cause].times if cause in counts else 0, series.get(key, Series())
        if times < old.seen:  # kc-heartbeat was restarted, as the remedy requires
            old = Series()
        peer_reports_it = key in peers and not old.is_flapping(moment)
        is_explained = cause == PING and (peer_reports_it or _is_recent(series.get("production.pair"), moment))
        out[key] = old.counted(times, moment, judged and not is_explained)._replace(text=text)
    return out


def _gap_advice(local: LocalNode, causes: list[str]) -> str:
    counts = gap_log.parse(local.run.read(Run.GAPS))
    deadtimes = [counts[cause].deadtime if cause in counts else 0 for cause in causes]
    settings = [] if STALL in causes else ["another `ping` address"]
    if all(deadtimes):
        settings.append(f"`deadtime = {max(deadtimes)}`")
    if not settings:
        return "no `deadtime` is long enough, so find the cause"
    return f"on both nodes, set {' or '.join(settings)}, and restart kc-heartbeat"


def _finding(local: LocalNode, flapping: Mapping[str, Series], moment: int) -> Finding:
    def counts(keys: Iterable[str]) -> str:
        return describe((flapping[key] for key in keys), moment, lambda since: clock.format_time(since, "%H:%M"))

    keys = "+".join(sorted(flapping))
    keys = keys if len(keys) <= MAX_KEYS else ""
    gaps = {key: cause for cause, (key, _) in GAPS.items() if key in flapping}
    others = finding("restless:flapping", keys, counts=counts(key for key in flapping if key not in gaps))
    if not gaps:
        return others
    found = finding("restless:gaps", keys, counts=counts(gaps), advice=_gap_advice(local, list(gaps.values())))
    return others._replace(text=f"{found.text}; {others.text}") if others else found


def count(local: LocalNode, seen: Overview, now: Mapping[str, Alarm]) -> dict[str, Series]:
    """Update all series. `now` holds the current alarms."""
    moment, series = int(clock.wall()), read_series(local)
    counted = list(cables(local))
    judged = seen.node.alive and not seen.node.peer.leaving  # a booting peer takes its links down and up
    # A whole reboot fits between two runs. The age is 0 after the clock was set back
    peer_has_booted = 0 < (local.run.age(Run.PEER_BOOT) or 0) < EXPLAINED
    for key, number, text in counted:
        old, is_explained = series.get(key) or Series(number), peer_has_booted and key == "storage.pair"
        series[key] = old.counted(number, moment, judged and not is_explained)._replace(text=text)
    peers = (local.run.read(Run.WRONG.peer / TOPIC) or "") if seen.node.alive else ""
    gaps = _count_gaps(local, series, _keys(peers), judged)
    series |= gaps
    by_itself = {key for key, _, _ in counted} | gaps.keys()
    if _is_recent(gaps["stall"], moment):  # after a stall, kc-heartbeat listens as after a start
        by_itself.add(f"facts.{local.config.me.name}")
    peer_has_loose_plug = any(text in peers for text in CABLES.values())
    for key, one in now.items():
        if one.level == Level.CRITICAL and one.topic not in (TOPIC, "crashed") and key not in by_itself:
            old = series.get(key, Series())
            peer_reports_it = key in _keys(peers) or (peer_has_loose_plug and topic_of(key).of_links)
            series[key] = old.counted(1, moment, old.is_flapping(moment) or not peer_reports_it)._replace(text=one.text)
    for key in series.keys() - now.keys() - by_itself:
        series[key] = series[key].counted(0, moment)
    return series


def publish(call: Call, local: LocalNode, series: Mapping[str, Series]) -> None:
    """Save the series and publish the problem, also if this node has sent an alarm: the peer may have seen none."""
    moment = int(clock.wall())
    with suppress(OSError):  # counting starts again, and kc-status reports the folder
        for key, one in series.items():
            call.write_or_remove(local.run, Run.SERIES / key, "" if one.over(moment) else str(one))
        found = _finding(local, {key: one for key, one in series.items() if one.is_flapping(moment)}, moment)
        call.write_or_remove(local.run, Run.WRONG / TOPIC, str(found))
