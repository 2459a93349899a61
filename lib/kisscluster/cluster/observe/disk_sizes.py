"""Find the volumes whose size meets a bug of DRBD (docs/dev/drbd.md, "A size to avoid")."""

import os

from kisscluster.cluster.decide.drbd_config import is_bad_size
from kisscluster.cluster.observe import kernel


def volumes_of_bad_size(name: str) -> list[int]:
    devices = {int(os.path.basename(path)): os.path.basename(os.path.realpath(path)) for path in kernel.volumes(name)}
    return [number for number, device in devices.items() if is_bad_size(kernel.device_size(device))]
