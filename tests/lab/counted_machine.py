"""One emulated Debian whose clock counts instructions, so that the host's speed and load do not change its times.

It has one processor, which runs an instruction in a nanosecond, and no network card. Its clock leaps while it waits
for the host. So a script must read each file of the root once before it measures.
"""

import subprocess
from collections.abc import Mapping
from pathlib import Path
from tempfile import NamedTemporaryFile

from kisscluster.base.run import WITH_US
from tests.lab import virtual_image
from tests.lab.progress import LabError

TIMEOUT = 3600  # seconds of the host
QEMU = "qemu-system-x86_64 -M pc -cpu Westmere -icount shift=0,sleep=off -nodefaults -display none -no-reboot"
KERNEL = ("console=ttyS0 quiet loglevel=1 rdinit=/counted panic=-1 "
          f"{virtual_image.EMULATED} hardened_usercopy=off nosoftlockup")
INIT = """#!/busybox sh
/busybox mount -t devtmpfs dev /dev
for module in /modules/*; do /busybox insmod $module; case $module in *virtio_blk*) break; esac; done
/busybox mount -t ext4 -o noatime /dev/vda /root
/busybox mount -t tmpfs run /root/run
for file in /given-*; do /busybox cp $file /root/run/${file#/given-}; done
exec /busybox switch_root /root /bin/bash /run/init
"""
PASSED = "the script has passed"
SECOND_INIT = f"""\
export NO_COLOR=1 PATH=/usr/sbin:/usr/bin:/lib/drbd PYTHONPATH=/usr/share/kisscluster/lib
mount -t proc proc /proc; mount -t sysfs sys /sys; mount -t devtmpfs dev /dev; ln -s /proc/self/fd/0 /dev/stdin
exec >/dev/ttyS0 2>&1
cd /run; mkdir lock; ip link set lo up
bash -e script && echo {PASSED} || dmesg | tail -5
stty -F /dev/ttyS0 sane  # waits until all is printed
busybox reboot -nf
"""


def run(script: str, files: Mapping[str, str], deb: Path | None = None, memory: str = "4G",
        suite: str = virtual_image.SUITE) -> list[str]:
    """Run a shell script in a folder with those files, and return the lines that it prints."""
    debian = virtual_image.base(suite=suite)
    disk = f"file={virtual_image.root_disk(debian, deb)},format=raw,if=virtio,snapshot=on"
    given = {f"given-{name}": text for name, text in {**files, "init": SECOND_INIT, "script": script}.items()}
    with NamedTemporaryFile() as initrd:
        initrd.write(debian.initrd.read_bytes() + virtual_image.scripts_archive({"counted": INIT, **given}))
        initrd.flush()
        command = [*WITH_US, *QEMU.split(), "-m", memory, "-serial", "stdio", "-drive", disk,
                   "-kernel", debian.kernel, "-initrd", initrd.name, "-append", KERNEL]
        done = subprocess.run(command, input="", capture_output=True, text=True, errors="replace", timeout=TIMEOUT)
    lines = done.stdout.splitlines()
    if PASSED not in lines:
        raise LabError(f"the script has failed:\n{done.stdout}{done.stderr}")
    return lines[: lines.index(PASSED)]
