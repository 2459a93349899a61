"""A resync begins anew if its target has lost power (docs/dev/data-safety.md, "A cut resync begins anew")."""

from kisscluster.base.cli import Call
from kisscluster.base.exits import Exit
from kisscluster.base.run import Completed
from kisscluster.cluster.act import arrival, drbd
from kisscluster.cluster.decide.drbd_state import FAILED_DISK, was_cut_in_resync
from kisscluster.cluster.observe import kernel

DONE = Completed(0, "", "")


def begin_anew(call: Call, name: str) -> Completed:
    """Call this before the disks are attached, which erases the evidence. Attach them only after a status of 0."""
    if (state := kernel.read().get(name)) and state.disk not in FAILED_DISK:
        return DONE
    if failed := arrival.give_way(call, name):
        return failed
    found = drbd.generation(call.runner, name)
    if found.status == Exit.TIMEOUT:
        return found
    if not found.status and not any(map(was_cut_in_resync, found.stdout.split())):
        return DONE
    # One by one: drbdadm stops at a volume that fails, and a complete volume may be the only good one
    for volume in drbd.volumes(call.runner, name):
        if not kernel.is_attached(volume) and (ended := _begin_volume_anew(call, volume)).status:
            return ended
    return DONE


def _begin_volume_anew(call: Call, volume: str) -> Completed:
    found = drbd.generation(call.runner, volume)
    if found.status == Exit.TIMEOUT:
        return found
    if not was_cut_in_resync(found.stdout):  # also if the meta-data are unreadable: DRBD then cannot attach the disk
        return DONE
    if any(map(kernel.writes_through, drbd.backing_disks(call.runner, volume))):
        return DONE
    call.log(f"{volume}: this disk went off during a resync, and may have lost blocks: resyncing all of it")
    return drbd.invalidate(call.runner, volume)
