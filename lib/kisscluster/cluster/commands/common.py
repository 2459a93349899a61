"""Helpers that most commands share: arguments, configuration, facts, flags and markers."""

import argparse
import errno
import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.cli import Call, read_by_journal
from kisscluster.base.config import Resource, UnreadableVm, Vm, load_vm
from kisscluster.base.config_cache import load_cache
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import expected_name
from kisscluster.base.systemd import enqueue, unit
from kisscluster.cluster.decide import promote
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migrate import SENDING
from kisscluster.cluster.decide.operator_flags import Flag
from kisscluster.cluster.decide.quorum import Decision
from kisscluster.cluster.decide.safety_rules import may_keep_ahead
from kisscluster.cluster.observe import kernel, state_files
from kisscluster.cluster.observe.last_good_config import good_vm, load_config
from kisscluster.cluster.observe.state_files import LocalNode, read_flag, vm_facts

POLL_INTERVAL = 0.1  # seconds
REHEARSING = "rehearsing"  # the lock of kc-rehearse
PROVING = "proving"  # the lock of a boot test
RESOURCE_ERRORS = [errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.ENOMEM, errno.EMFILE, errno.ENFILE, errno.EAGAIN]


def vm_argument(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("vm", metavar="VM", help="the name of the guest")


def unit_option(parser: argparse._ActionsContainer, name: str) -> None:
    """Add an option that only our units and the peer use. --help does not show it."""
    parser.add_argument(name, action="store_true", help=argparse.SUPPRESS)


def is_typed(call: Call) -> bool:
    """True unless systemd started this process. It sets SYSTEMD_EXEC_PID, and SERVICE_RESULT for stop commands."""
    return "SERVICE_RESULT" not in call.environment and call.environment.get("SYSTEMD_EXEC_PID") != str(os.getpid())


def for_unit(call: Call, option: str) -> bool:
    """True if this unit option is set. It would cut off a running guest, so only systemd may use it then."""
    if not getattr(call.options, option):
        return False
    if not call.dry and is_typed(call):
        from kisscluster.hypervisor import qemu

        name = checked_vm_name(call.options.vm)
        if not qemu.Process(call.run, name).gone(0):
            text = f"{name} runs, and only its unit may call {call.program} --{option}: type {call.program} {name}"
            raise Failure(Exit.USAGE, text)
    return True


def checked_vm_name(name: str) -> str:
    """Validate a guest's name, which becomes part of paths and unit names."""
    if expected := expected_name(name):
        raise Failure(Exit.USAGE, f"{name!r}: expected a guest's name: {expected}")
    return name


def load_node(call: Call) -> LocalNode:
    load_cache(call.run.root)
    config = load_config(call.config_file, call.state)
    call.names = None if read_by_journal() else config.names
    return LocalNode(call.run, call.state, config)


def named_vm(call: Call, local: LocalNode) -> Vm:
    return good_vm(local, checked_vm_name(call.options.vm))


def edited_vm(call: Call, local: LocalNode) -> Vm:
    """Load the guest without the last good version as a fallback, so that errors in its file are reported."""
    return load_vm(local.config, checked_vm_name(call.options.vm))


def vm_or_unknown(call: Call) -> Resource:
    """Load the guest, or a placeholder: a running guest must be handled even if its file is broken."""
    name = checked_vm_name(call.options.vm)
    try:
        return good_vm(load_node(call), name)
    except Failure as failure:
        call.log(str(failure))
        return UnreadableVm(name)


def facts_of(local: LocalNode, vm: Resource) -> tuple[NodeFacts, VmFacts]:
    """Read the facts again. Never base a permission on facts from an earlier read."""
    return state_files.node_facts(local), vm_facts(local, vm.name, vm.node)


def facts_of_all(local: LocalNode, vms: Iterable[Vm]) -> Iterator[tuple[Vm, NodeFacts, VmFacts]]:
    """Read the facts of many guests with one read of /proc/drbd. Use this only to find guests that need work."""
    node, disks = state_files.node_facts(local), kernel.read()
    return ((vm, node, vm_facts(local, vm.name, vm.node, disks)) for vm in vms)


def where_else(call: Call, local: LocalNode, facts: VmFacts) -> str:
    """Describe where a guest is that does not run here, with the command to type there."""
    there = local.config.peer.name
    if not facts.peer.running:
        return "does not run"
    alive = state_files.node_facts(local).alive
    return f"runs on {there}: {call.typed_on(there)}" if alive else f"ran on {there}, which is silent"


def not_here(call: Call, local: LocalNode, facts: VmFacts) -> Failure:
    return Failure(Exit.NO, f"{facts.name} {where_else(call, local, facts)}")


def confirm(loss: str) -> None:
    """Ask for confirmation. Raises Failure unless the answer is yes."""
    if not sys.stdin.isatty():
        raise Failure(Exit.UNSAFE, f"{loss}: add --yes to confirm")
    await_yes(f"{loss}. ")


def await_yes(prefix: str = "") -> None:
    print(f"{prefix}Type yes to continue: ", end="", file=sys.stderr, flush=True)
    if sys.stdin.readline().strip().lower() != "yes":
        raise Failure(Exit.NO, "nothing was changed")


def exit_status(decision: Decision) -> Exit:
    return Exit.AGAIN if decision.stale else Exit.OK if decision.quorum else Exit.NO_QUORUM


def set_flag(call: Call, local: LocalNode, name: str, yes: bool, text: str = "", after: Flag | None = None) -> Flag:
    """Store a flag durably, with a counter higher than any known from either node.

    Raises Failure if `after` is given and is no longer the newest value.
    """
    with call.locked("lock/quorum"):  # otherwise kc-quorum could write back the previous value
        last = read_flag(local, name)
        if after not in (None, last) and not call.dry:
            raise Failure(Exit.AGAIN, f"nothing was changed: the peer changed the flag {name} meanwhile: try again")
        new = Flag(last.counter + 1, yes, text)
        call.write(call.state, f"words/{name}", str(new), durable=True)
        call.write(call.run, f"local/{name}", str(new))
    call.wake("failover")
    return new


def renew_generation(call: Call, local: LocalNode, vm: Vm) -> None:
    """Call this before the guest's disks go back in time. The ID is random: a counter would repeat on a new pair."""
    if vm.has_generation:
        import uuid  # few commands need it

        set_flag(call, local, f"generation/{vm.name}", True, str(uuid.uuid4()))


def consume_wakeup(call: Call, name: str) -> bool:
    """Remove the wake-up file; True if it existed. Call this before reading facts, so that no change is missed."""
    return call.remove(call.run, f"wake/{name}") | call.remove(call.run, f"heartbeat/{name}")


def failover_pending(call: Call) -> bool:
    """True if a run of kc-failover is waiting for the current one to end."""
    return call.run.has("wake/failover") or call.run.has("heartbeat/failover")


def note_run(call: Call, command: str) -> None:
    """Record the time for `state_files.failover_stalled`. A full /run has an alarm of its own."""
    if not call.dry:
        with suppress(OSError):
            call.run.write(f"last/{command}", f"{clock.boottime():.1f}")


def clear_failure(call: Call, local: LocalNode, name: str) -> None:
    """Forget that the guest failed or powered off here. systemd's start limit must not block the next start."""
    for mark in ("failed", "off"):
        call.remove(local.run, f"local/{mark}/{name}")
    enqueue(call.runner, "reset-failed", [unit("vm", name)])


def request_migration(call: Call, local: LocalNode, name: str, planned: bool = False) -> None:
    """Request a live migration to the peer. kc-failover on both nodes carries it out. `planned`: not by hand."""
    call.remove(local.run, f"local/missed/{name}")
    call.write_or_remove(local.run, f"planned/{name}", "0" if planned else "")
    call.write(local.run, f"migration/{name}", "asked")
    call.write(local.run, f"local/outgoing/{name}", SENDING)
    call.wake("failover")


def is_out_of_resources(message: str) -> bool:
    """True if an error message shows that this node lacks resources. The guest is not at fault then."""
    return any(os.strerror(code) in message for code in RESOURCE_ERRORS)


def clear_ahead(call: Call, local: LocalNode, name: str) -> None:
    """Remove the marker `ahead`, unless this disk is the only copy that is being written."""
    disk = kernel.read().get(name)
    if disk is None or not disk.only_copy:
        call.remove(local.state, f"ahead/{name}", durable=True)


def mark_ahead(call: Call, local: LocalNode, vm: Resource) -> bool:
    """Write `ahead`, then check again ("Mark first, look second"): a slow disk can take a minute for it."""
    fresh, going = call.write(local.state, f"ahead/{vm.name}", "", durable=True), False
    try:
        going = may_keep_ahead(*facts_of(local, vm), fresh)
    finally:
        if fresh and not going:
            clear_ahead(call, local, vm.name)
    return going


def claim(call: Call, local: LocalNode, vm: Resource) -> None:
    """Ask the peer to yield the disk. If both nodes ask, the guest's home node wins."""
    call.write(local.run, f"claim/{vm.name}", "home" if vm.node == local.config.me.name else "away")


def request_promotion(call: Call, local: LocalNode, vm: Vm) -> promote.Verdict:
    """Record why the disk cannot become primary here. Claim it if the peer only has to yield."""
    node, facts = facts_of(local, vm)
    found = promote.verdict(node, facts)
    if found.kind == promote.CLAIM:
        claim(call, local, vm)
    elif not facts.frozen:
        call.remove(local.run, f"claim/{vm.name}")
    if found.kind in (promote.CLAIM, promote.STALE_COPY, promote.WAIT):
        call.write(local.run, f"pending/{vm.name}", found.reason)
    return found
