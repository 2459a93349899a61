"""How memory is counted, in MiB (docs/dev/platform.md, "Memory").

A start asks only for the least that a guest takes. A guest that is refused is down for certain, while one that starts
may never use all its memory. Warnings count the most that it can take, so they come before a start is refused.
"""

OVERHEAD = 64  # QEMU itself, with one vCPU and a display
PER_CPU = 1  # each further vCPU: its thread, its state in KVM, and its queues
TABLES = 150  # MiB of a guest for each MiB of page tables, KVM's tables and dirty logs
PROGRAMS = 256  # of the node
KERNEL = 128  # MiB of a node for each MiB that its kernel uses or keeps free
BITMAP = 32768  # MiB of disks for each MiB of DRBD's bitmap
RESTIC, RESTIC_INDEX = 300, 4096  # restic itself, and the MiB of disks for each MiB of its index


def least(memory: int) -> int:
    """What a guest needs to be started."""
    return memory + OVERHEAD


def most(memory: int, cpus: int) -> int:
    """What a guest takes when it has used all its memory, and migrates."""
    return least(memory) + memory // TABLES + PER_CPU * (cpus - 1)


def largest_guest(spare: int) -> int:
    """The memory of the largest guest with one vCPU whose `most` fits into `spare`."""
    return max(0, ((spare - OVERHEAD + 1) * TABLES - 1) // (TABLES + 1))


def for_starts(total: int, reserve: int) -> int:
    """What a node offers to the `least` of its guests."""
    return max(0, total - reserve)


def for_certain(total: int, reserve: int, disks: int, restic: bool = False) -> int:
    """What a node offers to the `most` of its guests. `disks`: the size of all that it mirrors."""
    backups = RESTIC + disks // RESTIC_INDEX if restic else 0
    return for_starts(total, max(reserve, PROGRAMS + backups + total // KERNEL + disks // BITMAP))
