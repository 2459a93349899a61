"""Read NUT's configuration, and ask it for the state of the UPS."""

import re
from typing import NamedTuple

from kisscluster.base.config_text import as_text, contents
from kisscluster.base.run import Runner
from kisscluster.base.state import system_path
from kisscluster.power.rules import OFF_DELAY, PRIMARY, SECONDARY, UNKNOWN, state_of

UPSMON_CONF = "/etc/nut/upsmon.conf"
MAX_OFF_DELAY = 3600  # seconds; a higher value is a driver's mistake
WORD = r'(?:"(?:[^"\\\n]|\\.)*"|(?:[^\s\\]|\\.)+)'
SHUTDOWNCMD = re.compile(rf"^[ \t]*SHUTDOWNCMD[ \t]+({WORD})", re.M)  # upsmon ignores further words
# MONITOR system powervalue user password role. With a power value of 0 the UPS does not feed this node.
FEEDS = r'"?0*[1-9]\d*"?'
MONITOR = re.compile(rf'^[ \t]*MONITOR[ \t]+"?(\w[^\s"]*)"?[ \t]+{FEEDS}(?:[ \t]+{WORD}){{2}}[ \t]+"?(\w+)', re.M)


class Ups(NamedTuple):
    state: str
    role: str
    off_delay: float = OFF_DELAY
    error: str = ""


def configuration() -> str:
    try:
        return as_text(contents(system_path(UPSMON_CONF)))
    except FileNotFoundError:
        return ""


def read(runner: Runner) -> Ups | None:
    """Return None unless upsmon leaves the shutdown to kc-power. No error quotes the file: it holds a password."""
    text = re.sub(r"(?m)^[ \t]*#.*|\\\n", "", configuration())  # a backslash continues a line, but not a comment
    command = ["", *SHUTDOWNCMD.findall(text)][-1].strip('" ')  # the last one counts
    if "kc-power" not in command:
        return None
    found = MONITOR.findall(text)
    if len(found) != 1:
        expected = "expected one line `MONITOR UPS 1 USER PASSWORD ROLE`"
        return Ups(UNKNOWN, PRIMARY, error=f"{UPSMON_CONF}: {len(found)} UPSes feed this node: {expected}")
    name, role = found[0][0], PRIMARY if found[0][1].lower() in (PRIMARY, "master") else SECONDARY
    done = runner.query("upsc", name)
    if done.status:
        return Ups(UNKNOWN, role, error=f"upsc {name}: {done.message}")
    values = dict(re.findall(r"^([\w.]+): (.*)", done.stdout, re.M))
    status, delay = values.get("ups.status", ""), re.match(r"\d{1,9}", values.get("ups.delay.shutdown", ""))
    state = state_of(status)
    error = f"upsc {name}: ups.status is {status!r}: expected OL without OFF, or OB" * (state == UNKNOWN)
    if command.endswith("kc-power"):  # the timer still shuts this node down, but late
        error = error or f'{UPSMON_CONF}: --low is missing or not quoted: expected SHUTDOWNCMD "{command} --low"'
    return Ups(state, role, min(int(delay[0]), MAX_OFF_DELAY) if delay else OFF_DELAY, error)
