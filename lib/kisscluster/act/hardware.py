"""What the Ansible collection imports from a node of any release."""

import re

from kisscluster.hypervisor.hardware import identity

__all__ = ["identity", "newest"]


def newest(version: str) -> int:
    """`version`: the output of QEMU's --version.

    The released collections take an even number for QEMU 7.2, and would then refuse guests with 3, 5 and 7.
    """
    found = re.search(r"version (\d+)", version)
    return 7 if found and int(found[1]) >= 10 else 6
