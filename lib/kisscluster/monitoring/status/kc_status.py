"""kc-status: show the pair, its guests and its problems."""

from collections.abc import Iterator

from kisscluster.backup.api import UNTESTED
from kisscluster.base import clock
from kisscluster.base.cli import Call, Command
from kisscluster.base.config import Config
from kisscluster.base.exits import Exit
from kisscluster.base.problem_list import show_problems
from kisscluster.base.state import printable
from kisscluster.base.terminal import paint, print_table
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.decide.migration.stages import describe_stage
from kisscluster.cluster.for_tools import snapshots
from kisscluster.cluster.observe import resync
from kisscluster.drill.api import ago
from kisscluster.monitoring.notify.alarms import names
from kisscluster.monitoring.notify.hooks import can_notify
from kisscluster.monitoring.status.cluster_status import Overview, look
from kisscluster.monitoring.status.guest_row import GuestRow, State
from kisscluster.monitoring.status.status_json import status_json


def peer_state(seen: Overview) -> str:
    if seen.peer_drilled:
        return "rebooting"
    if seen.node.alive:
        return "alive"
    return "dead" if seen.node.dead else "silent"


def print_screen(config: Config, seen: Overview) -> None:
    dot = paint("×", 31) if seen.problems else paint("●", 32)
    peer = "" if seen.node.missing else f", its peer {config.peer.name} is {peer_state(seen)}"
    print(dot, printable(f"{config.cluster}: this is {config.me.name}{peer}"))
    for label, text in (*pair_lines(config, seen), *job_lines(seen.vms)):
        print(f"  {label:10}{printable(text)}")
    table = [("VM", "HOME", "RUNS ON", "DRBD", "ROLE", "DISKS", "")]
    for row in seen.vms:
        table.append((row.name, row.home, row.runs_on, *row.drbd_columns, _remark(row, seen, config.peer.name)))
    print_table(table)
    show_problems(seen.listed)


def pair_lines(config: Config, seen: Overview) -> Iterator[tuple[str, str]]:
    reason = f"a drill has reset {config.peer.name}" if seen.peer_drilled else seen.decision.reason
    yield "decision", f"{seen.decision.kind}: {reason}"
    if not seen.node.missing:
        links = " ".join(f"{name}={value}" for name, value in seen.links.items())
        yield "links", f"{links or 'not known'}; {seen.votes} of 3 votes"
    if can_notify(config) is False:  # without a "!", at which the upgrade role of 0.10 would stop
        yield "notify", f"{config.me.name} cannot send alarms: see /usr/share/doc/kisscluster/monitoring.md"
    if seen.power:
        yield "power", " ".join(f"{name}={state}" for name, state in seen.power.items())
    if seen.resyncs.whole:
        yield "resync", resync.whole_text(seen.resyncs.whole, len(seen.resyncs.guests))
    if seen.drill.passed:
        yield "drill", f"last failover: {ago(clock.wall() - seen.drill.passed)}, {seen.drill.seconds:.1f} s"


def job_lines(rows: list[GuestRow]) -> Iterator[tuple[str, str]]:
    if line := longest_ago({row.name: row.backup for row in rows}):
        yield "backups", f"of {line}"
    if line := longest_ago({row.name: row.compared for row in rows}):
        yield "compared", f"the copies of {line}"
    if line := longest_ago({row.name: row.booted for row in rows}):
        yield "booted", f"the backups of {line}"
    for why in dict.fromkeys(row.unproven for row in rows if row.unproven):
        vms = tuple(row.name for row in rows if row.unproven == why)
        result = "has had a boot test yet" if why == UNTESTED else f"has passed a boot test; the last try: {why}"
        yield "unproven", f"{names(vms)}: no backup {result}"


def longest_ago(times: dict[str, int]) -> str:
    """For how many guests a job has succeeded, and the oldest success. Empty if there is none."""
    done = [name for name in times if times[name]]
    if not done:
        return ""
    oldest = min(done, key=lambda name: times[name])
    return f"{len(done)} of {len(times)} guests; oldest: {oldest}, {clock.format_time(times[oldest], '%Y-%m-%d')}"


def _remark(row: GuestRow, seen: Overview, peer: str) -> str:
    snapshot = f"snapshot on {peer}" if row.peer_snapshot else _snapshot(**snapshots.summary(row.snapshot))
    progress = resync.guest_text(seen.resyncs.guests.get(row.name))
    unseen = f"may run on {row.may_run_on}" if row.may_run_on else ""
    if row.stopped:
        stop = "stopped" if row.state is State.STOPPED else "being stopped"
        return ", ".join(filter(None, (f"{stop} by the administrator", unseen, progress, snapshot)))
    if row.untouched:
        return "being stopped for a restore or rollback"
    if row.overwritten:
        return "its disks are being overwritten" if not row.problems else "its disks are half written"
    if row.hung:
        return "waits for a disk that hangs"
    if not row.frozen and any(item.topic == "halted" for item in row.problems):
        return "halted"
    if row.frozen or row.state is State.FROZEN:
        return "writes frozen"
    if row.moving:
        return describe_stage(row.moving)
    away = f"away from home: {row.away}" if row.away else ""
    differs = progress or (f"not mirrored ({row.differs})" if row.differs else "")
    restart = f"kc-vm-stop {row.name} && kc-vm-start {row.name}"
    older = f"runs with an older definition until {restart}" if row.older else ""
    return ", ".join(filter(None, (unseen, differs, row.without_disk or away, older, snapshot)))


def _snapshot(since: str = "", until: str = "", mib: int = 0, void: str = "") -> str:
    return f"snapshot of {since}, {mib} MiB, until {until}" if since and not void else ""


def work(call: Call) -> int:
    local = load_node(call, shows_errors=True)
    seen = look(local)
    if call.options.json:
        call.result = status_json(local.config, seen)
    elif not call.options.quiet:
        print_screen(local.config, seen)
    return Exit.NO if seen.problems else Exit.OK


main = Command(
    "kc-status", "Show the pair, its guests and its problems; exit 0 if there are none.", work, answers=(Exit.NO,)
)
