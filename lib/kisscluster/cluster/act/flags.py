"""Record what an administrator or a tool wants. kc-failover carries it out."""

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Flags, Lock, Run, Var
from kisscluster.base.state_types import FlagName
from kisscluster.base.systemd import enqueue, unit
from kisscluster.cluster.decide.migration.protocol import SENDING
from kisscluster.cluster.decide.migration.stages import REQUESTED
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode, read_flag


def set_flag(
    call: Call, local: LocalNode, name: FlagName, yes: bool, text: str = "", after: Flag | None = None
) -> Flag:
    """Store a flag durably, with a counter higher than any known from either node.

    Raises Failure if `after` is given and is no longer the newest value.
    """
    with call.locked(Lock.QUORUM):  # otherwise kc-quorum could write back the previous value
        last = read_flag(local, name)
        if after not in (None, last) and not call.dry:
            raise Failure(Exit.AGAIN, f"nothing was changed: the peer changed the flag {name} meanwhile: try again")
        new = Flag(last.counter + 1, yes, text)
        call.write(call.state, Var.WORDS / name, str(new))
        call.write(call.run, Run.LOCAL / name, str(new))
    call.wake("failover")
    return new


def is_confirmed(local: LocalNode, name: FlagName, yes: bool) -> bool:
    """True if the peer reports the newest value of a flag. Raises Failure if that is not the one asked for.

    A silent peer cannot report a new counter, so its last value is enough.
    """
    node = state_files.node_facts(local)
    theirs, newest = Flag.parse(local.run.read(Run.LOCAL.peer / name)), read_flag(local, name)
    if newest.yes != yes:
        raise Failure(Exit.AGAIN, f"another command has just switched {name} {'off' if yes else 'on'}: try again")
    if node.missing:
        return True
    return theirs == newest if node.alive else theirs.yes == yes


def await_peer(call: Call, local: LocalNode, name: FlagName, yes: bool) -> None:
    """Wait until a living peer knows the flag. Its reports are then newer than the flag, and its next command sees it.

    A peer that cannot store the flag never confirms it, but obeys it: to stay alive, it must hear our heartbeats.
    """
    end = clock.monotonic() + 2 * local.config.deadtime
    while not call.dry and not is_confirmed(local, name, yes):
        if not state_files.node_facts(local).alive or clock.monotonic() > end:
            return
        clock.sleep(clock.POLL_INTERVAL)


def renew_generation(call: Call, local: LocalNode, vm: Vm) -> None:
    """Call this before the guest's disks go back in time. The ID is random: a counter would repeat on a new pair."""
    if vm.has_generation:
        import uuid  # few commands need it

        set_flag(call, local, Flags.GENERATION / vm.name, True, str(uuid.uuid4()))


def clear_failure(call: Call, local: LocalNode, name: str) -> None:
    """Forget that the guest failed or powered off here. systemd's start limit must not block the next start."""
    for mark in (Run.FAILED, Run.OFF):
        call.remove(local.run, mark / name)
    enqueue(call.runner, "reset-failed", [unit("vm", name)])


def request_migration(call: Call, local: LocalNode, name: str, planned: bool = False) -> None:
    """Request a live migration to the peer. kc-failover on both nodes carries it out. `planned`: not by hand."""
    is_repeated = call.remove(local.run, Run.MISSED / name) or local.run.has(Run.PLAIN / name)
    if not is_repeated:
        call.remove(local.run, Run.FAILURES / name)
    call.write_or_remove(local.run, Run.PLANNED / name, "0" if planned else "")
    call.write(local.run, Run.MIGRATION / name, REQUESTED)
    call.write(local.run, Run.OUTGOING / name, SENDING)
    call.wake("failover")


def retry_migrations(call: Call, local: LocalNode) -> None:
    """Forget the failed migrations, so that each gets a new attempt."""
    for name in local.run.names(Run.MISSED):
        call.remove(local.run, Run.MISSED / name)
