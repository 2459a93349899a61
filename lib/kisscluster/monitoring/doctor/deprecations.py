"""Find the guests whose machine type this node's QEMU has deprecated. A later QEMU will not start them."""

from kisscluster.base.config import Vm
from kisscluster.base.problem import Problem, problem
from kisscluster.base.run import Runner
from kisscluster.hypervisor.machine_types import LIST, MACHINES, deprecated, supported


def find_deprecations(runner: Runner, vms: list[Vm]) -> tuple[list[Problem], list[str]]:
    """Return the problems, and ["machine types"] if QEMU could not be asked."""
    listing = runner.query(*LIST)
    if listing.status:
        return [], ["machine types"]
    old = deprecated(listing.stdout)
    current = set(supported(listing.stdout)) - set(old)
    step = f"set hardware {max(current)}" if current else "upgrade KISScluster, and set its newest hardware"
    found = []
    for number in old:
        if names := ", ".join(vm.name for vm in vms if vm.hardware == number):
            found.append(problem("setup:deprecated", names, number=number, machine=MACHINES[number], step=step))
    return found, []
