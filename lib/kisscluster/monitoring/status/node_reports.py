"""The problems and remarks that follow from what each node reports in its state files."""

import os
import shlex
from collections.abc import Iterator
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.config import Vm, vm_names
from kisscluster.base.finding import DISK_REMEDIES, Finding, finding
from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Flags, Run
from kisscluster.base.state_types import RunFolder
from kisscluster.cluster.decide.facts import DRILL_GUEST, NodeFacts
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.fencing import fencing_helps
from kisscluster.cluster.observe.node_faults import config_error
from kisscluster.cluster.observe.state_files import LocalNode, failover_stalled, notify_stalled, read_flag, tick_stalled
from kisscluster.monitoring import drbd_module
from kisscluster.monitoring.status import peer_problems, readiness
from kisscluster.monitoring.status.differences import find_utc_clocks
from kisscluster.monitoring.status.failing_nodes import find_failing
from kisscluster.monitoring.status.hung_disks import waiting_guests

RENEWED = 3600.0  # seconds


def standing_remarks(local: LocalNode, node: NodeFacts, vms: list[Vm]) -> list[Problem]:
    cards = {network: local.run.read(Run.PEER_CARD / network) or "" for network in ("production", "storage")}
    found = unmovable(local, node) + fences(local, node) + peer_problems.cards(cards)
    found += find_utc_clocks(local, vms) + (find_failing(local) if node.alive else [])
    found += old_keys(local, node) + lost_usb_devices(local, node)
    if local.config.missing and not node.missing:
        found.append(problem("config:installed", node=local.config.missing, file=shlex.quote(local.config.file)))
    return found


def from_both(local: LocalNode, node: NodeFacts, folder: RunFolder) -> list[tuple[str, str, str]]:
    """Each file of the folder: its name, its text on this node, and its text on a peer that is alive."""
    mine, theirs = folder, folder.peer
    names = {*local.run.names(mine), *(local.run.names(theirs) if node.alive else ())}
    out = []
    for name in sorted(names):
        here = local.run.read(mine / name)
        there = local.run.read(theirs / name) if node.alive else None
        out.append((name, here or "", there or ""))
    return out


def of_nodes(local: LocalNode, node: NodeFacts) -> list[Problem]:
    """The faults that each node has found in itself."""
    items, config = from_both(local, node, Run.WRONG), local.config
    mine = {topic: Finding.parse(line) for topic, line, _ in items if line and topic != "config"}
    now = {"config": config_error(config)}  # checked now, without waiting for the tick
    if not (node.links.secret or node.stale):
        now["secret"] = finding("secret:renewed" if renewed(local, node) else "secret:differs")
    if vm_names(config) and (unfit := readiness.no_guest(drbd_module.unfit())):
        now["qemu"] = unfit
    if not node.stale:
        now["idle"] = failover_stalled(local.run, clock.boottime())
        now["tick"] = tick_stalled(local.run, clock.boottime())
        now["notify"] = notify_stalled(local.run, clock.boottime())
    mine |= {topic: found for topic, found in now.items() if found}
    theirs = {topic: Finding.parse(line) for topic, _, line in items if line}
    out = readiness.node(mine, config.file, config.me.name, config.peer.name, here=True)
    out += readiness.node(theirs, config.file, config.peer.name, config.me.name, here=False)
    return [*out, *of_peer(local, node)]


def of_peer(local: LocalNode, node: NodeFacts) -> Iterator[Problem]:
    """Problems of the peer's machine that only this node can see."""
    run, peer = local.run, local.config.peer
    machines = run.read(Run.PEER_DUPLICATES)
    if not machines and node.alive:
        machines = run.read(Run.DUPLICATES.peer)
    if machines and node.links.member and not node.stale:
        secret = shlex.quote(local.config.secret)
        yield peer_problems.duplicates(machines, secret, peer.name, peer.storage, node.links.storage_ip)
    is_silent = not (node.stale or node.alive or node.dead or node.missing or node.unsupported)
    seems_on = is_silent and node.links.trace and node.links.ping
    if seems_on and not any(disk.connected for disk in kernel.read().values()):
        yield problem("peer:card")


def renewed(local: LocalNode, node: NodeFacts) -> bool:
    """This node's secret was written at most an hour before the nodes lost contact."""
    with suppress(OSError):
        age = clock.wall() - os.stat(local.config.secret).st_mtime
        return age < clock.boottime() - node.links.silence + RENEWED
    return False


def find_unready(local: LocalNode, node: NodeFacts, readable: set[str]) -> dict[str, tuple[Finding, Finding]]:
    """Why this node and the peer could not start a guest, without reasons that have a line of their own."""
    nodes = {topic: line for topic, *line in from_both(local, node, Run.WRONG)}
    here, there = (Finding.parse(line).text.partition(": ")[2] for line in nodes.get("qemu", ("", "")))

    def own_reason(line: str, node_reason: str) -> Finding:
        found = Finding.parse(line)
        return Finding() if found.text == node_reason else found

    out = {}
    for name, mine, theirs in from_both(local, node, Run.UNREADY):
        if name == DRILL_GUEST and name not in readable:
            continue
        is_known_here = name in readable or name == readiness.OTHER_FILES
        both = own_reason(mine if is_known_here else "", here), own_reason(theirs, there)
        if not any(both):
            continue
        lacks_disk = any(one.remedy in DISK_REMEDIES for one in both)
        if lacks_disk or not read_flag(local, Flags.STOPPED / name).yes:
            out[name] = both
    return out


def find_halted(local: LocalNode, node: NodeFacts) -> list[Problem]:
    return [
        readiness.describe_halted(name, state, there)
        for name, mine, theirs in from_both(local, node, Run.HALTED)
        for state, there in ((mine, ""), (theirs, PEER))
        if state and name not in waiting_guests(local, node)  # its QEMU hangs with the disk, and cannot be killed
    ]


def find_outdated(local: LocalNode, node: NodeFacts, vms: list[Vm]) -> set[str]:
    """The guests that run with an older configuration than a start would use now."""
    now = {vm.name: vm.edition for vm in vms}
    items = [(name, {mine, theirs} - {""}) for name, mine, theirs in from_both(local, node, Run.DEFINITION)]
    return {name for name, editions in items if name in now and editions - {now[name]}}


def unmovable(local: LocalNode, node: NodeFacts) -> list[Problem]:
    names: dict[str, list[str]] = {}
    for name, mine, theirs in from_both(local, node, Run.UNMOVABLE) + from_both(local, node, Run.QUEUES):
        names.setdefault(mine or theirs, []).append(name)
    return [problem("unmovable:restart", ", ".join(vms), reason=reason) for reason, vms in names.items()]


def old_keys(local: LocalNode, node: NodeFacts) -> list[Problem]:
    names = [name for name, _, _ in from_both(local, node, Run.OLD_KEYS)]
    return [problem("keys:old", ", ".join(names))] if names else []


def lost_usb_devices(local: LocalNode, node: NodeFacts) -> list[Problem]:
    return [
        problem("usb:lost", name, node=where.name, reason=reason)
        for name, mine, theirs in from_both(local, node, Run.USB)
        for where, reason in ((local.config.me, mine), (local.config.peer, theirs))
        if reason
    ]


def fences(local: LocalNode, node: NodeFacts) -> list[Problem]:
    """Remarks on fence_timeout."""
    config = local.config
    if config.fence_timeout is None and (config.me.fence or config.peer.fence):
        return [problem("fences:no_timeout", file=config.file)]
    waits_for_fencing = node.fence and node.silent_machine and not node.dead
    if config.fence_timeout and waits_for_fencing and fencing_helps(local, node):
        return [problem("peer:timeout", seconds=config.fence_timeout)]
    return []
