"""The files, programs and bridges that a rehearsal depends on. If one changes, the guests are rehearsed again."""

import os
import re
import zlib
from contextlib import suppress

from kisscluster.base import clock
from kisscluster.base.config import Config, digest
from kisscluster.base.state import RunState, State, system_path
from kisscluster.base.state_names import Run
from kisscluster.cluster.decide.drbd_state import FAILED_DISK
from kisscluster.cluster.decide.facts import STALE
from kisscluster.cluster.for_tools import fence_check
from kisscluster.cluster.observe import kernel
from kisscluster.cluster.observe.node_faults import REHEARSED
from kisscluster.cluster.observe.state_files import LocalNode

BACKING_DISK = re.compile(r"\bdisk\s+(/[^\s;]+)")
REPEAT_INTERVAL = 3600  # seconds between rehearsals if nothing changes
RETRY_INTERVAL = 300  # the same while there is a problem


def fingerprint(config: Config, run: RunState, unready: bool) -> str:
    """Return a digest of all inputs. `unready`: the last rehearsal found a problem.

    Files named in `extra` are left to the rehearsal, because a hanging file server must not block the tick.
    """
    root = State(system_path(""))
    inputs = [digest(config, whole=False), str(config.reserve), str(config.hardware), config.peer.fence]
    inputs += [run.read(what) or "" for what in (Run.KEPT_PROCESSOR, Run.KEPT_QEMU, Run.KEPT_KVM)]  # the peer's
    disks = kernel.read()
    inputs += sorted(disks) or [kernel.drbd_version()]  # a disk that comes up was repaired
    inputs += [f"{name} {STALE}" for name in run.names(Run.MISSING_DISK) if run.read(Run.MISSING_DISK / name) == STALE]
    failed = [name for name, state in disks.items() if state.disk in FAILED_DISK]
    inputs += failed
    unready = unready or bool(failed)
    period = RETRY_INTERVAL if unready else REPEAT_INTERVAL
    inputs += [os.uname().nodename, str(int(clock.boottime()) // period)]
    inputs += [f"{bridge} {kernel.mtu(bridge)} {kernel.mac(bridge)}" for bridge in kernel.bridges()]
    # If the peer's access to the backup store changes, ours may have changed too
    stores = [run.read(Run.STORE.peer / name) or "" for name in run.names(Run.STORE.peer)]
    inputs += [config.backup, *(line.partition(" ")[0] for line in stores)]
    files = ["var/lib/dpkg/status", "usr/bin/qemu-system-x86_64", "etc/systemd/system", "run/systemd/system"]
    files += [f"etc/drbd.d/{name}" for name in root.names("etc/drbd.d")]
    inputs.append(os.path.realpath(root.path("etc/localtime")))
    # The backing device of a failed disk may have been replaced.
    files += [disk[1:] for name in failed for disk in BACKING_DISK.findall(root.read(f"etc/drbd.d/{name}.res") or "")]
    files += ["etc/lvm/backup"] if unready else []  # vgcreate and lvcreate write there
    files += [file[1:] for file in fence_check.files(config)]
    for file in files:
        with suppress(OSError):
            # The ctime also changes if a file was briefly moved away or its mode changed.
            inputs.append(f"{file} {os.stat(root.path(file)).st_ctime_ns}")
    with suppress(OSError):
        # Not its ctime: udev touches /dev/kvm whenever a VM starts or ends, and so at every rehearsal.
        kvm = os.stat(root.path("dev/kvm"))
        inputs.append(f"dev/kvm {kvm.st_ino} {kvm.st_mode} {kvm.st_uid} {kvm.st_gid}")
    return f"{zlib.crc32(' '.join(inputs).encode()):08x}"


def was_unready(local: LocalNode) -> bool:
    return any(local.run.has(Run.WRONG / name) for name in REHEARSED) or bool(local.run.names(Run.UNREADY))


def expected_fingerprint(local: LocalNode) -> str:
    """Return what `rehearsed` contains once all guests have been rehearsed with the current inputs."""
    return fingerprint(local.config, local.run, was_unready(local))
