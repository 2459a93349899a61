"""The CPU flags for Windows, and those of the CPU levels."""

from __future__ import annotations

import re
import subprocess

from kisscluster.base.cpu_levels import LEVELS
from kisscluster.base.cpu_model import PROTECTIONS
from kisscluster.hypervisor import windows_flags
from tests.unit.hypervisor.machine import needs_qemu


@needs_qemu
def test_qemu_knows_every_cpu_flag_that_a_guest_may_get() -> None:
    """That includes the flags that only KVM can offer."""
    done = subprocess.run(["qemu-system-x86_64", "-device", "max-x86_64-cpu,help"], capture_output=True, text=True)
    known = set(re.findall(r"(?m)^ +([\w.-]+)=", done.stdout))
    flags = (*windows_flags.UP_TO_7, *windows_flags.FROM_8, windows_flags.ON_AMD, windows_flags.ON_INTEL)
    wanted = {argument.split("=")[0] for argument in flags}.union(*LEVELS.values(), PROTECTIONS)
    assert len(known) > 100 and wanted <= known
