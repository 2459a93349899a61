"""Report a guest whose QEMU has died, although systemd has started it again within seconds."""

import re
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.notify.flap_counter import Series

SHOWN = 25 * 3600  # seconds after the last crash; so a nightly one stays a single alarm


def restarts(text: str) -> dict[str, int]:
    """By guest, from `systemctl show`. It prints the properties in any order."""
    out = {}
    for unit in text.split("\n\n"):
        name, number = (re.search(rf"(?m)^{word}$", unit) for word in (r"Id=kc-vm@(.+)\.service", r"NRestarts=(\d+)"))
        if name and number:
            out[name[1]] = int(number[1])
    return out


def record(call: Call, local: LocalNode) -> None:
    """Only a guest that runs here counts: a cancelled migration also ends its target's QEMU with an error.

    systemd resets its counter at each start that is no restart, so that ends the record.
    """
    shown = call.runner.query("systemctl", "show", "--property=Id,NRestarts", "kc-vm@*.service")
    if shown.status:
        return
    records = {}
    for name, number in restarts(shown.stdout).items():
        if number and local.run.has(Run.RUNNING / name):
            line = local.run.read(Run.CRASHED / name)
            records[name] = str((Series.parse(line) or Series()).counted(number, int(clock.wall()))._replace(text=name))
    with suppress(OSError):  # kc-status reports an unwritable folder
        call.write_folder(local.run, Run.CRASHED, records)


def find_crashed(local: LocalNode, node: NodeFacts) -> list[Problem]:
    now, out = int(clock.wall()), []
    for folder, where, there in [(Run.CRASHED, ME, ""), *([(Run.CRASHED.peer, PEER, PEER)] if node.alive else [])]:
        for name in local.run.names(folder):
            series = Series.parse(local.run.read(folder / name))
            if series and abs(now - series.last) < SHOWN:
                key = "crashed:often" if series.is_flapping(now) else "crashed:once"
                times = f"{series.seen} times, last " if series.seen > 1 else ""
                out.append(problem(key, name, there, node=where, times=times, time=clock.format_time(series.last)))
    return out
