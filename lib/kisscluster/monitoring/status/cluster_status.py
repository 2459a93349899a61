"""Collect the state of the pair for kc-status, kc-check, kc-metrics, kc-list and kc-notify."""

import os
import shlex
from collections.abc import Iterator
from typing import NamedTuple

from kisscluster.backup.api import find_overdue, find_too_large, find_unproven, find_unrestored, find_unsaved_pair
from kisscluster.base import clock
from kisscluster.base.config import Vm, vm_names
from kisscluster.base.finding import DISK_REMEDIES
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state_names import Flags, Run
from kisscluster.cluster.decide.facts import NodeFacts
from kisscluster.cluster.decide.quorum import Decision, decide
from kisscluster.cluster.for_tools import problems
from kisscluster.cluster.for_tools.decisions import with_shared_commands
from kisscluster.cluster.for_tools.outages import why_unstarted
from kisscluster.cluster.observe import kernel, resync, state_files
from kisscluster.cluster.observe.disk_sizes import volumes_of_bad_size
from kisscluster.cluster.observe.last_good_config import known_vms, without_drill_guest
from kisscluster.cluster.observe.state_files import LocalNode, read_flag, vm_facts
from kisscluster.drill.api import ARMED, Record, phase_of
from kisscluster.monitoring import drbd_module
from kisscluster.monitoring.notify.alarms import without_consequences
from kisscluster.monitoring.notify.crashes import find_crashed
from kisscluster.monitoring.status import during_drill, failed_disk, migrations, power_supply, readiness
from kisscluster.monitoring.status.absent_guests import find_absent
from kisscluster.monitoring.status.differences import Pair, find_differences, find_same_mac
from kisscluster.monitoring.status.failing_nodes import find_failing
from kisscluster.monitoring.status.guest_row import GuestRow, guest_row
from kisscluster.monitoring.status.hung_disks import find_hung
from kisscluster.monitoring.status.node_reports import (
    find_halted,
    find_outdated,
    find_unready,
    of_nodes,
    standing_remarks,
)
from kisscluster.monitoring.status.ping_target import find_inner_ping
from kisscluster.monitoring.status.room import find_shortage
from kisscluster.monitoring.status.slow_link import find_slow_link
from kisscluster.toolkit.deleted_definitions import deleted_definitions


def named(local: LocalNode, found: list[Problem]) -> list[Problem]:
    return [item.named(local.config.names) for item in found]


class Overview(NamedTuple):
    node: NodeFacts
    decision: Decision
    vms: list[GuestRow]
    problems: list[Problem]
    remarks: list[Problem]  # shown, but they do not change the exit status
    defined: dict[str, Vm]
    power: dict[str, str]  # by node: mains, battery, low or unknown
    resyncs: resync.Resyncs
    drill: Record = Record()

    @property
    def listed(self) -> list[Problem]:
        """The lines of kc-status. A running drill explains the others, and a standby ends after a disk's repair."""
        found = without_consequences(self.problems) + self.remarks
        last = ("standby:on", "unfit:standby") if any(item.topic in ("disk", "resync") for item in found) else ()
        return sorted(found, key=lambda item: (item.key != "drill:running", item.key in last))

    @property
    def notified(self) -> list[Problem]:
        """A lost snapshot leaves the pair healthy, but its owner may still count on the rollback."""
        return self.problems + [item for item in self.remarks if item.topic == "snapshot"]

    @property
    def links(self) -> dict[str, str]:
        links = self.node.links
        known = {"storage": links.storage, "production": links.production, "ping": links.ping, "trace": links.trace}
        return {} if self.decision.stale else {name: "up" if is_up else "down" for name, is_up in known.items()}

    @property
    def votes(self) -> int:
        """Of three: this node, the peer, the switch. 0 while this node does not know."""
        return 0 if self.node.stale else 1 + self.node.alive + self.node.links.ping

    @property
    def peer_drilled(self) -> bool:
        return any(item.key == "peer:drilled" for item in self.problems)


def config_problems(local: LocalNode, errors: list[str]) -> Iterator[Problem]:
    """Only the first error of each file: a file in the wrong folder has a dozen."""
    files: dict[str, list[str]] = {}
    for line in errors:
        files.setdefault(line.partition(": ")[0], []).append(line)
    for file, lines in files.items():
        path, error = shlex.quote(file), lines[0]
        if len(lines) > 1:
            error += f" (and {len(lines) - 1} more: kc-doctor)"
        if not os.path.exists(file):
            yield problem("config:guest_missing", "configuration", error=error, what=path, peer=local.config.peer.name)
        elif os.access(file, os.R_OK):
            yield problem("config:guest_invalid", "configuration", error=error, file=path)
        else:
            yield problem("unseen:file", "configuration", file=file)


def look(local: LocalNode) -> Overview:
    config = local.config
    vms, errors = known_vms(local)
    vms = without_drill_guest(local, vms)
    node = state_files.node_facts(local)
    decision = decide(node)
    power = power_supply.reports(local, node)
    absent, not_yet = find_absent(local, node)
    unready = find_unready(local, node, {vm.name for vm in vms})
    deleted = deleted_definitions(config)

    fix = kernel.why_unwritable(local.run.root).command(config.file, config.peer.name)
    found = problems.pair_problems(node, decision, fix)
    if same_mac := find_same_mac(local, node):
        found = same_mac + [item for item in found if item.key != "production:down"]
    found += find_differences(Pair(local, node, vms, absent))
    found += find_hung(local, node) + find_slow_link(local, node) + find_crashed(local, node)
    if not node.alive:
        found += find_failing(local)
    found += not_yet + find_unsaved_pair(local) + find_unrestored(local)
    of_absent = tuple(f"{config.vm_folder}/{vm}.conf:" for vm in absent)
    found += config_problems(local, [line for line in errors if not line.startswith(of_absent)])
    found = power_supply.with_power_problems(local, node, power, found)
    names = config.me.name, config.peer.name
    for name, both in unready.items():
        found += readiness.describe_unready(name, definition(local, name), names, *both, deleted.get(name, ""))
    stuck = migrations.find_stuck_handovers(local, node)  # the sender's QEMU then seems to hang
    paused = {item.about for item in stuck}
    found += of_nodes(local, node) + [item for item in find_halted(local, node) if item.about not in paused]
    found += stuck + find_inner_ping(local, vms)

    seen = Overview(
        node=node,
        decision=decision._replace(reason=config.names.put(decision.reason)),
        vms=[],
        problems=named(local, found),
        remarks=standing_remarks(local, node, vms),
        defined={vm.name: vm for vm in vms},
        power={name: report.state for name, report in power.items()},
        resyncs=resync.read({vm.name for vm in vms}),
    )
    diskless = {name for name, both in unready.items() if DISK_REMEDIES & {one.remedy for one in both}}
    add_guests(local, seen, diskless, absent)
    seen = seen._replace(problems=with_shared_commands(seen.problems, config.me.name))
    shortage, accepted = find_shortage(local, node, vms)
    seen.problems.extend(named(local, shortage))
    gone = [problem("definition:deleted", name, command=deleted[name]) for name in deleted if name not in diskless]
    return with_drill(local, seen._replace(remarks=named(local, accepted + seen.remarks + gone)))


def with_drill(local: LocalNode, seen: Overview) -> Overview:
    """A node that a drill has reset counts as rebooting, so that kc-notify reports no death."""
    record, node = Record.of(read_flag(local, Flags.DRILLED)), seen.node
    if record.reason:
        there = "" if record.node == local.config.me.name else record.node
        seen.problems.append(problem("drill:failed", there=there, node=record.node, reason=record.reason))
    if progress := local.run.read(Run.DRILL):
        seen.remarks.append(problem("drill:running"))
        found = during_drill.explained(seen.problems, peer_resets=phase_of(progress)[1] == ARMED)
        seen = seen._replace(problems=named(local, found))
        node = node._replace(peer=node.peer._replace(leaving=node.peer.leaving or not node.alive))
    return seen._replace(node=node, drill=record)


def add_guests(local: LocalNode, seen: Overview, diskless: set[str], absent: set[str]) -> None:
    """Add each guest's row, problems and remarks to `seen`."""
    node = seen.node
    outdated = find_outdated(local, node, list(seen.defined.values()))
    has_drbd, disks, lacking = not drbd_module.unfit(), kernel.read(), kernel.out_of_sync()
    configured = vm_names(local.config)
    too_large = failed_disk.too_large_for_peer(local, list(seen.defined.values()), disks)
    halted = {item.about: [item] for item in seen.problems if item.topic == "halted"}
    hung = [item for item in seen.problems if item.topic == "hung"]
    for name, conf in seen.defined.items():
        facts = vm_facts(local, name, conf.node, disks, node)
        found = problems.vm_problems(node, facts, why_unstarted(local, node, facts, seen.defined))
        # A new disk, a disk that hangs, or a kernel without DRBD already has a line of its own
        explained = set() if has_drbd else {"resource"}
        if name in diskless:
            explained |= {"apart", "disk", "resource"}
        if name in (*node.me.hung, *node.peer.hung):
            explained.add("apart")
        found = [item for item in found if item.topic not in explained or item.key == "disk:stale"]
        found += find_unproven(local, node, conf, facts, lacking.get(name) or 0)
        found += migrations.find_slowed(local, node, facts)
        if not node.missing:  # one machine has no resync, and cannot enlarge a disk
            found += [problem("size:bad", name, number=number) for number in volumes_of_bad_size(name)]
        found = named(local, found + find_overdue(local, node, conf, facts))
        row = guest_row(local, node, conf, facts, found, lacking=lacking.get(name), halted=name in halted,
                        older=name in outdated, too_large=name in too_large)
        seen.vms.append(row._replace(problems=found + halted.get(name, hung if row.hung else [])))
        if row.snapshot:
            created = clock.format_time(row.snapshot.since)
            seen.remarks.extend(problems.void_snapshot(name, row.snapshot, created, facts.unfinished))
        seen.remarks.extend(find_too_large(local, node, conf, facts))
        if name in absent:
            found = [item for item in found if not is_explained_by_absence(item, name in configured)]
        seen.problems.extend(found)


def is_explained_by_absence(item: Problem, is_configured_here: bool) -> bool:
    """For a guest that one node lacks. A disk that is down on the other node remains a problem."""
    is_about_lacking_node = bool(item.there) or not is_configured_here
    return item.key in ("resource:down", "apart:unreported") and is_about_lacking_node


def definition(local: LocalNode, vm: str) -> str:
    """The file to edit: the definition if there is one, else the guest configuration."""
    file = f"{local.config.definitions}/vm/{vm}.yml"
    return file if os.path.exists(file) else f"{local.config.vm_folder}/{vm}.conf"
