"""The processor flags that Windows needs under KVM (docs/dev/platform.md, "Flags for Windows")."""

import os
from contextlib import suppress

from kisscluster.base.config import Vm
from kisscluster.base.config_text import contents
from kisscluster.base.state import system_path

# Without these Hyper-V enlightenments Windows is slow, and uses CPU time while idle.
BASIC = """
hv-relaxed hv-vapic hv-spinlocks=0x1fff hv-vpindex hv-runtime hv-synic hv-stimer hv-reset hv-time hv-ipi
""".split()
UP_TO_7 = (*BASIC, "hv-tlbflush")
# Windows ignores the vendor. Other systems would take QEMU's default, Microsoft's name, for a real Hyper-V.
FROM_8 = (*BASIC, "hv-stimer-direct", "hv-frequencies", "hv-vendor-id=Linux KVM Hv")
ON_AMD, ON_INTEL = "arch-capabilities=off", "hv-evmcs"


def of_guest(vm: Vm) -> tuple[str, ...]:
    if vm.accel != "kvm" or vm.hardware == 1:
        return ()
    if vm.hardware < 8:
        return UP_TO_7 if vm.clock == "localtime" else ()
    return (*FROM_8, *_of_vendor()) if vm.cpu == "host" else FROM_8


def _of_vendor() -> list[str]:
    """Each start asks anew, because the peer may have another vendor. No guest migrates between vendors."""
    if os.path.exists(system_path("/sys/module/kvm_amd")):
        return [ON_AMD]
    with suppress(OSError):  # QEMU refuses this flag unless KVM lets guests run a hypervisor of their own
        if contents(system_path("/sys/module/kvm_intel/parameters/nested")) == b"Y\n":
            return [ON_INTEL]
    return []
