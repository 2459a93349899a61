"""The calls that the core's commands make for backups, snapshots, rehearsals, comparisons and kc-status.

A failover imports this module. So each function imports what it needs only when it has work.
"""

from contextlib import suppress

from kisscluster.base.cli import Call
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.base.systemd import SANDBOX_SCOPE, enqueue
from kisscluster.cluster.observe import state_files
from kisscluster.cluster.observe.state_files import LocalNode

REHEARSAL_UNIT = "kc-rehearse.service"
BACKGROUND_UNITS = {Lock.REHEARSING: REHEARSAL_UNIT, Lock.PROVING: SANDBOX_SCOPE}
FLUSH_TIMEOUT = 30.0  # seconds; half of what systemd allows for a guest's clean-up
THAW_TIMEOUT = 60.0  # seconds; a backup may be freezing the guest right now
# Seconds. The guest pauses until its busy disk has flushed. If we gave up meanwhile, nobody would resume it.
DETACH_TIMEOUT = 60.0


def background_units(call: Call) -> list[str]:
    """The running jobs that kc-failover stops to free CPU and memory for guests. They are restarted later."""
    return [unit for lock, unit in BACKGROUND_UNITS.items() if call.run.locked(lock)]


def has_snapshot(call: Call, name: str) -> bool:
    """The service of this guest's snapshot has its control socket."""
    return call.run.has(Run.SNAPSHOT_SOCKET.of(name))


def attach_snapshot(call: Call, name: str, disks: int) -> str:
    """Before a guest boots: return its snapshot's data socket, or "" if that is void. It boots in both cases."""
    from kisscluster.cluster.for_tools import snapshot_control

    try:
        snapshot_control.ask(snapshot_control.control_socket(call, name), f"{snapshot_control.ATTACH} {disks}")
    except Failure as failure:
        call.warn(f"{name}: it starts without its snapshot: {failure}")
        return ""
    return snapshot_control.data_socket(call, name)


def flush_by_snapshot(call: Call, name: str) -> None:
    """The service flushes both copies of an ended guest. It would take anybody else's write for a change."""
    from kisscluster.cluster.for_tools import snapshot_control

    snapshot_control.ask(snapshot_control.control_socket(call, name), snapshot_control.FLUSH, FLUSH_TIMEOUT)


def end_backup_and_snapshot(call: Call, name: str) -> str:
    """A migration does not wait: a backup fails, a snapshot becomes void. Return why the guest must stay, or ""."""
    from kisscluster.cluster.for_tools.thaw import PAUSED
    from kisscluster.hypervisor import agent, block_filters, qemu

    if call.run.has(Run.FREEZING / name):  # the peer would thaw it too, but later
        with suppress(Failure):
            agent.thaw(qemu.folder(call.run.root, name), THAW_TIMEOUT)
    try:
        if has_snapshot(call, name):
            from kisscluster.cluster.for_tools import snapshot_control

            with suppress(Failure):  # if it hangs, it sees later that the disk is primary on the peer
                snapshot_control.end(call, name, "the guest moved to the other node")
        block_filters.detach_snapshot(lambda: qemu.connect(call.run.root, name, DETACH_TIMEOUT))
        if call.run.read(Run.BACKUP / name) == PAUSED:  # the backup cannot resume it while we hold the guest's lock
            with qemu.connect(call.run.root, name, DETACH_TIMEOUT) as qmp:
                block_filters.resume(qmp)
    except Failure as failure:
        return str(failure)
    return ""


def is_overwrite_abandoned(local: LocalNode, name: str) -> bool:
    """A restore or rollback has ended before its first write."""
    from kisscluster.cluster.for_tools import snapshots
    from kisscluster.cluster.for_tools.overwrite_rules import abandoned

    node = state_files.node_facts(local)
    vm = state_files.vm_facts(local, name, "", node=node)
    return abandoned(node, vm, snapshots.read(local.run, local.state, name))


def thaw_abandoned_guests(call: Call, local: LocalNode) -> None:
    if local.run.names(Run.FREEZING) or local.run.names(Run.BACKUP):
        from kisscluster.cluster.for_tools.thaw import check_marks

        check_marks(call)


def is_unthawed(local: LocalNode, name: str) -> bool:
    """A backup or snapshot requested a freeze long ago, and the agent has not confirmed a thaw."""
    if not local.run.has(Run.FREEZING / name):
        return False
    from kisscluster.cluster.for_tools.thaw import is_overdue

    return is_overdue(local.run, name)


def clear_killed_comparison(call: Call, local: LocalNode) -> None:
    if local.run.has(Run.COMPARING) and not local.run.locked(Lock.COMPARE):
        call.remove(local.run, Run.COMPARING)


def publish_file_digests(call: Call, local: LocalNode, digest: str) -> None:
    """With these, kc-status names the files that differ between the nodes. `digest`: of the configuration."""
    from kisscluster.cluster.for_tools.file_digests import facts_to_publish

    for folder, facts in facts_to_publish(local, digest).items():
        call.write_folder(local.run, folder, facts)


def start_rehearsal_if_due(call: Call, local: LocalNode) -> None:
    from kisscluster.cluster.for_tools.rehearsal_inputs import expected_fingerprint

    if local.run.has(Run.DRILL) or local.state.has(Var.DRILL):  # its guest may be half removed
        return
    if local.run.read(Run.REHEARSED) == expected_fingerprint(local):
        return
    node = state_files.node_facts(local)
    if node.stale or not node.links.starting:  # after a boot the guests come first
        enqueue(call.runner, "start", [REHEARSAL_UNIT])


def warn_of_old_keys(call: Call, name: str) -> None:
    from kisscluster.base.problem import problem

    call.log(f"warning: {name}: {problem('keys:old', name).shown()['text']}")
