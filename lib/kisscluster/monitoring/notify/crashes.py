"""Report a guest that has crashed, although it runs again: systemd has restarted its QEMU, or it has rebooted."""

import re
from collections import Counter
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import guest_events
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


def counted(old: Series, restarted: int, rebooted: int, now: int) -> Series:
    """`restarted` is systemd's counter, whose last value is the record's text. `rebooted`: the new crashes in QEMU.

    systemd resets its counter at each start that is no restart, so that ends the record.
    """
    before = int(old.text) if old.text.isdecimal() else old.seen  # 0.10 has the guest's name there
    if restarted < before:
        old, before = Series(), 0
    return old.counted(old.seen + restarted - before + rebooted, now)._replace(text=str(restarted))


def record(call: Call, local: LocalNode) -> None:
    """Only a guest that runs here counts: a cancelled migration also ends its target's QEMU with an error."""
    shown = call.runner.query("systemctl", "show", "--property=Id,NRestarts", "kc-vm@*.service")
    if shown.status:
        return
    records = {}
    for name, number in restarts(shown.stdout).items():
        if local.run.has(Run.RUNNING / name):
            events = Counter[str]() if call.dry else guest_events.take_crashes(local.run, name)
            for words in events:
                call.log(f"{name}: {words}")
            old = Series.parse(local.run.read(Run.CRASHED / name)) or Series()
            if (new := counted(old, number, events.total(), int(clock.wall()))).seen:
                records[name] = str(new)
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
