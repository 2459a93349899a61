"""What the Ansible collection imports from a node of any release."""

from kisscluster.hypervisor.hardware import identity, supported

__all__ = ["identity", "newest"]


def newest(version: str) -> int:
    """The released collections take an even number for QEMU 7.2, and would then refuse guests with 3, 5 and 7."""
    return 7 if 7 in supported(version) else 6
