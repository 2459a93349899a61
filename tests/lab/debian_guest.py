"""A typical guest: Debian's kernel, systemd and a database on two disks, started by UEFI.

On its serial port it prints what it finds at each boot, and each row once it is committed.
"""

from __future__ import annotations

import shutil
from pathlib import Path

from tests.lab import build
from tests.lab.progress import run_logged
from tests.lab.virtual_image import MASKED, OPTIONS, SUITE, initrd, run

PACKAGES = "systemd systemd-sysv linux-image-cloud-amd64 tiny-initramfs busybox-static sqlite3 qemu-guest-agent".split()
TOOLS = "systemd-boot-efi systemd-ukify dosfstools mtools".split()  # only to make the disk that it starts from
MODULES = "efivarfs virtio_scsi sd_mod".split()  # the others are in the kernel
INIT = """#!/busybox sh
/busybox mount -t devtmpfs dev /dev
/busybox mount -t proc proc /proc
for module in /modules/*; do /busybox insmod $module; done
while :; do
    for disk in /dev/sd?; do /busybox mount -t ext4 -o noatime $disk /root 2>/dev/null && break 2; done
    /busybox sleep 0.1
done
/busybox umount /proc
exec /busybox switch_root /root /usr/lib/systemd/systemd
"""
COMMAND = "console=ttyS0 quiet loglevel=3 panic=1 mitigations=off systemd.show_status=no systemd.log_target=null"
# The guest writes one UEFI variable at its first boot, which must then persist.
# With less than EXTRA, SQLite calls committed what a power loss may undo.
SHOP = """#!/bin/sh
exec > /dev/ttyS0
variable=/sys/firmware/efi/efivars/Shop-5a6b9f0e-98a5-4d5c-9f3f-4c8d3c1f1a11
mount -t efivarfs efivarfs /sys/firmware/efi/efivars
test -e $variable || printf '\\007\\000\\000\\000%s' $(cat /proc/sys/kernel/random/boot_id) > $variable
echo "firmware keeps $(cat $variable | tail -c +5)"
echo "tpm $(cat /sys/class/tpm/tpm0/tpm_version_major)"
ask() { sqlite3 -cmd 'PRAGMA synchronous=EXTRA' /var/lib/shop.db "$1" | tail -n1; }
ask 'CREATE TABLE IF NOT EXISTS orders(number INTEGER PRIMARY KEY)'
echo "finds $(ask 'PRAGMA integrity_check') $(ask 'SELECT coalesce(max(number), 0) FROM orders')"
while row=$(ask 'INSERT INTO orders DEFAULT VALUES; SELECT last_insert_rowid()'); do echo "has $row"; sleep 0.2; done
"""
# Its agent; the power button does nothing, as there is no logind
AGENT = """[Unit]
DefaultDependencies=no
[Service]
ExecStart=/usr/sbin/qemu-ga --method=virtio-serial --path=/dev/vport0p1
Restart=always
RestartSec=1
"""
SHUTDOWN = "#!/bin/sh\nexec systemctl poweroff\n"
UNIT = """[Unit]
DefaultDependencies=no
After=local-fs.target
[Service]
ExecStart=/usr/local/bin/shop
"""


def disks() -> list[Path]:
    """Two raw images: the disk that UEFI boots, and the root file system."""
    texts = (INIT, COMMAND, SHOP, UNIT, AGENT, SHUTDOWN)
    key = build.digest(SUITE, *PACKAGES, *TOOLS, *OPTIONS, *MASKED, *MODULES, *texts)
    folder = build.cached("debian-guest", key, _build)
    return [folder / "start.raw", folder / "root.raw"]


def _build(work: Path) -> None:
    root = work / "root"
    words = ["mmdebstrap", *OPTIONS, f"--include={','.join(PACKAGES + TOOLS)}", SUITE, root]
    run_logged([str(word) for word in words], work / "log", "Debian guest")
    loader(root, work / "start.raw", INIT, COMMAND)
    run("chroot", root, "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "purge", "-qy", "--autoremove", *TOOLS)
    for path in ("boot", "usr/lib/modules", "var/lib/apt", "var/cache", "usr/share/i18n", "usr/lib/udev/hwdb.bin"):
        found = root / path
        if found.is_file():
            found.unlink()
        else:
            shutil.rmtree(found, ignore_errors=True)
    units = root / "etc/systemd/system"
    for name in MASKED:
        (units / name).symlink_to("/dev/null")
    (units / "shop.service").write_text(UNIT)
    (units / "agent.service").write_text(AGENT)
    (units / "default.target").unlink(missing_ok=True)
    (units / "default.target").symlink_to("/usr/lib/systemd/system/basic.target")
    (units / "sysinit.target.wants").mkdir(exist_ok=True)
    for name in ("shop", "agent"):
        (units / f"sysinit.target.wants/{name}.service").symlink_to(f"/etc/systemd/system/{name}.service")
    for program, text in (("usr/local/bin/shop", SHOP), ("usr/sbin/shutdown", SHUTDOWN)):
        (root / program).unlink(missing_ok=True)
        (root / program).write_text(text)
        (root / program).chmod(0o755)
    (root / "etc/fstab").write_text("")
    (root / "etc/machine-id").write_text("0123456789abcdef0123456789abcdef\n")
    size = int(run("du", "-sm", root).split()[0])
    run("mkfs.ext4", "-q", "-d", root, work / "root.raw", f"{size * 5 // 4 + 16}M")
    shutil.rmtree(root)


def loader(root: Path, disk: Path, init: str, command: str) -> None:
    """Write a disk with kernel, initrd and command line as one EFI program, at UEFI's default path."""
    (root / "tmp/initrd").write_bytes(initrd(root, MODULES, init=init))
    kernel = next((root / "boot").glob("vmlinuz-*")).relative_to(root)
    program = "BOOTX64.EFI"
    run("chroot", root, "ukify", "build", f"--linux=/{kernel}", "--initrd=/tmp/initrd", f"--cmdline={command}",
        f"--output=/tmp/{program}")
    size = (root / "tmp" / program).stat().st_size + (4 << 20)
    run("chroot", root, "sh", "-ec", f"truncate -s {size >> 20}M /tmp/disk; mkfs.vfat /tmp/disk; "
        f"mmd -i /tmp/disk ::/EFI ::/EFI/BOOT; mcopy -i /tmp/disk /tmp/{program} ::/EFI/BOOT/")
    shutil.move(root / "tmp/disk", disk)
    for name in ("initrd", program):
        (root / "tmp" / name).unlink()
