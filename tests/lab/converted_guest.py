"""A Debian guest from VMware, converted by the virt-v2v of Debian 13.

Its initramfs has VMware's disk driver only, so it boots on virtio only after the conversion.
"""

from __future__ import annotations

import shutil
import struct
from pathlib import Path

from tests.lab import build
from tests.lab.progress import run_logged
from tests.lab.virtual_image import OPTIONS, SUITE, run

CONVERTER = "virt-v2v libguestfs-tools linux-image-cloud-amd64 tiny-initramfs".split()
PACKAGES = ("systemd systemd-sysv udev ifupdown iproute2 linux-image-cloud-amd64 initramfs-tools zstd grub-pc-bin "
            "grub2-common e2fsprogs qemu-guest-agent").split()
ADDRESS = "192.0.2.31"
ROOT_UUID = "0b7e6c1a-52d4-4c0e-9a37-6f1d2b8e4a90"
SIZE, START = 1 << 30, 1 << 20  # bytes of the disk, and before its partition
COMMAND = "console=ttyS0 quiet mitigations=off"
FILES = {
    "etc/initramfs-tools/conf.d/few": "MODULES=list\n",
    "etc/initramfs-tools/modules": "vmw_pvscsi\nsd_mod\next4\n",
    "etc/default/grub": f'GRUB_TIMEOUT=0\nGRUB_CMDLINE_LINUX="{COMMAND}"\n',
    "etc/fstab": f"UUID={ROOT_UUID} / ext4 defaults 0 1\n",
    "etc/hostname": "shop\n",
    "etc/network/interfaces": f"auto ens192\niface ens192 inet static\n    address {ADDRESS}/24\n",
}
MENU = """set timeout=0
menuentry Debian {{
    linux /boot/vmlinuz-{version} root=UUID={uuid} ro {command}
    initrd /boot/initrd.img-{version}
}}
"""
VMX = """.encoding = "UTF-8"
config.version = "8"
virtualHW.version = "19"
displayName = "shop"
guestOS = "debian11-64"
memSize = "512"
numvcpus = "1"
uuid.bios = "56 4d 1f 6a 30 7c 42 9b-8e 15 d2 a4 77 0c 5b e3"
scsi0.present = "TRUE"
scsi0.virtualDev = "pvscsi"
scsi0:0.present = "TRUE"
scsi0:0.deviceType = "scsi-hardDisk"
scsi0:0.fileName = "shop.vmdk"
ethernet0.present = "TRUE"
ethernet0.virtualDev = "vmxnet3"
ethernet0.networkName = "VM Network"
ethernet0.addressType = "generated"
ethernet0.generatedAddress = "00:0c:29:0c:5b:e3"
ethernet0.pciSlotNumber = "192"
"""
FOLDER = "srv/images/shop"


def converter() -> Path:
    """A Debian root with virt-v2v."""
    def make(work: Path) -> None:
        words = ["mmdebstrap", *OPTIONS, f"--include={','.join(CONVERTER)}", SUITE, str(work / "root")]
        run_logged(words, work / "log", "Debian root with virt-v2v")

    return build.cached("v2v-root", build.digest(SUITE, *CONVERTER, *OPTIONS), make) / "root"


def original() -> Path:
    """The guest's folder as on ESXi: shop.vmx, shop.vmdk and shop-flat.vmdk."""
    key = build.digest(SUITE, *PACKAGES, *OPTIONS, *FILES, *FILES.values(), MENU, VMX)
    return build.cached("v2v-original", key, _build) / "shop"


def converted(command: str) -> Path:
    """The guest's folder after `command` has run in it."""
    def make(work: Path) -> None:
        root = converter()
        run("cp", "-r", "--sparse=always", original(), work)
        (root / FOLDER).mkdir(parents=True, exist_ok=True)
        inside = f"export LIBGUESTFS_BACKEND_SETTINGS=force_tcg; cd /{FOLDER}; {command}"
        mounts = f'mount --rbind /dev "$1/dev"; mount -t proc proc "$1/proc"; mount --bind "$2" "$1/{FOLDER}"'
        words = ["unshare", "--mount", "--net", "--pid", "--fork", "--kill-child", "sh", "-ec",
                 f'{mounts}; chroot "$1" sh -ec "$3"', "-", str(root), str(work / "shop"), inside]
        run_logged(words, work / "log", "virt-v2v")

    return build.cached("v2v-converted", build.digest(str(original()), *CONVERTER, command), make) / "shop"


def _build(work: Path) -> None:
    root, disk = work / "root", work / "disk.raw"
    for name, text in FILES.items():
        (work / "files" / name).parent.mkdir(parents=True, exist_ok=True)
        (work / "files" / name).write_text(text)
    early = f'--setup-hook=cp -r {work}/files/. "$1"'  # so that the initramfs is built only once
    words = ["mmdebstrap", *OPTIONS, early, f"--include={','.join(PACKAGES)}", SUITE, str(root)]
    run_logged(words, work / "log", "Debian guest with GRUB")
    shutil.copytree(work / "files", root, dirs_exist_ok=True)
    (version,) = (tree.name for tree in (root / "usr/lib/modules").iterdir())
    shutil.copytree(root / "usr/lib/grub/i386-pc", root / "boot/grub/i386-pc")
    (root / "boot/grub/grub.cfg").write_text(MENU.format(version=version, uuid=ROOT_UUID, command=COMMAND))
    run("chroot", root, "grub-mkimage", "-O", "i386-pc", "-p", "(hd0,msdos1)/boot/grub", "-o", "/boot/grub/core.img",
        "biosdisk", "part_msdos", "ext2")
    table = struct.pack("<8B2I", 0x80, 0, 0, 0, 0x83, 0, 0, 0, START // 512, (SIZE - START) // 512)
    first = (root / "boot/grub/i386-pc/boot.img").read_bytes()[:440].ljust(446, b"\0") + table.ljust(64, b"\0")
    disk.write_bytes(first + b"\x55\xaa" + (root / "boot/grub/core.img").read_bytes())
    run("truncate", "-s", str(SIZE), disk)
    run("mkfs.ext4", "-qF", "-U", ROOT_UUID, "-E", f"offset={START},nodiscard", "-d", root, disk,
        f"{(SIZE - START) >> 20}M")
    (work / "shop").mkdir()
    run("qemu-img", "convert", "-f", "raw", "-O", "vmdk", "-o", "subformat=monolithicFlat", disk,
        work / "shop/shop.vmdk")
    (work / "shop/shop.vmx").write_text(VMX)
    disk.unlink()
    shutil.rmtree(root)
