"""Reword events for administrators. --json keeps the original words."""

import re

from kisscluster.monitoring.log.events import Event

# The beginnings of the lines that summary.py merges
START, STOP = "start requested", "shutting down"
FROZEN, ALONE = "its writes are frozen", "its disk continues without the other copy"
SENDING, RECEIVING, MIGRATED = "migrating to", "migrating from", "migrated live to"

# Every pattern that matches is replaced, in this order
REWORDINGS = [
    (r"^is started: (it belongs here: )?", f"{START}: "),
    (r"^is shut down:", f"{STOP}:"),
    (r"^is to move to", SENDING),
    (r"^is to move here: live migration from", RECEIVING),
    (r"^has moved to (\S+?),? while running$", rf"{MIGRATED} \1"),
    (r"^handed over$", "migrated live"),
    (r"^stays here:", "not migrated:"),
    (r"^does not move here:", "incoming migration aborted:"),
    (r"it was not handed over in time$", "the switchover timed out"),
    (r"^its writes are frozen until DRBD has an answer: (?!Connected).*",
     f"{FROZEN}: the other copy is unreachable"),
    (r"^continues without the other copy(.*?)( \(answer \d\))?$", rf"{ALONE}\1"),
    (r"^its writes reach only the copy on \S+$", ALONE),
    (r"^(\S+) is ahead, and this copy may not be$", r"\1 may have the newer copy"),
    (r"^no write followed the marker ahead: removing it$", "nothing was written here without the other copy"),
    (r"^not frozen \(at_rest=no\)", "backup or snapshot: its file systems are not frozen"),
    (r" \(at_rest=no\)", ""),
]


def reworded(event: Event) -> Event:
    text = event.text
    for pattern, replacement in REWORDINGS:
        text = re.sub(pattern, replacement, text)
    return event._replace(text=text)
