"""drbdadm on a simulated disk."""

from __future__ import annotations

from kisscluster.base.run import Completed
from tests.lab.standin.terms import Refused, attached
from tests.scenario.sim.clock import Life
from tests.scenario.sim.disks import OPTIONS, Side


def drbdadm(side: Side, life: Life, *words: str) -> Completed:
    """`words`: all but the resource. Called by a process."""
    try:
        return Completed(0, _carry_out(side, life, words) or "", "")
    except Refused as refused:
        return Completed(refused.code, "", str(refused))


def _carry_out(side: Side, life: Life, words: tuple[str, ...]) -> str | None:
    match words:
        case ("primary", *options):
            return side.promote("--force" in options)
        case ("secondary",):
            return side.settle(side.need().demote())
        case ("adjust",):
            return side.adjust(life)
        case ("outdate",):
            return side.outdate()
        case ("disconnect", *options):
            return _disconnect(side, "--force" in options)
        case ("connect", *options):
            return side.settle(side.need().connect("--discard-my-data" in options, OPTIONS))
        case ("net-options", option):
            return side.allow_two_primaries(option.endswith("=yes"))
        case ("attach",):
            return side.adjust(life, connects=False)
        case ("get-gi" | "apply-al" | "set-gi", *_) if side.broken or side.missing:
            raise Refused(20, "pread(5,...) in v08_md_disk_to_cpu failed: Input/output error")
        case ("get-gi",):
            return side.meta.identifiers()
        case ("apply-al",):
            return side.meta.apply_activity_log()
        case ("set-gi", fields):
            return side.meta.set_flags(fields)
        case ("invalidate",):
            side.meta.connected = False
            return side.meta.dirty.add(0)  # every resync takes the same time here
        case ("dstate",):
            return f"{side.state.disk}/{side.state.peer_disk}" if side.state else str(attached(side.meta, OPTIONS))
    raise AssertionError(f"drbdadm {words}")


def _disconnect(side: Side, force: bool) -> None:
    stale = side.need().leaves_a_primary
    if not force and side.need().can_part_gracefully() and side.ask("part"):
        side.settle(side.need().part_gracefully(leaving=True, stale=stale))
    else:
        side.settle(side.need().disconnect())
