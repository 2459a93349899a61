"""Find out whether a guest writes UEFI variables during its migration, which would lose them (docs/dev/platform.md).

QEMU clears a write threshold at the first write beyond it. So this reads no disk, and outlasts the sender's process.
"""

from kisscluster.hypervisor.hardware import VARIABLES_NODE
from kisscluster.hypervisor.qmp import Qmp


def begin(qmp: Qmp) -> None:
    qmp.request("block-set-write-threshold", {"node-name": VARIABLES_NODE, "write-threshold": 1})


def saw_write(qmp: Qmp) -> bool:
    nodes = qmp.items("query-named-block-nodes", flat=True)
    return not any(node.get("node-name") == VARIABLES_NODE and node.get("write_threshold") for node in nodes)
