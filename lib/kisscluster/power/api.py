"""What other tools may import: each node's report on its UPS, and the way to switch the peer on."""

from kisscluster.base.cli import Call
from kisscluster.base.config import Config
from kisscluster.base.secret_output import keep_output
from kisscluster.base.state import RunState
from kisscluster.base.state_names import Run
from kisscluster.base.state_types import Whose
from kisscluster.power.rules import MAINS, PRIMARY, UNKNOWN, Report

__all__ = ["MAINS", "PRIMARY", "UNKNOWN", "Report", "power_on", "read_report"]


def read_report(run: RunState, whose: Whose = Whose.MINE) -> Report:
    """The report of a node without a UPS is empty."""
    return Report.parse(run.read(Run.UPS.at(whose)))


def power_on(call: Call, config: Config, timeout: float) -> str:
    """Run the peer's power_on command, if it has one. Return why that failed, or ""."""
    if not config.peer.power_on:
        return ""
    ended = call.runner.shell(config.peer.power_on, "power_on", timeout)
    return f"power_on {keep_output(call.run, Run.POWER_OUTPUT, ended)}" if ended.status else ""
