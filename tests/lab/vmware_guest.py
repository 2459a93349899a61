"""A Debian server as it is installed on VMware: grub, an initramfs, udev, and a static address on ens192.

Its one disk boots by BIOS and by UEFI. A script starts udev in place of systemd, which takes minutes under tcg. The
guest prints its cards, its disk controllers, what its database holds, and each committed row on its serial port.
"""

from __future__ import annotations

import shutil
import struct
from pathlib import Path

from tests.lab import build
from tests.lab.progress import run_logged
from tests.lab.virtual_image import OPTIONS, SUITE, run

ADDRESS = "192.0.2.50"
PACKAGES = ("systemd systemd-sysv udev ifupdown iproute2 linux-image-amd64 initramfs-tools zstd e2fsprogs grub2-common "
            "grub-pc-bin grub-efi-amd64-bin dosfstools mtools sqlite3 qemu-guest-agent").split()
UUID = "6f1d2c3b-5a49-4e87-9b10-2c7d8e9fa0b1"  # of its root file system
COMMAND = "console=ttyS0 quiet loglevel=3 panic=1 mitigations=off init=/usr/local/bin/shop"
# Debian's initramfs has these among hundreds, which take long to unpack under tcg
MODULES = "vmw_pvscsi virtio_scsi virtio_blk ahci sd_mod ext4"
UNUSED = ("sound drivers/gpu drivers/media drivers/infiniband drivers/iio drivers/staging drivers/comedi "
          "drivers/net/wireless drivers/net/ethernet drivers/usb drivers/hwmon net/netfilter").split()
GRUB = "part_msdos ext2 normal linux search search_fs_uuid gzio test echo"
START = 1 << 20  # bytes before the first partition
FILES = {
    "etc/fstab": f"UUID={UUID} / ext4 noatime 0 0\n",
    "etc/hostname": "shop\n",
    "etc/machine-id": "0123456789abcdef0123456789abcdef\n",
    "etc/default/grub": f'GRUB_TIMEOUT=0\nGRUB_CMDLINE_LINUX="{COMMAND}"\n',
    "etc/network/interfaces": "auto lo\niface lo inet loopback\n\n"
                              f"auto ens192\niface ens192 inet static\n    address {ADDRESS}/24\n",
    # With less than EXTRA, SQLite calls committed what a power loss may undo.
    "usr/local/bin/shop": """#!/bin/sh
export PATH=/usr/sbin:/usr/bin
mount -o remount,rw,noatime /
mkdir -p /run/network
/usr/lib/systemd/systemd-udevd --daemon
udevadm trigger --action=add --subsystem-match=pci --subsystem-match=virtio --subsystem-match=virtio-ports
udevadm settle
ifup --all
qemu-ga --daemonize
for card in /sys/class/net/e*; do
    echo "card ${card##*/} $(cat $card/address) $(basename $(readlink $card/device/driver))"
done
echo controllers $(cat /sys/class/scsi_host/*/proc_name | sort -u)
ask() { sqlite3 -cmd 'PRAGMA synchronous=EXTRA' /var/lib/shop.db "$1" | tail -n1; }
ask 'CREATE TABLE IF NOT EXISTS orders(number INTEGER PRIMARY KEY)'
echo "finds $(ask 'PRAGMA integrity_check') $(ask 'SELECT coalesce(max(number), 0) FROM orders')"
while row=$(ask 'INSERT INTO orders DEFAULT VALUES; SELECT last_insert_rowid()'); do echo "has $row"; sleep 0.2; done
""",
}
MENU = """set timeout=0
menuentry Debian {{
    linux /boot/vmlinuz-{version} root=UUID={uuid} ro {command}
    initrd /boot/initrd.img-{version}
}}
"""


def disk() -> Path:
    """A raw image of its disk."""
    key = build.digest(SUITE, *PACKAGES, *OPTIONS, UUID, *UNUSED, MODULES, GRUB, MENU, repr(FILES))
    return build.cached("vmware-guest", key, _build) / "disk.raw"


def _build(work: Path) -> None:
    root, conf, lists = work / "root", "etc/initramfs-tools/conf.d", "usr/share/initramfs-tools/modules.d"
    few = f'--setup-hook=cd "$1"; mkdir -p {conf} {lists}; echo MODULES=list > {conf}/few'
    few += f'; printf "%s\\n" {MODULES} > {lists}/few'
    words = ["mmdebstrap", *OPTIONS, few, f"--include={','.join(PACKAGES)}", SUITE, str(root)]
    run_logged(words, work / "log", "Debian guest for VMware")
    _furnish(root)
    _loaders(root)
    first = [(root / name).read_bytes() for name in ("usr/lib/grub/i386-pc/boot.img", "tmp/core.img")]
    shutil.move(root / "tmp/efi", work / "efi.raw")
    size = int(run("du", "-sm", root).split()[0])
    run("mkfs.ext4", "-q", "-U", UUID, "-d", root, work / "root.raw", f"{size * 5 // 4 + 160}M")
    _join(work, *first)
    shutil.rmtree(root)


def _furnish(root: Path) -> None:
    (tree,) = (root / "usr/lib/modules").iterdir()
    for path in [*(tree / "kernel" / name for name in UNUSED), root / "usr/share/i18n"]:
        shutil.rmtree(path, ignore_errors=True)
    run("chroot", root, "depmod", tree.name)
    menu = MENU.format(version=tree.name, uuid=UUID, command=COMMAND)
    for name, text in {**FILES, "boot/grub/grub.cfg": menu}.items():
        (root / name).parent.mkdir(exist_ok=True)
        (root / name).write_text(text)
    (root / "usr/local/bin/shop").chmod(0o755)


def _loaders(root: Path) -> None:
    """Make grub for BIOS in tmp/core.img, and an EFI system partition in tmp/efi. grub-install would need a device."""
    make = f"grub-mkimage -p '(hd0,msdos1)/boot/grub' {GRUB}"
    run("chroot", root, "sh", "-ec", f"""cd /tmp
        {make} -O i386-pc -o core.img biosdisk
        {make} -O x86_64-efi -o BOOTX64.EFI
        truncate -s 4M efi; mkfs.vfat efi; mmd -i efi ::/EFI ::/EFI/BOOT; mcopy -i efi BOOTX64.EFI ::/EFI/BOOT/""")


def _join(work: Path, boot: bytes, core: bytes) -> None:
    place, table, out = START, b"", work / "disk.raw"
    for part, kind in ((work / "root.raw", 0x83), (work / "efi.raw", 0xEF)):
        size = part.stat().st_size
        boot_flag = 0x80 if kind == 0x83 else 0
        table += struct.pack("<8B2I", boot_flag, 0, 0, 0, kind, 0, 0, 0, place // 512, size // 512)
        run("dd", f"if={part}", f"of={out}", "bs=1M", f"seek={place >> 20}", "conv=sparse,notrunc")
        place += size
        part.unlink()
    with out.open("r+b") as stream:
        stream.write(boot[:440] + b"KISS\0\0" + table.ljust(64, b"\0") + b"\x55\xaa" + core)
        stream.truncate(place)
