"""A resource stays down until all its disks exist (docs/dev/data-safety.md, "A late disk")."""

from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.state_names import Run
from kisscluster.base.systemd import enqueue
from kisscluster.cluster.act import drbd, stale_raid
from kisscluster.cluster.decide.facts import OVERDUE, STALE
from kisscluster.cluster.observe import kernel, software_raid

PATIENCE = 120.0  # seconds for which a guest waits for the disk at home; mdadm alone waits 30 for a lost member


def _value(before: str | None) -> str:
    """When the disk was first missed, or OVERDUE."""
    if before is None:
        return f"{clock.boottime():.0f}"
    return before if before.isdecimal() and clock.boottime() - int(before) < PATIENCE else OVERDUE


def _start_raid_timers(call: Call) -> None:
    """mdadm's timer starts an array without its lost member. udev leaves it out for one that the initramfs has seen."""
    enqueue(call.runner, "start", [f"mdadm-last-resort@{name}.timer" for name in software_raid.unstarted()])


def awaits_disk(call: Call, name: str) -> bool:
    """For a resource that is down. One that still has its devices has failed in use, and connects without a disk."""
    disks = [] if kernel.is_created(name) else drbd.backing_disks(call.runner, name)
    missing = [disk for disk in disks if not kernel.exists(disk)]
    stale = "" if missing else stale_raid.refusal(call, name)
    before = call.run.read(Run.MISSING_DISK / name)
    is_news = before is None or bool(stale) != (before == STALE)
    report = call.error if is_news else call.refuse  # the journal gets it once, not at every tick
    if stale:
        report(f"{name}: {stale}")
    elif missing:
        report(f"{name}: its disk {missing[0]} is missing: it is attached once it appears")
        _start_raid_timers(call)
    elif before is not None:
        call.log(f"{name}: its disk has appeared")
    with suppress(OSError):  # a full /run must not hide which disk is missing
        call.write_or_remove(call.run, Run.MISSING_DISK / name, STALE if stale else _value(before) if missing else "")
    return bool(missing or stale)
