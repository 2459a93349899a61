"""The jobs of kc-housekeeping: keep this node ready, and publish its problems."""

import os
from contextlib import suppress
from math import inf

from kisscluster.base.cli import Call
from kisscluster.base.config import bridges_of
from kisscluster.base.config import digest as config_digest
from kisscluster.base.config_cache import parser_digest
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import State, as_value
from kisscluster.base.state_names import Lock, Run, Var
from kisscluster.base.systemd import enqueue, unit
from kisscluster.cluster.act.closed_ports import close_ports
from kisscluster.cluster.act.drbd import WRAPPER
from kisscluster.cluster.act.wakeups import QUORUM_OVERDUE, since_run
from kisscluster.cluster.arguments import load_node
from kisscluster.cluster.decide.plan import Verb, busy
from kisscluster.cluster.for_tools import hooks
from kisscluster.cluster.migration import weighing
from kisscluster.cluster.observe import kernel, last_good_config, state_files, uplinks
from kisscluster.cluster.observe.node_faults import OF_OTHERS, node_findings
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import kvm_cpu

PLAIN_DRBDADM = "/sbin/drbdadm"
SYNC_RECORD_INTERVAL = 60.0  # seconds between two records that the copies are in sync
START_OVERDUE = 90.0  # seconds; longer than kc-vm-failed@ may take
# the peer's network cards, the CPU features of its KVM, and that it exists
SAVED = {
    Var.PEER_CARD / "storage": Run.PEER_CARD / "storage",
    Var.PEER_CARD / "production": Run.PEER_CARD / "production",
    Var.PEER_KVM: Run.KVM.peer,
    Var.MET: Run.VERSION.peer,
}
KEPT = {Run.KEPT_PROCESSOR: Run.PROCESSOR, Run.KEPT_QEMU: Run.QEMU, Run.KEPT_KVM: Run.KVM, Run.KEPT_MEMORY: Run.MEMORY}


def set_usermode_helper(call: Call) -> None:
    """Make the kernel call our drbdadm wrapper, if the module was loaded without that option.

    The kernel opens no files for its helper, and plain drbdadm would then block on a hung journal. Any helper other
    than drbdadm is the administrator's choice. Write no newline: it would become part of the name.
    """
    file = kernel.usermode_helper()
    with suppress(OSError):
        if not call.dry and State("").read(file) == PLAIN_DRBDADM and os.access(WRAPPER, os.X_OK):
            call.runner.put(file, WRAPPER)


def keep_ports_closed(call: Call, local: LocalNode) -> None:
    """A reload of the administrator's firewall may remove our table."""
    if error := close_ports(call.runner, local.config):
        raise Failure(Exit.UNAVAILABLE, f"cannot close the ports of DRBD and of migrations to the LAN: {error}")


def lan_interface(local: LocalNode) -> str:
    from kisscluster.cluster.heartbeat import ethernet  # a healthy node rarely needs it

    return ethernet.interfaces().get(local.config.me.production, "")


def publish_problems(call: Call, local: LocalNode) -> None:
    """A problem that keeps every guest from starting makes this node unfit, once it has lasted for `deadtime`."""
    vms = last_good_config.without_drill_guest(local, last_good_config.known_vms(local)[0])
    networks = uplinks.read(local, bridges_of(vms), lambda: lan_interface(local))
    found = node_findings(local) | networks.findings
    for name in set(local.run.names(Run.WRONG)) - {*found, *OF_OTHERS}:
        call.remove(local.run, Run.WRONG / name)
    for name, what in found.items():
        if call.write(local.run, Run.WRONG / name, str(what)):
            call.log(what.text)
    call.write_folder(local.run, Run.WIRED, dict.fromkeys(networks.wired, "yes"))
    offline = {vm.name: bridge for vm in vms for bridge in vm.bridge if bridge in networks.dead}
    call.write_folder(local.run, Run.OFFLINE, offline)


def record_in_sync(local: LocalNode) -> None:
    """Record when the copies were last in sync, so that the age of an outdated copy can be shown."""
    for name, state in kernel.read().items():
        if state.even and (local.state.age(Var.SAME / name) or SYNC_RECORD_INTERVAL) >= SYNC_RECORD_INTERVAL:
            with suppress(OSError):
                local.state.touch(Var.SAME / name)


def save_peer_facts(call: Call, local: LocalNode) -> None:
    """Save facts about the peer for a boot without it. kc-heartbeat may not write to persistent storage."""
    for name, source in SAVED.items():
        if value := local.run.read(source):
            with suppress(OSError):  # a full disk has its own alarm
                call.write(local.state, name, as_value(value))


def watch_starts(call: Call, local: LocalNode) -> None:
    """Note the starts that have no effect, and clear systemd's start limit for those that are overdue.

    If kc-vm-failed@ has itself failed, systemd refuses the guest while nothing marks it as failed.
    """
    steps = [entry.partition(":") for entry in (local.run.read(Run.PLAN) or "").split(",")]
    starting = {name for verb, _, name in steps if verb == Verb.START}
    overdue = {name for name in starting if (local.run.age(Run.UNSTARTED / name) or 0.0) > START_OVERDUE}
    if overdue:
        enqueue(call.runner, "reset-failed", [unit("vm", name) for name in sorted(overdue)])
    call.write_folder(local.run, Run.UNSTARTED, dict.fromkeys(starting - overdue, "yes"))


def stand_in_for_quorum(call: Call, local: LocalNode) -> None:
    """A peer whose disk hangs resets itself only if our decision lets it. That must not depend on kc-quorum.service."""
    if QUORUM_OVERDUE < since_run(call, "kc-quorum") < inf:
        from kisscluster.cluster.act import votes  # a healthy node never needs it

        local = load_node(call)
        votes.write_decision(call, local, state_files.node_facts(local))  # first: a hanging kc-quorum holds the lock
        with call.locked(Lock.QUORUM, 0):
            votes.publish_decision(call, local)


def is_busy(local: LocalNode) -> bool:
    return busy(local.run.read(Run.PLAN) or "") or local.run.has(Run.LEAVING)


def maintain_node(call: Call, local: LocalNode) -> None:
    """The work that can wait until no guest starts or moves. A failover may begin meanwhile."""
    if is_busy(local):
        return
    digest = config_digest(local.config)
    if not local.run.has(Run.WRONG / "state"):  # do not recreate a folder that is missing or not mounted
        record_in_sync(local)
        save_peer_facts(call, local)
    if not local.run.has(Run.PROCESSOR) and (kind := kernel.processor()):  # constant until the next boot
        call.write(local.run, Run.PROCESSOR, as_value(str(kind)))
    if not local.run.has(Run.KVM) and (shown := kvm_cpu.supported_features()):
        call.write(local.run, Run.KVM, str(shown))
    for copy, fact in KEPT.items():  # remember them while the peer reboots
        if theirs := local.run.read(fact.peer):
            call.write(local.run, copy, theirs)
    hooks.clear_killed_comparison(call, local)
    weighing.record_node(call, local)
    weighing.queue_samples(call, local)
    hooks.publish_file_digests(call, local, digest)
    version = f"{digest} {parser_digest()}"
    if local.run.read(Run.CONFIG_SAVED) != version and not local.run.has(Run.WRONG / "state"):
        with suppress(OSError):  # the next tick reports it
            if last_good_config.save_config(local, lambda: is_busy(local)):
                call.write(local.run, Run.CONFIG_SAVED, version)
    if not is_busy(local):
        hooks.start_rehearsal_if_due(call, local)
