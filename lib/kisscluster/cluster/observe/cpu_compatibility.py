"""Check whether a guest can migrate to the peer's CPU, and choose CPU features so that it can."""

from contextlib import suppress

from kisscluster.base.config import Vm
from kisscluster.base.cpu_levels import LEVELS
from kisscluster.base.cpu_model import CpuFeatures, Processor, common
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state_names import Run, Var
from kisscluster.cluster.observe.last_good_config import as_running
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor import kvm_cpu

PROTECTED = {2: 4, 3: 5}  # hardware version: its equivalent that also shows CPU protections


def with_processor(local: LocalNode, vm: Vm, arrives: bool = False) -> Vm:
    """Add the CPU features for a start on this node. A booting guest gets the protections that both nodes have.

    A migrating guest (`arrives`) keeps those that it has seen. Raises Failure if this node lacks any of them.
    """
    if not vm.sees_protections:
        return vm
    mine = kvm_cpu.supported_features()
    if not arrives:
        return vm._replace(shown=str(mine.common(_peer_features(local))) if mine else "")
    seen = CpuFeatures.parse(local.run.read(Run.SHOWN.peer / vm.name))
    if not mine or not seen:
        source = local.config.peer.name if mine else "this node's KVM"
        raise Failure(Exit.UNAVAILABLE, f"{vm.name}: {source} does not report the guest's processor features")
    if missing := seen.beyond(mine):
        raise Failure(Exit.UNAVAILABLE, f"{vm.name}: this node's processor lacks {missing}, which the guest uses")
    return vm._replace(shown=str(seen))


def _peer_features(local: LocalNode) -> CpuFeatures | None:
    """Return the peer's last known CPU features, even from before this node's last boot."""
    for name in (Run.KVM.peer, Run.KEPT_KVM):
        if found := CpuFeatures.parse(local.run.read(name)):
            return found
    with suppress(OSError):
        return CpuFeatures.parse(local.state.read(Var.PEER_KVM))
    return None


def cpu_mismatch(local: LocalNode, vm: Vm) -> str:
    """Explain why the guest cannot migrate to the peer's CPU, where it could hang, or return "".

    `vm` comes from the current file. A running guest is checked with the configuration that it was started with.
    """
    if local.run.has(Run.RUNNING / vm.name):
        vm = as_running(local, vm, local.run.read(Run.DEFINITION / vm.name)) or vm
    if vm.accel != "kvm" or "-cpu" in vm.extra.split():
        return ""
    if vm.cpu != "host":
        return _lost_features(local, vm.name)
    # The peer's CPU comes from a saved file, because a rebooting peer reports nothing for a while.
    mine, theirs = (Processor.parse(local.run.read(name)) for name in (Run.PROCESSOR, Run.KEPT_PROCESSOR))
    if not mine.name or not theirs.name:
        return ""
    if mine == theirs:
        return _other_qemu(local, mine.level)
    level = common(mine, theirs)
    both = f"the nodes' processors differ ({mine.name}, {mine.level}; {theirs.name}, {theirs.level})"
    if mine.name == theirs.name:
        both = "the nodes' processors differ only in their flags, probably after a kernel or microcode update"
    if level and vm.hardware in PROTECTED and local.run.has(Run.KEPT_KVM):
        return f"{both}: cpu = {level} and hardware = {PROTECTED[vm.hardware]} suit both"
    return f"{both}: cpu = {level} suits both" if level else both


def _other_qemu(local: LocalNode, level: str) -> str:
    """`host` gives a guest each flag that its QEMU knows, so two releases show it different processors."""
    mine, theirs = (".".join((local.run.read(name) or "").split(".")[:2]) for name in (Run.QEMU, Run.KEPT_QEMU))
    if not mine or not theirs or mine == theirs:
        return ""
    both = f"cpu = host differs between the nodes' QEMU {mine} and {theirs}"
    return f"{both}: cpu = {level} suits both" if level in LEVELS else both


def _lost_features(local: LocalNode, name: str) -> str:
    """Detect a peer that was replaced, or has lost a microcode update, since the guest started."""
    seen, theirs = CpuFeatures.parse(local.run.read(Run.SHOWN / name)), _peer_features(local)
    missing = seen.beyond(theirs) if seen and theirs else ""
    if not missing:
        return ""
    return f"{local.config.peer.name}'s processor lacks {missing}, which it uses until it is restarted"
