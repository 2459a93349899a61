"""Disks as Debian's installer leaves them: priority `standard`, an ssh server, GRUB, ifupdown, and nothing masked."""

from __future__ import annotations

import shutil
import uuid
from collections.abc import Sequence
from pathlib import Path

from tests.lab import build
from tests.lab.pair import PRODUCTION, SWITCH
from tests.lab.progress import run_logged
from tests.lab.virtual_image import EMULATED, OVERLAY, run

SUITES = {12: "bookworm", 13: "trixie"}
PACKAGES = "linux-image-amd64 initramfs-tools busybox zstd apparmor grub-pc openssh-server".split()
LAN_CARD, STORAGE_CARD = "ens5", "ens6"  # udev names them after their slots
START = 1 << 20  # bytes before the partition
SYSTEM_MIB = 8192
INTERFACES = """\
# This file describes the network interfaces available on your system
# and how to activate them. For more information, see interfaces(5).

source /etc/network/interfaces.d/*

# The loopback network interface
auto lo
iface lo inet loopback

# The primary network interface
allow-hotplug {card}
iface {card} inet static
\taddress {address}/24
\tgateway {router}
\t# dns-* options are implemented by the resolvconf package, if installed
\tdns-nameservers {router}
\tdns-search example.org
"""
HOSTS = """\
127.0.0.1\tlocalhost
127.0.1.1\t{node}.example.org\t{node}

# The following lines are desirable for IPv6 capable hosts
::1     localhost ip6-localhost ip6-loopback
ff02::1 ip6-allnodes
ff02::2 ip6-allrouters
"""
SOURCES = f"deb [trusted=yes] http://{SWITCH}/ ./\n"
AGENT = "usr/local/sbin/lab-agent"
AGENT_UNIT = f"""\
[Service]
ExecStart=/usr/bin/python3 -I -S /{AGENT} --no-dots
KillMode=process
[Install]
WantedBy=multi-user.target
"""
INSTALL = "apt-get install -y --no-install-recommends -o Dpkg::Options::=--force-unsafe-io"
PERSONALISE = "rm /etc/ssh/ssh_host_* && ssh-keygen -A && systemctl enable lab-agent.service"
# A detached loop device vanishes with its last user. Without udev's link, GRUB would not use the UUID.
INSTALL_GRUB = """\
disk=$(losetup --find --show --partscan "$1"); exec 3< $disk; losetup --detach $disk
part=${disk}p1; partx --update $disk
mount $part "$2"
cd "$2"
mount -t proc proc proc; mount -t sysfs -o ro sys sys; mount -t tmpfs dev dev
cp -a /dev/null /dev/zero $disk $part dev
mkdir -p dev/disk/by-uuid; ln -s $part dev/disk/by-uuid/$3
chroot . grub-install --target=i386-pc $disk
chroot . update-grub
cd /; umount --recursive "$2"
"""


def root(release: int) -> Path:
    """The packages of a new installation, as a folder that must not be changed."""
    words = ["mmdebstrap", "--variant=standard", f"--include={','.join(PACKAGES)}", SUITES[release]]

    def make(work: Path) -> None:
        run_logged([*words, str(work / "root")], work / "log", f"Debian {release} as installed")

    return build.cached(f"stock-{release}", build.digest(*words), make) / "root"


def inside(tree: Path, command: str) -> None:
    """Run a shell command in a Debian root, with this machine's network."""
    words = ["unshare", "--mount", "--pid", "--fork", "--kill-child", f"--root={tree}", "--mount-proc",
             "env", "DEBIAN_FRONTEND=noninteractive", "sh", "-ec", command]
    run_logged(words, tree.with_name("log"), command[:30])


def copy_root(release: int, tree: Path) -> None:
    """Make a copy of root() that can reach Debian's mirrors."""
    run("cp", "-a", root(release), tree)
    shutil.copy("/etc/resolv.conf", tree / "etc/resolv.conf")


def system_disk(release: int, node: str, more: Sequence[str] = ()) -> Path:
    """A node's raw disk. `more`: packages that are installed beforehand, which takes an emulated node minutes."""
    files = {
        "etc/hostname": f"{node}\n",
        "etc/hosts": HOSTS.format(node=node),
        "etc/machine-id": f"{uuid.uuid5(uuid.NAMESPACE_DNS, node).hex}\n",
        "etc/network/interfaces": INTERFACES.format(card=LAN_CARD, address=PRODUCTION[node], router=SWITCH),
        "etc/resolv.conf": f"search example.org\nnameserver {SWITCH}\n",
        "etc/apt/sources.list": SOURCES,
        "etc/default/grub.d/lab.cfg": f'GRUB_TIMEOUT=0\nGRUB_CMDLINE_LINUX="console=ttyS0 {EMULATED}"\n',
        "etc/systemd/system/lab-agent.service": AGENT_UNIT,
        AGENT: (OVERLAY / AGENT).read_text(),
    }

    def make(work: Path) -> None:
        tree = work / "root"
        copy_root(release, tree)
        if more:
            inside(tree, f"apt-get update; {INSTALL} {' '.join(more)}; apt-get clean")
        shutil.rmtree(tree / "var/lib/apt/lists")
        for name, text in files.items():
            (tree / name).write_text(text)
        inside(tree, PERSONALISE)
        make_bootable(tree, work / "disk.raw", SYSTEM_MIB)

    key = build.digest(str(root(release)), repr(files), PERSONALISE, INSTALL_GRUB, *more)
    return build.cached(f"stock-{release}-{node}", key, make) / "disk.raw"


def make_bootable(tree: Path, disk: Path, mib: int) -> None:
    """Turn a Debian root into a raw disk with one partition, which its own GRUB boots. The root is deleted."""
    name = str(uuid.uuid4())
    (tree / "etc/fstab").write_text(f"UUID={name} / ext4 errors=remount-ro 0 1\n")
    first, sectors = START // 512, ((mib << 20) - START) // 512
    entry = b"\x80\0\0\0\x83\0\0\0" + first.to_bytes(4, "little") + sectors.to_bytes(4, "little")
    with disk.open("wb") as out:
        out.write(bytes(446) + entry.ljust(64, b"\0") + b"\x55\xaa")
        out.truncate(mib << 20)
    run("mkfs.ext4", "-qF", "-U", name, "-E", f"offset={START}", "-d", tree, disk, f"{sectors // 2}k")
    run("unshare", "--mount", "sh", "-ec", INSTALL_GRUB, "sh", disk, tree, name)
    shutil.rmtree(tree)
