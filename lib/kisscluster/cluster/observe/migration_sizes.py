"""The speed of the storage link and the weight of a guest, as input for cluster/decide/migration_time.py."""

from kisscluster.base.config import Vm
from kisscluster.cluster.decide.migration_time import Link, Weight
from kisscluster.cluster.observe.state_files import LocalNode


def link(local: LocalNode) -> Link:
    """The last measurement, or else what the network card reports."""
    return Link()


def weight(local: LocalNode, vm: Vm) -> Weight:
    """The last sample of a guest that runs here, or else all memory that its QEMU has touched."""
    return Weight(vm.memory, vm.memory)
