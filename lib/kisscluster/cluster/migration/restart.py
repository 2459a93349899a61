"""Shut down a guest that is to boot on the peer, for as long as the reason holds.

A stop job of systemd cannot be taken back, so it is queued only when the guest's power is cut.
"""

from kisscluster.base import clock
from kisscluster.base.exits import Exit
from kisscluster.base.state_names import Run
from kisscluster.base.systemd import enqueue, unit
from kisscluster.cluster.act.stopping import BUTTON_INTERVAL, ask_agent, power_off, send_command, warn_of_timeout
from kisscluster.cluster.decide.migration.deadline import how_to_leave
from kisscluster.cluster.decide.migration.protocol import STAYS
from kisscluster.cluster.decide.plan import Verb, how_to_move
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.migration.context import Migration
from kisscluster.cluster.migration.scheduling import attempts, seconds_pressed
from kisscluster.cluster.observe.migration_queue import time_budget
from kisscluster.hypervisor import qemu


def reason_holds(migration: Migration) -> bool:
    migration.refresh()
    how = how_to_move(decide(migration.node), migration.node, migration.facts)
    if how == Verb.LEAVE:
        tried = attempts(migration.local, migration.vm, migration.facts)
        how = how_to_leave(migration.node, migration.facts, tried, time_budget(migration.local, migration.node), False)
    return how == Verb.STOP and not migration.interrupted


def restart_on_peer(migration: Migration) -> int:
    """After an interruption, the guest gets the rest of its stop_timeout."""
    call, name, timeout = migration.call, migration.name, migration.vm.stop_timeout
    process = qemu.Process(call.run, name)
    begun = clock.monotonic() - seconds_pressed(migration.local, migration.vm)
    is_first = True
    while reason_holds(migration):
        if process.gone(0):
            return Exit.OK
        if reason := migration.held():
            migration.missed(reason)
            break
        pressed = clock.monotonic() - begun
        migration.note(Run.PRESSED, f"{max(pressed, 0.1):.1f}")
        if pressed >= timeout:
            warn_of_timeout(call, name, timeout)
            enqueue(call.runner, "stop", [unit("vm", name)])  # or systemd would restart a QEMU that needs a kill
            power_off(call, name)
            return Exit.OK
        if is_first and decide(migration.node).kind != Share.HOME:  # `failback = restart` is no fallback
            call.warn(f"{name}: it restarts on the peer instead of migrating live")
        if not (is_first and ask_agent(call, name)):
            send_command(call, name, "system_powerdown")
        is_first = False
        if process.gone(min(BUTTON_INTERVAL, timeout - pressed)):
            return Exit.OK
    call.error(f"{STAYS} {name}: a restart on the peer would not help now")
    return Exit.NO
