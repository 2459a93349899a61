"""kc-check: one line and an exit status for Nagios, Icinga and their like."""

import sys

from kisscluster.base.alarm_catalogue import Level
from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.exits import Failure
from kisscluster.base.state import as_value
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.for_tools.problems import UNSEEN
from kisscluster.monitoring.notify.alarms import alarms_of, causes
from kisscluster.monitoring.status.cluster_status import Overview, look

# the monitoring plugins' codes, not ours
OK, WARNING, CRITICAL, UNKNOWN = range(4)
STATUS_NAMES = ("OK", "WARNING", "CRITICAL", "UNKNOWN")
MAX_CAUSES = 5  # causes in the line


def print_state(call: Call, status: int, text: str, numbers: dict[str, tuple[int, int | None]]) -> int:
    """`numbers` maps each name to its value and its maximum."""
    text = text.replace("|", "/")  # a | starts the performance data
    if call.options.json:
        values = {name: value for name, (value, _) in numbers.items()}
        call.result = {"status": STATUS_NAMES[status], "text": text, **values}
    elif not call.options.quiet:
        shown = [
            f"{name}={value};;;0;{'' if maximum is None else maximum}" for name, (value, maximum) in numbers.items()
        ]
        line = f"{STATUS_NAMES[status]} - {text}"
        if shown:
            line += f" | {' '.join(shown)}"
        print(line)
    return status


def numbers(seen: Overview, found: list[Level]) -> dict[str, tuple[int, int | None]]:
    return {
        "running": (sum(row.state.is_up for row in seen.vms), len(seen.vms)),
        "critical": (found.count(Level.CRITICAL), None),
        "warning": (found.count(Level.WARNING), None),
    }


def work(call: Call) -> int:
    try:
        local = load_node(call, shows_errors=True)
        seen = look(local)
        me, peer = local.config.me.name, local.config.peer.name
        found = alarms_of(seen.problems, seen.node, me, peer)
        grouped = causes(found.values())
    except Exception as error:  # the monitoring system reads only stdout
        known = isinstance(error, Failure | OSError)
        text = error_text(error).replace("\n", "; ") if known else f"bug: {type(error).__name__}: {error}"
        if call.options.quiet or call.options.json:  # otherwise Icinga would show it before the line
            call.error(text)
        return print_state(call, UNKNOWN, as_value(text), {})
    levels = [one.level for one in found.values()]
    unseen = any(one.topic == UNSEEN for one in found.values())
    if not grouped:
        text = f"{me} is healthy; {seen.decision.reason}" if seen.node.missing else f"{me} and {peer} are healthy"
        return print_state(call, OK, text, numbers(seen, levels))
    text = "; ".join(as_value(str(cause)) for cause in grouped[:MAX_CAUSES])
    if len(grouped) > MAX_CAUSES:
        text += f"; and {len(grouped) - MAX_CAUSES} more"
    if Level.CRITICAL in levels:
        status = CRITICAL
    elif unseen:
        status = UNKNOWN
    else:
        status = WARNING
    return print_state(call, status, text, numbers(seen, levels))


def main() -> int:
    purpose = "Report the health of the pair to Nagios or Icinga, in one line."
    try:
        status = Command("kc-check", purpose, work, answers=(WARNING, CRITICAL, UNKNOWN))()
    except SystemExit as end:
        if end.code and "--json" not in sys.argv:
            print("UNKNOWN - wrong usage")
        sys.stdout.flush()
        return UNKNOWN  # also for --help: left in a check, a 0 would look like OK
    return status if status in range(4) else UNKNOWN
