"""Import a Debian guest from VMware with virt-v2v, by the commands of docs/vmware.md."""

from __future__ import annotations

import pytest

from tests.cli.pages.vmware_page import page_commands
from tests.container.conftest import make_healthy
from tests.container.definitions import DEFINITIONS
from tests.container.preparation import set_up_ssh
from tests.lab import container_root, converted_guest, package
from tests.lab.container import ContainerPair
from tests.lab.virtual_image import run

pytestmark = pytest.mark.rare
DEFAULTS = f"pool: {container_root.DISKS}\naccel: tcg\nstop_timeout: 1\n"
BOOT = 400  # seconds under tcg, on a busy machine


def test_guest_converted_by_virt_v2v_boots_and_answers_on_its_address() -> None:
    """virt-v2v runs in a root of its own, because the nodes have another Debian."""
    convert, _, rest = page_commands("Converted by virt-v2v").partition(" &&\n")
    folder = converted_guest.converted(convert)
    pair = ContainerPair(package.deb())
    try:
        make_healthy(pair)
        set_up_ssh(pair)
        pair.run("node1", "mkdir -p /srv/images")
        run("cp", "-r", "--sparse=always", folder, pair.nodes["node1"].root / converted_guest.FOLDER)
        pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
        pair.run("node1", f"set -e; cd {DEFINITIONS}; mkdir -p vm\n{rest}", timeout=600)
        ping = f"ping -c1 -W1 {converted_guest.ADDRESS}"
        pair.wait(lambda: not pair.run("node1", ping, check=False).returncode, BOOT, "the guest answers")
        command = pair.run("node1", "tr '\\0' ' ' < /proc/$(cat /run/kisscluster/vm/shop/pid)/cmdline").stdout
        for word in ("virtio-blk-pci", "virtio-net-pci", "mac=00:0c:29:0c:5b:e3", "-uuid 6a1f4d56-7c30-9b42-8e15-"):
            assert word in command
    finally:
        pair.close()
