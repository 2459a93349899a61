"""Build the shell command that reads a node's journal, and parse its output."""

import json
import os
import re
import shlex
from datetime import UTC, datetime
from glob import glob
from typing import Any

from kisscluster.base.state import system_path
from kisscluster.monitoring.log.events import ENDED, FAILED, SHUTDOWN, STARTED, STOPPED, Boot, Entry

MAX_BYTES = 8_000_000  # of the newest lines; a guest can flood the journal
CUT = "kc-log: time was up"
# of the units, of DRBD's handler, and of typed commands (base/cli.py, `note_typed` and `warn`)
IDENTIFIERS = (
    "kc-adjust kc-backup kc-compare kc-demote kc-failover kc-fence kc-fence-peer kc-heartbeat kc-leave kc-migrate "
    "kc-night kc-notify kc-outdate kc-power kc-promote kc-prove kc-quorum kc-rehearse kc-snapshot kc-typed kc-vm "
    "kc-drill kc-housekeeping kc-configure kc-monitor kc-resolve kc-restore kc-rollback"
).split()
FIELDS = "MESSAGE MESSAGE_ID PRIORITY SYSLOG_IDENTIFIER UNIT UNIT_RESULT _PID _SYSTEMD_UNIT _TRANSPORT _UID".split()
BOOT = re.compile(r"([0-9a-f]{32}) +\w+ ([-\d]+ [:\d]+) UTC\W+\w+ ([-\d]+ [:\d]+) UTC")


def shell_command(since: float, until: float, timeout: float) -> str:
    """A command that prints the boots, then the entries as JSON, newest first. On a timeout it prints CUT."""
    systemd = ["_PID=1", *(f"MESSAGE_ID={number}" for number in (STARTED, STOPPED, ENDED, FAILED))]
    matches = [*(f"SYSLOG_IDENTIFIER={name}" for name in IDENTIFIERS), "+", "_TRANSPORT=kernel", "+", *systemd]
    times = [f"--since=@{since:.0f}", f"--until=@{until:.0f}"]
    entries = ["journalctl", "-q", "--reverse", "-o", "json", f"--output-fields={','.join(FIELDS)}", *times, *matches]
    # most lines of the kernel and of systemd are about something else
    ours = f"grep -a -e kc- -e drbd -e {SHUTDOWN}"
    limited = f"{{ timeout {timeout:g} {shlex.join(entries)}; test $? -ne 124 || echo {CUT}; }}"
    return f"journalctl -q --utc --list-boots; {limited} | {ours} | head -c {MAX_BYTES}"


def is_restricted() -> bool:
    """True if this user may read only their own entries. journalctl then hides the others without a warning."""
    files = [file for top in ("var", "run") for file in glob(system_path(f"/{top}/log/journal/*/system.journal"))]
    return bool(files) and not any(os.access(file, os.R_OK) for file in files)


def seconds(text: str) -> float:
    return datetime.strptime(text, "%Y-%m-%d %H:%M:%S").replace(tzinfo=UTC).timestamp()


def boots(text: str) -> list[Boot]:
    """The last boot is the current one, since its node has answered."""
    head = text.partition("\n{")[0]
    found = [match.groups() for match in map(BOOT.search, head.splitlines()) if match]
    return [
        Boot(name, seconds(first), seconds(last), index == len(found))
        for index, (name, first, last) in enumerate(found, 1)
    ]


def entries(text: str) -> list[Entry]:
    """Oldest first. Invalid lines are skipped: the last one may be truncated."""
    return [entry for line in reversed(text.split("\n")) if line.startswith("{") and (entry := _entry(line))]


def is_cut(text: str) -> bool:
    return len(text.encode()) >= MAX_BYTES or CUT in text[-len(CUT) - 2 :]


def _entry(line: str) -> Entry | None:
    try:
        fields = {name: _text(value) for name, value in json.loads(line).items()}
        int(fields["__REALTIME_TIMESTAMP"])
    except (ValueError, KeyError):
        return None
    return fields


def _text(value: Any) -> str:
    """journalctl encodes binary data as numbers, a repeated field as a list, and an oversized field as null."""
    if isinstance(value, list):
        if all(isinstance(one, int) and 0 <= one < 256 for one in value):
            return bytes(value).decode("utf-8", "replace")
        return _text(value[0])
    return value if isinstance(value, str) else ""
