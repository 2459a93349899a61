"""Detect oversized virtio queues, which QEMU 10.0.13 gives to every guest (docs/dev/platform.md)."""

from kisscluster.base.exits import Failure
from kisscluster.hypervisor.qmp import Qmp

MAX_QUEUE_SIZE = 1024  # entries; the limit for any virtio queue
FIRST_STRICT_RELEASE = 11  # the first QEMU release that refuses them
# For any other device QEMU queries the backend, and a vhost-user backend then stops that queue permanently.
SAFE_DEVICES = frozenset(f"virtio-{kind}-device" for kind in ("blk", "scsi", "serial", "rng"))


def too_long(qmp: Qmp) -> bool:
    """Does every device have the maximum queue size, even one that allows only 8 entries?"""
    try:
        paths = [device.get("path") for device in qmp.items("x-query-virtio")]
        own = [one for one in paths if str(qmp.request("qom-get", {"path": one, "property": "type"})) in SAFE_DEVICES]
        queues = [qmp.execute("x-query-virtio-queue-status", path=path, queue=0) for path in own]
    except Failure:  # these are debugging commands, which another release may lack
        return False
    return bool(queues) and all(queue.get("vring-num") == MAX_QUEUE_SIZE for queue in queues)


def refuses(version: str) -> bool:
    """Does this QEMU version refuse to receive such a guest?"""
    major = version.partition(".")[0]
    return major.isdecimal() and int(major) >= FIRST_STRICT_RELEASE
