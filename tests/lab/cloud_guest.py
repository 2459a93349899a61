"""A guest like a distribution's cloud image: one disk, which cloud-init configures at the first boot."""

from __future__ import annotations

import shutil
import struct
from pathlib import Path

from tests.lab import build
from tests.lab.debian_guest import MODULES, TOOLS, loader
from tests.lab.progress import run_logged
from tests.lab.virtual_image import MASKED, OPTIONS, SUITE, initrd, run

PACKAGES = ("systemd systemd-sysv systemd-resolved udev dbus iproute2 linux-image-cloud-amd64 tiny-initramfs "
            "busybox-static cloud-init netplan.io openssh-server sudo qemu-guest-agent grub-pc-bin "
            "grub2-common").split()
INIT = """#!/busybox sh
/busybox mount -t devtmpfs dev /dev
/busybox mount -t proc proc /proc
for module in /modules/*; do /busybox insmod $module; done
until /busybox mount -t ext4 -o noatime /dev/sd?2 /root 2>/dev/null; do /busybox sleep 0.1; done
/busybox umount /proc
exec /busybox switch_root /root /usr/lib/systemd/systemd
"""
COMMAND = "console=ttyS0 console=tty0 quiet mitigations=off"
# With the terminals that the package grub-cloud-amd64 sets
MENU = """serial --speed=115200
if loadfont /usr/share/grub/unicode.pf2; then set gfxmode=auto; insmod all_video; insmod gfxterm; fi
terminal_output gfxterm serial
set timeout=1
menuentry 'Debian GNU/Linux' {{
    insmod all_video
    echo 'Loading Linux ...'
    linux /boot/vmlinuz {command}
    initrd /boot/initrd
}}
"""
# cloud-init needs udev to find its disk. The others allow logins by ssh, on the screen and on the console
NEEDED = ("systemd-udev-trigger.service", "systemd-logind.service", "systemd-user-sessions.service",
          "getty.target", "getty@.service", "serial-getty@.service")
START = 1 << 20  # bytes before the first partition


def disk(standard_kernel: bool = False, command: str = COMMAND) -> Path:
    """A raw image that BIOS starts through GRUB, and UEFI directly. The standard kernel has more drivers."""
    packages = [name.replace("-cloud-amd64", "-amd64") for name in PACKAGES] if standard_kernel else PACKAGES
    modules = [*MODULES, "crc32c_generic", "ext4"] if standard_kernel else MODULES
    menu = MENU.format(command=command)
    key = build.digest(SUITE, *packages, *TOOLS, *OPTIONS, *MASKED, *NEEDED, *modules, INIT, menu)
    return build.cached("cloud-guest", key, lambda work: _build(work, packages, modules, command)) / "disk.raw"


def _build(work: Path, packages: list[str], modules: list[str], command: str) -> None:
    root = work / "root"
    words = ["mmdebstrap", *OPTIONS, f"--include={','.join(packages + TOOLS)}", SUITE, root]
    run_logged([str(word) for word in words], work / "log", "cloud guest")
    loader(root, work / "start.raw", INIT, command)
    grub = _install_grub(root, modules, command)
    for path in ("var/lib/apt", "var/cache", "usr/share/i18n"):
        shutil.rmtree(root / path, ignore_errors=True)
    for name in MASKED:
        if name not in NEEDED:
            (root / "etc/systemd/system" / name).symlink_to("/dev/null")
    for key in (root / "etc/ssh").glob("ssh_host_*"):
        key.unlink()
    (root / "etc/fstab").write_text("")
    (root / "etc/machine-id").write_text("uninitialized\n")
    size = int(run("du", "-sm", root).split()[0])
    run("mkfs.ext4", "-q", "-d", root, work / "root.raw", f"{size * 5 // 4 + 64}M")
    _join(work, grub, [work / "start.raw", work / "root.raw"])
    shutil.rmtree(root)


def _install_grub(root: Path, modules: list[str], command: str) -> bytes:
    """Fill /boot, and return the disk's first sectors. grub-install would need a device."""
    boot = root / "boot"
    (boot / "initrd").write_bytes(initrd(root, modules, init=INIT))
    next(boot.glob("vmlinuz-*")).rename(boot / "vmlinuz")
    shutil.copytree(root / "usr/lib/grub/i386-pc", boot / "grub/i386-pc")
    (boot / "grub/grub.cfg").write_text(MENU.format(command=command))
    run("chroot", root, "grub-mkimage", "-O", "i386-pc", "-p", "(hd0,msdos2)/boot/grub", "-o", "/boot/grub/core.img",
        "biosdisk", "part_msdos", "ext2")
    return (boot / "grub/i386-pc/boot.img").read_bytes() + (boot / "grub/core.img").read_bytes()


def _join(work: Path, grub: bytes, parts: list[Path]) -> None:
    """Join the partitions into one disk."""
    place, table = START, b""
    with (work / "disk.raw").open("wb") as out:
        out.write(grub)
        for part, kind in zip(parts, (0xEF, 0x83), strict=True):
            size = part.stat().st_size
            table += struct.pack("<8B2I", 0, 0, 0, 0, kind, 0, 0, 0, place // 512, size // 512)
            out.seek(place)
            with part.open("rb") as whole:
                shutil.copyfileobj(whole, out)
            place += size
            part.unlink()
        out.seek(446)
        out.write(table.ljust(64, b"\0") + b"\x55\xaa")
