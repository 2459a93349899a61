"""The room for new disks in this node's volume groups."""

import re

from kisscluster.base import run
from kisscluster.base.cli import Call
from kisscluster.base.node_names import quoted
from kisscluster.cluster.decide.facts import NodeFacts

# --readonly takes no lock, so a vgs that hangs with a disk blocks no other LVM command
VGS = ("vgs", "--readonly", "--noheadings", "--nosuffix", "--units=b", "--separator=|", "-o", "vg_name,vg_free")
TIMEOUT = 3.0  # seconds
NOT_INSTALLED = 127


def largest_disk(free: int) -> int:
    """MiB of a disk that fits into `free` bytes, together with DRBD's meta-data."""
    return max(0, ((free - free // 32000) >> 20) - 1)


def room_for_disks(call: Call, node: NodeFacts) -> dict[str, int] | None:
    """MiB by volume group, or None if LVM cannot be asked."""
    why = "a disk hangs"
    if not node.me.hung:  # each vgs would stay until the disk answers
        done = run.run(VGS, min(TIMEOUT, call.timeout))
        if done.status in (0, NOT_INSTALLED):
            rows = re.findall(r"^ *(\S+)\|(\d+)$", done.stdout, re.M)
            return {name: largest_disk(int(free)) for name, free in rows}
        why = quoted(done.message or f"vgs ended with {done.status}")
    call.log(f"the room in this node's volume groups is not known: {why}")
    return None
