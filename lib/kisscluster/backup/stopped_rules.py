"""Whether this node may back up a guest that does not run, and whether the guest has changed since its last backup."""

import os
import zlib
from contextlib import suppress

from kisscluster.base.config import Vm
from kisscluster.base.state_names import Flags, Run
from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.state_files import LocalNode, read_flag


def is_stopped(vm: VmFacts) -> bool:
    """It stays down until somebody starts it."""
    is_down = vm.stopped or any(copy.failed or copy.off for copy in (vm.me, vm.peer))
    return is_down and not (vm.me.running or vm.peer.running or vm.moving)


def refusal(node: NodeFacts, vm: VmFacts) -> str:
    """Why this node's copy may not be the guest's latest data, or may change. Return "" if it can be read."""
    if node.stale:
        return node.stale
    if not is_stopped(vm) or vm.primary or vm.peer_primary:
        return "its disks are in use"
    if vm.unfinished:
        return f"its disks are partly overwritten, by {vm.unfinished}"
    if vm.me.disk != "UpToDate" or vm.split_brain:
        return "this node has no good copy of its disks: see kc-status"
    is_latest = vm.connected or vm.me.ahead or node.missing or (vm.me.even and not vm.peer.ahead)
    return "" if is_latest else "the peer's copy may be newer: see kc-status"


def is_our_turn(node: NodeFacts, vm: VmFacts) -> bool:
    """Only one node does it: the one on which the guest went down by itself, or else its home node."""
    if refusal(node, vm):
        return False
    peer_can = node.alive and not node.peer.asked and vm.me.drbd is not None and vm.me.drbd.peer_disk == "UpToDate"
    here, there = (copy.off or copy.failed for copy in (vm.me, vm.peer))
    return not peer_can or (vm.at_home if here == there else here)


def stop_mark(local: LocalNode, vm: Vm) -> str:
    """It changes when the guest has run, was restored, or has other settings or disks."""
    stopped, unfinished = (read_flag(local, flag / vm.name) for flag in (Flags.STOPPED, Flags.UNFINISHED))
    parts: list[object] = [stopped.counter, unfinished.counter, vm.edition, vm.backup_skip, kernel.sizes(vm.name)]
    for mark in () if stopped.yes else (Run.OFF, Run.FAILED, Run.OFF.peer, Run.FAILED.peer):
        with suppress(OSError):
            parts.append(os.stat(local.run.path(mark / vm.name)).st_mtime_ns)
    return f"{zlib.crc32(repr(parts).encode()):08x}"
