"""kc-housekeeping: the internal program that keeps this node ready. It runs beside kc-failover."""

import argparse

from kisscluster.base.cli import Call, Command, error_text
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Lock
from kisscluster.cluster.act.reconnected import finish_reconnects
from kisscluster.cluster.act.stale_raid import record_members
from kisscluster.cluster.act.wakeups import consume_wakeup, note_run
from kisscluster.cluster.arguments import load_node, unit_option
from kisscluster.cluster.for_tools import drill_hooks, hooks
from kisscluster.cluster.housekeeping import periodic, running_guests
from kisscluster.cluster.migration import weighing


def arguments(parser: argparse.ArgumentParser) -> None:
    unit_option(parser, "--weigh")


def run_jobs(call: Call) -> int:
    """A job that fails, for example on a full disk, must not keep the others from running."""
    periodic.set_usermode_helper(call)
    local, status = load_node(call), Exit.OK
    jobs = [periodic.publish_problems, drill_hooks.start_unit]
    if not call.dry:
        jobs += [record_members]
        jobs += [finish_reconnects, hooks.thaw_abandoned_guests, running_guests.check_guests, periodic.watch_starts]
        jobs += [periodic.maintain_node, periodic.stand_in_for_quorum, periodic.keep_ports_closed]
        jobs += [running_guests.keep_writeback_short]
    for job in jobs:
        try:
            job(call, local)
        except (OSError, Failure) as error:
            call.error(error_text(error))
            status = Exit.AGAIN
    return status


def work(call: Call) -> int:
    if call.options.weigh:
        return weighing.take_samples(call, load_node(call))
    with call.locked(Lock.HOUSEKEEPING):
        consume_wakeup(call, "housekeeping")
        status = run_jobs(call)
        note_run(call, "kc-housekeeping")
    return status


main = Command("kc-housekeeping", "Internal: keep this node ready.", work, arguments, timeout=10)
