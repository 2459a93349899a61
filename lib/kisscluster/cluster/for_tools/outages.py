"""Why a guest is out of service. A command that cannot help prints the same lines as kc-status."""

import sys
from collections.abc import Collection, Mapping

from kisscluster.base import clock
from kisscluster.base.cli import Call
from kisscluster.base.config import Vm
from kisscluster.base.journal import MEMORY, split_key
from kisscluster.base.node_names import ME, PEER, from_peer
from kisscluster.base.problem import Problem
from kisscluster.base.problem_list import problem_lines
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide import memory
from kisscluster.cluster.decide.facts import STALE, NodeFacts, VmFacts
from kisscluster.cluster.decide.quorum import Share, decide
from kisscluster.cluster.decide.safety_rules import belongs_here, running_where
from kisscluster.cluster.decide.start_order import memory_refusal
from kisscluster.cluster.for_tools.decisions import with_shared_commands
from kisscluster.cluster.for_tools.file_digests import CONFIG, FOLDERS
from kisscluster.cluster.for_tools.problems import Pending, vm_problems
from kisscluster.cluster.observe.last_good_config import known_vms
from kisscluster.cluster.observe.migration_sizes import numbers
from kisscluster.cluster.observe.state_files import LocalNode, facts_of_all, failover_stalled

SLOW_START = 20.0  # seconds
TOPICS = ("down", "frozen")


def find_outages(local: LocalNode, names: Collection[str] = ()) -> list[Problem]:
    """kc-status's lines about these guests, or about all, that are down or frozen."""
    vms, found = {vm.name: vm for vm in known_vms(local)[0]}, []
    for _, node, facts in facts_of_all(local, vms.values()):
        found += vm_problems(node, facts, why_unstarted(local, node, facts, vms))
    found = with_shared_commands(found, local.config.me.name)
    return [item.named(local.config.names) for item in found if item.topic in TOPICS and item.about in (names or vms)]


def report_outages(call: Call, found: list[Problem]) -> None:
    """On stderr, because stdout has the command's result. A line without a way out may be outdated a moment later."""
    for line in problem_lines([item for item in found if item.advice or item.command], sys.stderr.isatty()):
        call.log(line)


def why_unstarted(local: LocalNode, node: NodeFacts, vm: VmFacts, vms: Mapping[str, Vm]) -> Pending:
    """For a guest that runs nowhere: why it is not about to start. `vms`: all guests."""
    if running_where(node, vm) != "nowhere" or vm.stopped:
        return Pending()
    if vm.me.missing:
        fault = "has old data" if vm.me.missing == STALE else "is missing"
        return Pending(f"its disk on this node {fault}: see kc-status on the peer too")
    if pending := local.run.read(Run.PENDING / vm.name):
        reason, key = split_key(pending)
        return Pending(reason, crowded=ME if key == MEMORY else "")
    if failover_stalled(local.run, clock.boottime()):
        return Pending("kc-failover does not run on this node")
    if (local.run.age(Run.UNSTARTED / vm.name) or 0.0) > SLOW_START:
        return Pending(f"systemd does not start it: see systemctl status kc-vm@{vm.name}")
    decision = decide(node).kind
    if not node.alive or decision == Share.HOLD or vm.moving or belongs_here(decision, node, vm):
        return Pending()
    if vm.peer.missing:
        return Pending("it waits up to two minutes for its disk on the peer")
    files = FOLDERS[CONFIG].peer
    if node.conflict and not local.run.has(files / vm.name) and local.run.names(files):
        return Pending(f"it belongs on the peer, which lacks {local.config.vm_folder}/{vm.name}.conf")
    if reason := _peer_lacks_memory(local, vms[vm.name], vms):
        return Pending(reason, crowded=PEER)
    return Pending("the peer has not started it yet: see kc-status there")


def _peer_lacks_memory(local: LocalNode, vm: Vm, vms: Mapping[str, Vm]) -> str:
    """Heartbeats do not carry the peer's reason. Its memory is unknown until its first rehearsal."""
    (total,) = numbers(local.run.read(Run.MEMORY.peer), 1)
    if not total:
        return ""
    used = sum(memory.least(vms[name].memory) for name in local.run.names(Run.RUNNING.peer) if name in vms)
    return from_peer(memory_refusal(memory.least(vm.memory), used, memory.for_starts(int(total), local.config.reserve)))
