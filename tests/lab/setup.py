"""The configuration of the laboratory's pair, written into its nodes."""

from __future__ import annotations

import subprocess
from collections.abc import Mapping
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.lab.pair import NODES, PRODUCTION, STORAGE, SWITCH, VMS, Pair

CONFIG = "/etc/kisscluster/kisscluster.conf"
SECRET = "/etc/kisscluster/secret"
LVM = 'devices {\n    global_filter = [ "r|^/dev/drbd|" ]\n}\n'  # as docs/install-by-hand.md has it
HANDLER = "/usr/bin/kc-fence-peer"
SECTOR = 512
# Containers have no loop devices, and the stand-in for DRBD takes the file itself: path, text and mode
LOSETUP = "/usr/local/sbin/losetup", '#!/bin/sh\ntest "$1" != --find || echo "$3"\n', 0o755
# For scenarios. Under tcg the peer needs some seconds to notice that a LAN is back
SETTINGS: dict[str, object] = {"settle": 3}
SLOW: dict[str, object] = {"settle": 10}
MINOR_STEP = 100  # from one volume of a guest to its next
GUESTS: dict[str, object] = {"stop_timeout": 1}  # the guest of one sector knows no power button
KVM_GUESTS: dict[str, object] = {**GUESTS, "accel": "kvm"}  # on the virtual pair

RESOURCE = """\
resource {vm} {{
  protocol C;
  disk {{ fencing resource-and-stonith; on-io-error detach; discard-zeroes-if-aligned no; }}
  options {{ on-no-data-accessible suspend-io; }}
  net {{
    ping-int 1; ping-timeout 5; timeout 30; connect-int 1;
    after-sb-0pri discard-zero-changes; after-sb-1pri disconnect; after-sb-2pri disconnect;
  }}
  handlers {{
    fence-peer "/usr/bin/kc-fence-peer";
    unfence-peer "touch /run/kisscluster/wake/failover";
    split-brain "touch /var/lib/kisscluster/split-brain/$DRBD_RESOURCE /run/kisscluster/wake/failover";
    local-io-error "touch /run/kisscluster/wake/failover";
    before-resync-target "test ! -e /var/lib/kisscluster/ahead/$DRBD_RESOURCE";
  }}
{volumes}
  on node1 {{ address {address1}:{port}; }}
  on node2 {{ address {address2}:{port}; }}
}}
"""


def kisscluster_conf(fences: Mapping[str, str] | None = None, /, **changes: object) -> str:
    """The text of kisscluster.conf; changes replace or add top-level keys; fences: each node's fence command."""
    settings: dict[str, object] = {
        "cluster": "lab", "ping": SWITCH, "port": 5324, "interval": 0.5, "deadtime": 3.0, "settle": 30,
        "failback": "migrate", "failback_after": 600, **({"fence_timeout": 30} if fences else {}), **changes}
    power_on = settings.pop("power_on", "")  # the same for both nodes
    lines = [f"{key} = {value}" for key, value in settings.items()] + ["[nodes]"]
    for node in NODES:
        lines += [f"  [[{node}]]", f"    production = {PRODUCTION[node]}"]
        lines += [f"    storage = {STORAGE[node]}"]
        lines += [f'    fence = "{fences[node]}"'] if fences and node in fences else []
        lines += [f'    power_on = "{power_on}"'] if power_on else []
    return "\n".join(lines) + "\n"


def vm_conf(vm: str, **changes: object) -> str:
    """The text of a guest's definition."""
    settings: dict[str, object] = {
        "node": VMS[vm].home, "memory": 32, "cpus": 1, "bridge": "br0", "disk": "ide", "accel": "tcg",
        **changes}
    return "".join(f"{key} = {value}\n" for key, value in settings.items())


def backing_disk(first: str, volume: int) -> str:
    """`first`: that of volume 0."""
    return f"{first}_{volume}" if volume else first


def drbd_resource(vm: str, disk: str, volumes: int = 1) -> str:
    """The text of /etc/drbd.d/VM.res."""
    lines = [f"  volume {number} {{ device minor {VMS[vm].minor + number * MINOR_STEP}; "
             f"disk {backing_disk(disk, number)}; meta-disk internal; }}" for number in range(volumes)]
    return RESOURCE.format(vm=vm, volumes="\n".join(lines), port=VMS[vm].port,
                           address1=STORAGE["node1"], address2=STORAGE["node2"])


@cache
def guest(ticks: int = 2, disks: int = 1) -> bytes:
    """The boot sector of the guest that counts on its disk (guest.s); `ticks`: of 55 ms, from one write to the next."""
    return boot_sector("guest.s", ticks=ticks, disks=disks)


def boot_sector(name: str, **symbols: int) -> bytes:
    """Assembled from a source in this folder."""
    source, defined = Path(__file__).with_name(name), [f"--defsym={key}={value}" for key, value in symbols.items()]
    with TemporaryDirectory() as directory:
        subprocess.run(["as", "--32", *defined, str(source), "-o", "guest.o"], cwd=directory, check=True)
        subprocess.run(["ld", "-m", "elf_i386", "-Ttext", "0x7c00", "--oformat", "binary", "guest.o",
                        "-o", "guest.bin"], cwd=directory, check=True)
        return (Path(directory) / "guest.bin").read_bytes()


def guest_disk(mebibytes: int, ticks: int = 2) -> bytes:
    """A whole disk with the guest in its first sector and its counter at zero."""
    return guest(ticks).ljust(mebibytes << 20, b"\0")


def count_on(sectors: bytes) -> int:
    """The guest's counter, from the first two sectors of its disk."""
    return int.from_bytes(sectors[SECTOR:SECTOR + 4], "little")


def write_config(pair: Pair, disks: Mapping[str, str], guest: Mapping[str, object] = GUESTS,
                 own: Mapping[str, Mapping[str, object]] = {}, /, *, volumes: int = 1, **changes: object) -> None:
    """Write /etc/kisscluster and /etc/drbd.d on both nodes.

    `disks`: each guest's backing device. `guest`: the keys of every guest. `own`: further keys, by guest.
    """
    secret = _secret(pair)
    write_resources(pair, disks, volumes=volumes)
    for node in NODES:
        pair.run(node, "install -d -m 0755 /etc/kisscluster/vm")
        pair.write(node, "/etc/lvm/lvmlocal.conf", LVM)
        pair.write(node, CONFIG, kisscluster_conf(**changes))
        pair.write(node, SECRET, secret, mode=0o600)
        for vm in disks:
            pair.write(node, f"/etc/kisscluster/vm/{vm}.conf", vm_conf(vm, **{**guest, **own.get(vm, {})}))


def start(pair: Pair) -> None:
    """Start and enable KISScluster, without waiting."""
    for node in NODES:
        pair.run(node, "systemctl enable --now --no-block kisscluster.target")


def write_resources(pair: Pair, disks: Mapping[str, str], handler: str = HANDLER, volumes: int = 1) -> None:
    """Write only /etc/drbd.d, with that fence-peer handler."""
    for node in NODES:
        for vm, disk in disks.items():
            text = drbd_resource(vm, disk, volumes).replace(HANDLER, handler)
            pair.write(node, f"/etc/drbd.d/{vm}.res", text)


def _secret(pair: Pair) -> str:
    pair.run(NODES[0], f"test -e {SECRET} || kc-keygen")
    return pair.read(NODES[0], SECRET)
