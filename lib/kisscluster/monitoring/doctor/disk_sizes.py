"""Find the disks whose size meets a bug of DRBD (docs/drbd.md, "A size to avoid")."""

from collections.abc import Iterator

from kisscluster.base.config import Vm
from kisscluster.base.problem import Problem
from kisscluster.cluster.decide.drbd_config import BAD_SIZE, is_bad_size
from kisscluster.cluster.observe import kernel


def find_bad_sizes(vms: list[Vm]) -> Iterator[Problem]:
    minors = kernel.minors(kernel.by_res())
    for vm in vms:
        for minor in sorted(minors.get(vm.name, [])):
            if is_bad_size(kernel.device_size(f"drbd{minor}")):
                advice = 'see "A size to avoid" in /usr/share/doc/kisscluster/drbd.md'
                yield Problem("setup", vm.name, f"/dev/drbd{minor}: {BAD_SIZE}", advice=advice)
