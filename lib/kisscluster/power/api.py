"""What other tools may import: each node's report on its UPS, and the way to switch the peer on."""

from kisscluster.base.cli import Call
from kisscluster.base.config import Config
from kisscluster.base.secret_output import keep_output
from kisscluster.base.state import State
from kisscluster.power.rules import MAINS, PRIMARY, UNKNOWN, Report

__all__ = ["MAINS", "PRIMARY", "REPORT", "UNKNOWN", "Report", "power_on", "read_report"]

REPORT = "local/ups"


def read_report(run: State, whose: str = "") -> Report:
    """`whose` is empty or `peer/`. The report of a node without a UPS is empty."""
    return Report.parse(run.read(whose + REPORT))


def power_on(call: Call, config: Config, timeout: float) -> str:
    """Run the peer's power_on command, if it has one. Return why that failed, or ""."""
    if not config.peer.power_on:
        return ""
    ended = call.runner.shell(config.peer.power_on, "power_on", timeout)
    return f"power_on {keep_output(call.run, 'power.talk', ended)}" if ended.status else ""
