"""Guests of which one node has neither the configuration nor the disk, as after its installation."""

import shlex

from kisscluster.base.config import vm_names
from kisscluster.base.node_names import ME, PEER
from kisscluster.base.problem import Problem, problem
from kisscluster.base.state import is_vm_name
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.facts import DRILL_GUEST, NodeFacts
from kisscluster.cluster.for_tools.file_digests import CONFIG, FOLDERS, PAIR
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.notify.alarms import names


def find_absent(local: LocalNode, node: NodeFacts) -> tuple[set[str], list[Problem]]:
    """Return these guests, and one problem for each node that lacks some."""
    if not node.conflict:
        return set(), []
    run, config = local.run, local.config
    mine, listed = set(vm_names(config)), set(run.names(FOLDERS[CONFIG].peer))
    theirs = {*listed, *run.names(Run.RUNNING.peer)} - {PAIR}  # the peer lists its files only after a while
    sides = [(ME, mine, theirs - set(kernel.read()), run.names(Run.HANDMADE.peer), config.peer.name)]
    if node.alive and listed:
        sides.append((PEER, theirs, mine - set(run.names(Run.DRBD.peer)), run.names(Run.HANDMADE), config.me.name))
    absent, found = set[str](), []
    for side, has, needs, undefined, source in sides:
        if vms := sorted(filter(is_vm_name, needs - has - {DRILL_GUEST})):
            guests = names(tuple(vms)) if has else "the guests"
            effect = f"only {source} has a copy" if has else "nothing is mirrored"
            by_hand = set(vms) <= set(undefined)
            key = "resource:by_hand" if by_hand else "resource:absent"
            # scp is typed on the node that lacks the guests, and kc-configure on the one with the definitions
            on_peer = side == PEER if by_hand else side == ME
            there = PEER if on_peer else ""
            files = {"names": " ".join(vms), "source": source, "folder": shlex.quote(config.vm_folder)}
            found.append(problem(key, "pair", there, node=side, guests=guests, effect=effect, **files))
            absent.update(vms)
    return absent, found
