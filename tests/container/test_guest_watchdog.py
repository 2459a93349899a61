"""The watchdog's recipe of docs/guests.md, with a Debian guest."""

import subprocess
from contextlib import closing

import pytest

from tests.container.conftest import make_healthy
from tests.container.definitions import DEFINITIONS
from tests.container.guests_page import BOOT, KEY, SHOP, blocks, ssh_lines, start_cloud_guest, wait_for_ssh
from tests.container.preparation import set_up_ssh
from tests.lab import cloud_guest, package
from tests.lab.container import ContainerPair

pytestmark = pytest.mark.rare
SSH = f"ssh -i {KEY} -l debian"
BOOT_ID = f"{SSH} -o ConnectTimeout=5 -o ServerAliveInterval=2 {SHOP} cat /proc/sys/kernel/random/boot_id"


def test_guest_whose_systemd_has_stopped_is_reset_by_its_watchdog() -> None:
    enable, crash = blocks("Restart a guest that hangs")
    with closing(ContainerPair(package.deb(), ["cloud-image-utils"])) as pair:
        make_healthy(pair)
        set_up_ssh(pair)
        subprocess.run(["mount", "-o", "remount,size=128g", pair.base], check=True)  # the page's disks stay sparse
        start_cloud_guest(pair, image=cloud_guest.disk(standard_kernel=True))
        change = f"echo 'watchdog: yes' >> {DEFINITIONS}/vm/shop.yml && kc-configure"
        pair.run("node1", f"{change} && kc-vm-stop shop && kc-vm-start shop", timeout=BOOT)
        wait_for_ssh(pair, SHOP)

        def as_root(script: str) -> None:
            pair.write("node1", "/root/script", script)
            pair.run("node1", f"{SSH} {SHOP} sudo sh -e < /root/script", timeout=BOOT)

        as_root(enable + "sync")
        assert "i6300ESB" in " ".join(ssh_lines(pair, SHOP, "sudo journalctl -b -g watchdog"))
        qemu, before = pair.read("node1", "/run/kisscluster/vm/shop/pid"), pair.run("node1", BOOT_ID, 60).stdout
        as_root(crash)
        pair.wait(lambda: pair.run("node1", BOOT_ID, BOOT, check=False).stdout not in ("", before), BOOT, "a new boot")
        assert pair.read("node1", "/run/kisscluster/vm/shop/pid") == qemu
        pair.wait(lambda: "[crashed]" in pair.run("node1", "kc-status", check=False).stdout, 60, "the warning")
