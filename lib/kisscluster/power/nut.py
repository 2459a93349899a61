"""Read NUT's configuration and log, and ask it for the state of the UPS."""

import re

from kisscluster.base.config import Node
from kisscluster.base.config_text import as_text, contents
from kisscluster.base.run import Runner
from kisscluster.base.state import system_path
from kisscluster.power.rules import BATTERY, MAINS, OFF_DELAY, PRIMARY, SECONDARY, UNKNOWN
from kisscluster.power.ups_status import Ups, Upsmon

UPSMON_CONF = "/etc/nut/upsmon.conf"
MONITOR_UNIT, SERVER_UNIT = "nut-monitor.service", "nut-server.service"
MAX_OFF_DELAY = 3600  # seconds; a higher value, such as 65535, means that the UPS has none to report
LOG_LINES = 200  # upsmon logs two to four lines for each failed poll, so these cover four minutes or more
# The lines of upsmon 2.8 that show where the power comes from. It also reports "on battery" during a calibration.
SUPPLIES = {
    " on battery": BATTERY,
    "last known to be not fully online": BATTERY,
    " on line power": MAINS,
    "last known to be calibrating": MAINS,
}
WORD = r'(?:"(?:[^"\\\n]|\\.)*"|(?:[^\s\\]|\\.)+)'
SHUTDOWNCMD = re.compile(rf"^[ \t]*SHUTDOWNCMD[ \t]+({WORD})", re.M)  # upsmon ignores further words
# MONITOR system powervalue user password role. With a power value of 0 the UPS does not feed this node.
FEEDS = r'"?0*[1-9]\d*"?'
MONITOR = re.compile(rf'^[ \t]*MONITOR[ \t]+"?(\w[^\s"]*)"?[ \t]+{FEEDS}(?:[ \t]+{WORD}){{2}}[ \t]+"?(\w+)', re.M)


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
        return Ups(PRIMARY, error=f"{UPSMON_CONF}: {len(found)} UPSes feed this node: {expected}")
    ups = _ask(runner, found[0][0], PRIMARY if found[0][1].lower() in (PRIMARY, "master") else SECONDARY)
    if command.endswith("kc-power"):  # the timer still shuts this node down, but late
        expected = f'expected SHUTDOWNCMD "{command} --low"'
        return ups._replace(mistake=f"{UPSMON_CONF}: --low is missing or not quoted: {expected}")
    return ups


def _ask(runner: Runner, name: str, role: str) -> Ups:
    done = runner.query("upsc", name)
    if done.status:
        return Ups(role, name=name, error=f"upsc {name}: {done.message}")
    values = dict(re.findall(r"^([\w.]+): (.*)", done.stdout, re.M))
    status, delay = values.get("ups.status", ""), _number(values, "ups.delay.shutdown", OFF_DELAY)
    ups = Ups(
        role,
        words=frozenset(status.upper().split()) - {"WAIT"},  # upsd's word for a driver that has not answered yet
        runtime=_number(values, "battery.runtime"),
        runtime_low=_number(values, "battery.runtime.low"),
        charge=_number(values, "battery.charge"),
        charge_low=_number(values, "battery.charge.low"),
        off_delay=delay if delay <= MAX_OFF_DELAY else OFF_DELAY,
        alarm=values.get("ups.alarm", ""),
        name=name,
    )
    if ups.state == UNKNOWN:
        return ups._replace(error=f"upsc {name}: ups.status is {status!r}: expected OL or OB")
    return ups


def _number(values: dict[str, str], key: str, default: float = 0.0) -> float:
    found = re.match(r"\s*(\d+(\.\d+)?)", values.get(key, ""))
    return float(found[1]) if found else default


def upsmon_log(runner: Runner, unread: float) -> Upsmon:
    """A journal that cannot be read counts as empty.

    `unread`: seconds since kc-power last read the UPS. What upsmon logged about the supply before that is outdated.
    """
    runner.query("journalctl", "--sync")  # upsmon has logged its reason only a moment ago
    read = ("journalctl", "--boot", f"--unit={MONITOR_UNIT}", f"--lines={LOG_LINES}", "--output=cat")
    text = re.split(r"^Started ", runner.query(*read).stdout, flags=re.M)[-1]
    changes = re.findall("|".join(SUPPLIES), runner.query(*read, f"--since=-{unread:.0f}s").stdout)
    return Upsmon(
        requested="User requested FSD" in text,
        forced="forced shutdown in progress" in text,
        gave_up="assuming dead" in text or "is reported as (administratively) OFF" in text,
        supply=SUPPLIES[changes[-1]] if changes else "",
    )


def is_logged_in(runner: Runner, ups: Ups, me: Node) -> bool:
    """True if NUT's server lists an address of this node among its clients."""
    clients = {address.removeprefix("::ffff:") for address in runner.query("upsc", "-c", ups.name).stdout.split()}
    loopback = {address for address in clients if address.startswith("127.") or address == "::1"}
    server = ups.name.partition("@")[2].lower()
    if loopback and re.match(rf"(localhost|127|\[::1\]|{re.escape(me.name.lower())})($|[.:])", server):
        return True
    if clients & {me.storage, me.production}:
        return True
    others = clients - loopback
    return bool(others and others & set(re.findall(r" inet6? ([^/ ]+)", runner.query("ip", "-o", "address").stdout)))
