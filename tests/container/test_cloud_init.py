"""The cloud-init recipe of docs/guests.md, unchanged, with an image that boots by GRUB."""

import subprocess
from contextlib import closing

import pytest

from tests.container.guests_page import KEY, SHOP, ssh_lines, start_cloud_guest
from tests.container.preparation import renew_without_guests
from tests.lab import cloud_guest, package
from tests.lab.container import ContainerPair

pytestmark = pytest.mark.hours

# AlmaLinux and Alpine keep the kernel's name for the card
KERNEL_COMMANDS = {"enp0s8": cloud_guest.COMMAND, "eth0": f"{cloud_guest.COMMAND} net.ifnames=0"}


@pytest.mark.parametrize("card", ["enp0s8", pytest.param("eth0", marks=pytest.mark.rare)])
def test_cloud_image_boots_by_grub_and_accepts_the_users_key(card: str) -> None:
    image = cloud_guest.disk(command=KERNEL_COMMANDS[card])
    with closing(ContainerPair(package.deb(), ["cloud-image-utils"])) as pair:
        renew_without_guests(pair)
        subprocess.run(["mount", "-o", "remount,size=128g", pair.base], check=True)  # the page's disks stay sparse
        start_cloud_guest(pair, image=image)
        name, route, *keys = ssh_lines(pair, SHOP, "hostname; ip route show default; cat .ssh/authorized_keys")
        assert name == "shop" and route.startswith(f"default via 192.0.2.1 dev {card} ")
        assert keys == pair.read("node1", f"{KEY}.pub").splitlines()
        assert ssh_lines(pair, SHOP, "lsblk -no LABEL /dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_disk1") == ["cidata"]
        assert "\nLoading Linux ...\n" in pair.run("node1", "true | kc-console shop", timeout=30).stdout
