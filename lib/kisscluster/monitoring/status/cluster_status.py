"""Collect the state of the pair for kc-status, kc-check, kc-metrics, kc-list and kc-notify."""

import os
import shlex
from collections.abc import Iterator
from contextlib import suppress
from typing import Any, NamedTuple

from kisscluster.backup.api import BACKUP, COMPARE, PROVE, find_overdue, find_unproven, last_success, never_booted
from kisscluster.base import clock
from kisscluster.base.config import Vm, vm_names
from kisscluster.base.finding import DISK_REMEDIES, Finding, finding
from kisscluster.base.node_names import PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.cluster.decide.facts import DRILL_GUEST, NodeFacts, VmFacts
from kisscluster.cluster.decide.migration_pace import TOO_BUSY
from kisscluster.cluster.decide.quorum import Decision, decide
from kisscluster.cluster.decide.safety_rules import running_where
from kisscluster.cluster.observe import drbd_module, kernel, snapshots, state_files
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.node_faults import config_error
from kisscluster.cluster.observe.state_files import (
    LocalNode,
    changed_at,
    failover_stalled,
    notify_stalled,
    peer_steady_for,
    read_flag,
    vm_facts,
)
from kisscluster.drill.api import ARMED, NOTE, PROGRESS, RESULT, Record, phase_of
from kisscluster.guests.api import deleted_definitions
from kisscluster.monitoring.notify.alarms import without_consequences
from kisscluster.monitoring.status import (
    during_drill,
    migrations,
    peer_problems,
    power_supply,
    problems,
    readiness,
    resync,
)
from kisscluster.monitoring.status.absent_guests import find_absent
from kisscluster.monitoring.status.differences import Pair, find_differences, find_utc_clocks
from kisscluster.monitoring.status.hung_disks import find_hung, find_resets, waiting_guests
from kisscluster.monitoring.status.ping_target import find_inner_ping
from kisscluster.monitoring.status.room import find_shortage

Facts = dict[str, Any]
RENEWED = 3600.0  # seconds
LINKS = ("storage", "production", "ping", "trace")
DONE = {"backup": BACKUP, "compared": COMPARE, "booted": PROVE}  # the keys of kc-status --json


def runs_on(local: LocalNode, node: NodeFacts, vm: VmFacts) -> str:
    names = {"here": local.config.me.name, "peer": local.config.peer.name, "both": "both", "nowhere": "-"}
    return names[running_where(node, vm)]


def differs(local: LocalNode, vm: VmFacts, lacking: int | None) -> str:
    """Since when the disks are not mirrored, and how many MiB. What the peer writes alone is not known here."""
    if vm.me.drbd is None or vm.me.drbd.even:
        return ""
    if not vm.me.drbd.connected and not vm.me.ahead:
        lacking = None
    same = changed_at(local.state, f"same/{vm.name}")
    return ", ".join([f"since {same}"] * bool(same) + [f"{lacking} MiB"] * bool(lacking))


def away(local: LocalNode, node: NodeFacts, conf: Vm, vm: VmFacts) -> str:
    """Why a guest is not on its home node, and what brings it back."""
    if runs_on(local, node, vm) in ("-", conf.node) or node.missing:
        return ""
    config = local.config
    if (vm.peer if vm.at_home else vm.me).snapshot:
        return "stays until its snapshot ends"
    if vm.me.moved_away or vm.peer.moved_away:
        return f"moved by hand; to bring it home: kc-migrate {vm.name}"
    if config.failback == "manual":
        return f"to bring it home: kc-migrate {vm.name}"
    if TOO_BUSY in (vm.me.missed, vm.peer.missed):
        return f"too busy to migrate, goes home at a quieter time; to move it now, slowed down: kc-migrate {vm.name}"
    if not node.alive:
        return f"goes home when {config.peer.name} is back"
    if (node.me if vm.at_home else node.peer).standby:
        return f"goes home after kc-standby off on {conf.node}"
    if not vm.me.same:
        return "goes home once its copies are the same"
    if (steady := peer_steady_for(local)) < 0:
        return f"goes home once {conf.node} has been healthy for {config.failback_after / 60:g} minutes"
    due = clock.format_time(clock.wall() + config.failback_after - steady, "%H:%M")
    return f"goes home at {due} if {conf.node} stays healthy; to move it now: kc-migrate {vm.name}"


def named(local: LocalNode, found: list[Problem]) -> list[Problem]:
    return [item.named(local.config.names) for item in found]


def vm_row(
    local: LocalNode, node: NodeFacts, conf: Vm, vm: VmFacts, found: list[Problem], lacking: int | None
) -> Facts:
    drbd = vm.me.drbd
    return {
        "name": vm.name,
        "home": conf.node,
        "runs_on": runs_on(local, node, vm),
        "stopped": vm.stopped,
        "connection": drbd.connection if drbd else "-",
        "role": f"{drbd.role}/{drbd.peer_role}" if drbd else "-",
        "disks": f"{drbd.disk}/{drbd.peer_disk}" if drbd else "-",
        "frozen": vm.frozen,
        "hung": vm.name in waiting_guests(local, node),
        "moving": migrations.remark(local, node, vm),
        "overwritten": bool(vm.unfinished),
        "ahead": vm.me.ahead,
        "away": away(local, node, conf, vm),
        "differs": "" if node.missing else differs(local, vm, lacking),
        "unproven": never_booted(local, conf),
        "wrong": [item.shown()["text"] for item in found],
    }


class Overview(NamedTuple):
    node: NodeFacts
    decision: Decision
    vms: list[Facts]
    problems: list[Problem]
    remarks: list[Problem]  # shown, but they cause no alarm
    taken: list[str]  # guests that run here, and ran on the peer when it was last heard
    defined: dict[str, Vm]
    drill: Record = Record()


def config_problems(local: LocalNode, errors: list[str]) -> Iterator[Problem]:
    """Only the first error of each file: a file in the wrong folder has a dozen."""
    files: dict[str, list[str]] = {}
    for line in errors:
        files.setdefault(line.partition(": ")[0], []).append(line)
    for file, lines in files.items():
        path, error = shlex.quote(file), lines[0] + f" (and {len(lines) - 1} more: kc-doctor)" * (len(lines) > 1)
        if not os.path.exists(file):
            yield problem("config:missing", "configuration", error=error, what=path, peer=local.config.peer.name)
        elif os.access(file, os.R_OK):
            yield problem("config:invalid", "configuration", error=error, file=path)
        else:
            yield problem("unseen:file", "configuration", file=file)


def look(local: LocalNode) -> Overview:
    config, (vms, errors) = local.config, known_vms(local)
    vms = [vm for vm in vms if vm.name != DRILL_GUEST or not local.state.has(NOTE)]
    node = state_files.node_facts(local)
    decision = decide(node)
    fix = kernel.why_unwritable(local.run.root).command(config.file, config.peer.name)
    absent, not_yet = find_absent(local, node)
    found = [*problems.pair_problems(node, decision, fix), *find_differences(Pair(local, node, vms, absent))]
    errors = [line for line in errors if not line.startswith(tuple(f"{config.vm_folder}/{vm}.conf:" for vm in absent))]
    found += find_hung(local, node) + ([] if node.alive else find_resets(local))
    found += [*not_yet, *config_problems(local, errors)]
    found = power_supply.with_power_problems(local, node, found)
    unready, deleted = find_unready(local, node, {vm.name for vm in vms}), deleted_definitions(config)
    names = config.me.name, config.peer.name
    for name, both in unready.items():
        found += readiness.describe_unready(name, definition(local, name), names, *both, deleted.get(name, ""))
    found = named(local, found + of_nodes(local, node) + find_halted(local, node) + find_inner_ping(local, vms))
    decision = decision._replace(reason=config.names.put(decision.reason))
    seen = Overview(node, decision, [], found, standing_remarks(local, node, vms), [], {vm.name: vm for vm in vms})
    diskless = {name for name, both in unready.items() if DISK_REMEDIES & {one.remedy for one in both}}
    add_guests(local, seen, diskless, absent)
    shortage, accepted = find_shortage(local, node, vms)
    seen.problems.extend(named(local, shortage))
    gone = [problem("definition:deleted", name, command=deleted[name]) for name in deleted if name not in diskless]
    return with_drill(local, seen._replace(remarks=named(local, accepted + seen.remarks + gone)))


def with_drill(local: LocalNode, seen: Overview) -> Overview:
    """A node that a drill has reset counts as rebooting, so that kc-notify reports no death."""
    record, node = Record.of(read_flag(local, RESULT)), seen.node
    if record.reason:
        there = record.node * (record.node != local.config.me.name)
        seen.problems.append(problem("drill:failed", there=there, node=record.node, reason=record.reason))
    if progress := local.run.read(PROGRESS):
        seen.remarks.append(problem("drill:running"))
        found = during_drill.explained(seen.problems, peer_resets=phase_of(progress)[1] == ARMED)
        seen = seen._replace(problems=named(local, found))
        node = node._replace(peer=node.peer._replace(leaving=node.peer.leaving or not node.alive))
    return seen._replace(node=node, drill=record)


def add_guests(local: LocalNode, seen: Overview, diskless: set[str], absent: set[str]) -> None:
    """Add each guest's row, problems and remarks to `seen`."""
    node, outdated = seen.node, find_outdated(local, seen.node, list(seen.defined.values()))
    stalled = "kc-failover does not run on this node" * bool(failover_stalled(local.run, clock.boottime()))
    has_drbd, disks, lacking = not drbd_module.unfit(), kernel.read(), kernel.out_of_sync()
    configured = vm_names(local.config)
    for name, conf in seen.defined.items():
        facts = vm_facts(local, name, conf.node, disks)
        found = problems.vm_problems(node, facts, local.run.read(f"pending/{name}") or stalled)
        # A new disk, a disk that hangs, or a kernel without DRBD already has a line of its own
        explained = {"apart", "disk", "resource"} if name in diskless else set() if has_drbd else {"resource"}
        if name in (*node.me.hung, *node.peer.hung):
            explained.add("apart")
        found = [item for item in found if item.topic not in explained]
        found += find_unproven(local, node, conf, facts, lacking.get(name) or 0)
        found += migrations.find_slowed(local, node, facts)
        found = named(local, found + find_overdue(local, node, conf, facts))
        snapshot = snapshots.read(local.run, local.state, name)
        summary = snapshots.summary(snapshot)
        seen.remarks.extend(problems.void_snapshot(name, snapshot, str(summary.get("since")), facts.unfinished))
        row = vm_row(local, node, conf, facts, found, lacking.get(name))
        done = {key: last_success(local, task, name) for key, task in DONE.items()}
        seen.vms.append(row | {"older": name in outdated, "snapshot": summary} | done)
        if name in absent:  # that line explains it for the node that lacks the guest
            found = [item for item in found if item.key != "resource:down" or not item.there and name in configured]
        seen.problems.extend(found)
        if not node.alive and facts.me.running and facts.peer.running:
            seen.taken.append(name)


def standing_remarks(local: LocalNode, node: NodeFacts, vms: list[Vm]) -> list[Problem]:
    cards = {network: local.run.read(f"peer/card/{network}") or "" for network in ("production", "storage")}
    found = unmovable(local, node) + fences(local, node) + peer_problems.cards(cards)
    found += find_utc_clocks(local, vms) + (find_resets(local) if node.alive else [])
    found += old_keys(local, node) + lost_usb_devices(local, node)
    if local.config.missing and not node.missing:
        found.append(problem("config:installed", node=local.config.missing, file=shlex.quote(local.config.file)))
    return found


def gather(local: LocalNode) -> Facts:
    """The object that kc-status --json prints."""
    seen = look(local)
    node, decision = seen.node, seen.decision
    listed = without_consequences(seen.problems) + seen.remarks
    listed.sort(key=lambda item: item.key != "drill:running")  # it explains the others
    resyncs = resync.read(seen.defined)
    return {
        "cluster": local.config.cluster,
        "node": local.config.me.name,
        "peer": local.config.peer.name,
        "healthy": not seen.problems,
        "decision": decision.kind,
        "reason": decision.reason,
        "links": {} if decision.stale else {name: "up" if getattr(node.links, name) else "down" for name in LINKS},
        # of three: this node, the peer, the switch; 0 while this node does not know
        "votes": 0 if node.stale else 1 + node.alive + node.links.ping,
        "peer_alive": node.alive,
        "peer_dead": node.dead,
        "peer_drilled": any(item.key == "peer:drilled" for item in listed),
        "peer_missing": node.missing,
        "power": power_supply.states(local, node),
        "drill": seen.drill._asdict(),
        "resync": resyncs.of_all(),
        "vms": [row | {"resync": resyncs.of(row["name"])} for row in seen.vms],
        "problems": [item.shown() for item in listed],
    }


def from_both(local: LocalNode, node: NodeFacts, folder: str) -> list[tuple[str, str, str]]:
    """Each file of local/FOLDER: its name, its text on this node, and its text on a peer that is alive."""
    mine, theirs = f"local/{folder}", f"peer/local/{folder}"
    names = {*local.run.names(mine), *(local.run.names(theirs) if node.alive else ())}
    return [
        (name, local.run.read(f"{mine}/{name}") or "", node.alive and local.run.read(f"{theirs}/{name}") or "")
        for name in sorted(names)
    ]


def of_nodes(local: LocalNode, node: NodeFacts) -> list[Problem]:
    """The faults that each node has found in itself."""
    items, config = from_both(local, node, "wrong"), local.config
    mine = {topic: Finding.parse(line) for topic, line, _ in items if line and topic != "config"}
    now = {"config": config_error(config)}  # checked now, without waiting for the tick
    if not (node.links.secret or node.stale):
        now["secret"] = finding("secret:renewed" if renewed(local, node) else "secret:differs")
    if vm_names(config) and (unfit := readiness.no_guest(drbd_module.unfit())):
        now["qemu"] = unfit
    if not node.stale:
        now["idle"] = failover_stalled(local.run, clock.boottime())
        now["notify"] = notify_stalled(local.run, clock.boottime())
    mine |= {topic: found for topic, found in now.items() if found}
    theirs = {topic: Finding.parse(line) for topic, _, line in items if line}
    out = readiness.node(mine, config.file, config.me.name, config.peer.name, here=True)
    out += readiness.node(theirs, config.file, config.peer.name, config.me.name, here=False)
    return [*out, *of_peer(local, node)]


def of_peer(local: LocalNode, node: NodeFacts) -> Iterator[Problem]:
    """Problems of the peer's machine that only this node can see."""
    run, peer = local.run, local.config.peer
    machines = run.read("peer/duplicates") or node.alive and run.read("peer/local/duplicates")
    if machines and node.links.member and not node.stale:
        secret = shlex.quote(local.config.secret)
        yield peer_problems.duplicates(machines, secret, peer.name, peer.storage, node.links.storage_ip)
    seems_on = not (node.stale or node.alive or node.dead or node.missing) and node.links.trace and node.links.ping
    if seems_on and not any(disk.connected for disk in kernel.read().values()):
        yield problem("peer:card")


def renewed(local: LocalNode, node: NodeFacts) -> bool:
    """This node's secret was written at most an hour before the nodes lost contact."""
    with suppress(OSError):
        age = clock.wall() - os.stat(local.config.secret).st_mtime
        return age < clock.boottime() - node.links.silence + RENEWED
    return False


def definition(local: LocalNode, vm: str) -> str:
    """The file to edit: the definition if there is one, else the guest configuration."""
    file = f"{local.config.definitions}/vm/{vm}.yml"
    return file if os.path.exists(file) else f"{local.config.vm_folder}/{vm}.conf"


def find_unready(local: LocalNode, node: NodeFacts, readable: set[str]) -> dict[str, tuple[Finding, Finding]]:
    """Why this node and the peer could not start a guest, without reasons that have a line of their own."""
    nodes = {topic: line for topic, *line in from_both(local, node, "wrong")}
    here, there = (Finding.parse(line).text.partition(": ")[2] for line in nodes.get("qemu", ("", "")))

    def own_reason(line: str, node_reason: str) -> Finding:
        found = Finding.parse(line)
        return Finding() if found.text == node_reason else found

    found = {
        name: (own_reason(mine if name in {*readable, readiness.OTHER_FILES} else "", here), own_reason(theirs, there))
        for name, mine, theirs in from_both(local, node, "unready")
        if name != DRILL_GUEST or name in readable
    }
    return {
        name: both
        for name, both in found.items()
        if any(both) and (DISK_REMEDIES & {one.remedy for one in both} or not read_flag(local, f"stopped/{name}").yes)
    }


def find_halted(local: LocalNode, node: NodeFacts) -> list[Problem]:
    return [
        readiness.describe_halted(name, state, there)
        for name, mine, theirs in from_both(local, node, "halted")
        for state, there in ((mine, ""), (theirs, PEER))
        if state and name not in waiting_guests(local, node)  # its QEMU hangs with the disk, and cannot be killed
    ]


def find_outdated(local: LocalNode, node: NodeFacts, vms: list[Vm]) -> set[str]:
    """The guests that run with an older configuration than a start would use now."""
    now = {vm.name: vm.edition for vm in vms}
    items = [(name, {mine, theirs} - {""}) for name, mine, theirs in from_both(local, node, "definition")]
    return {name for name, editions in items if name in now and editions - {now[name]}}


def unmovable(local: LocalNode, node: NodeFacts) -> list[Problem]:
    names: dict[str, list[str]] = {}
    for name, mine, theirs in from_both(local, node, "unmovable") + from_both(local, node, "queues"):
        names.setdefault(mine or theirs, []).append(name)
    return [problem("unmovable:restart", ", ".join(vms), reason=reason) for reason, vms in names.items()]


def old_keys(local: LocalNode, node: NodeFacts) -> list[Problem]:
    names = [name for name, _, _ in from_both(local, node, "oldkeys")]
    return [problem("keys:old", ", ".join(names))] if names else []


def lost_usb_devices(local: LocalNode, node: NodeFacts) -> list[Problem]:
    return [
        problem("usb:lost", name, node=where.name, reason=reason)
        for name, mine, theirs in from_both(local, node, "usb")
        for where, reason in ((local.config.me, mine), (local.config.peer, theirs))
        if reason
    ]


def fences(local: LocalNode, node: NodeFacts) -> list[Problem]:
    """Remarks on fence_timeout. It is asked for only once the peer knows the key: an older one rejects the file."""
    config = local.config
    if config.fence_timeout is None and (config.me.fence or config.peer.fence):
        known = local.run.read("peer/local/version")
        return [problem("fences:no_timeout", file=config.file)] if known else []
    if config.fence_timeout and node.fence and node.silent_machine and not node.dead:
        return [problem("peer:timeout", seconds=config.fence_timeout)]
    return []
