"""A guest with Secure Boot on Debian 13, with the real ovmf and virt-fw-vars, and the recipes of docs/guests.md."""

from __future__ import annotations

import re
import textwrap
from collections.abc import Iterator

import pytest

from tests.container.conftest import make_healthy
from tests.container.uefi_guest import TIMEOUT, add_guest, wait_for_guest
from tests.lab import build, container_root, package
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

pytestmark = pytest.mark.hours

KEYS = ("Windows UEFI CA 2023", "Microsoft UEFI CA 2023", "Microsoft Corporation KEK 2K CA 2023")
KEPT = ("Microsoft Windows Production PCA 2011", "Microsoft Corporation UEFI CA 2011", "Debian UEFI Secure Boot")
CERTIFICATES = "/usr/lib/python3/dist-packages/virt/firmware/certs"
GUEST = """node = node1
memory = 128
cpus = 1
bridge = br0
accel = tcg
stop_timeout = 1
hardware = 8
vnc = socket
firmware = secureboot
extra = "-device usb-host,vendorid=0x1234,productid=0x5678"
"""


@pytest.fixture(scope="module")
def pair() -> Iterator[ContainerPair]:
    """win11 runs on node1, in a LAN with large frames."""
    made = ContainerPair(package.deb(), more=["python3-virt-firmware"])
    try:
        make_healthy(made)
        add_guest(made, GUEST)
        yield made
    finally:
        made.close()


def keys(pair: ContainerPair, node: str) -> str:
    """The certificates in that node's copy, as virt-fw-vars reads them."""
    return pair.run(node, f"virt-fw-vars -i {container_root.DISKS}/win11.100 --print --verbose").stdout


def recipe(heading: str) -> str:
    section = (build.CHECKOUT / "docs/guests.md").read_text().partition(f"# {heading}\n")[2]
    return textwrap.dedent(re.findall(r"(?m)^ {4}kc-vm-stop .*\n(?: {4}.*\n)+", section)[0])


def type_recipe(pair: ContainerPair, heading: str) -> str:
    pair.write("node1", "/root/typed", recipe(heading))
    return pair.run("node1", "bash -e /root/typed", timeout=TIMEOUT).stderr


def test_new_uefi_variables_hold_the_secure_boot_keys_of_2023(pair: ContainerPair) -> None:
    for node in NODES:
        found = keys(pair, node)
        assert all(f"subject CN={name}" in found for name in (*KEYS, *KEPT)), found
    assert "[keys]" not in pair.run("node1", "kc-status", check=False).stdout
    assert " mtu 9000 " in pair.run("node1", "ip link show win11.0").stdout


def test_missing_usb_device_is_reported_for_each_node(pair: ContainerPair) -> None:
    def is_shown() -> bool:
        status = pair.run("node1", "kc-status", check=False).stdout
        return all(f"on {node} it would lack its USB device: no USB device with" in status for node in NODES)

    for node in NODES:
        pair.run(node, "kc-rehearse win11", timeout=TIMEOUT)
    pair.wait(is_shown, TIMEOUT, "the warning for both nodes")


def test_manuals_commands_add_the_secure_boot_keys_of_2023_to_an_old_guest_on_both_nodes(pair: ContainerPair) -> None:
    for node in NODES:
        pair.run(node, f"mv {CERTIFICATES} {CERTIFICATES}.away")
    assert "warning: win11: Secure Boot lacks" in type_recipe(pair, "UEFI does not start")
    pair.wait(lambda: "[keys]" in pair.run("node2", "kc-status", check=False).stdout, TIMEOUT, "the peer's warning")
    pair.run("node1", f"mv {CERTIFICATES}.away {CERTIFICATES}")
    assert KEYS[0] not in keys(pair, "node1")

    assert "Secure Boot lacks" not in type_recipe(pair, "Secure Boot keys of 2023")
    pair.wait(lambda: not pair.run("node1", "kc-status -q", check=False).returncode, TIMEOUT, "the pair is healthy")
    # a migration fails while the firmware still writes its variables
    pair.wait(lambda: not pair.run("node1", "kc-migrate win11", TIMEOUT, check=False).returncode, 120, "win11 migrates")
    wait_for_guest(pair, "node2")
    assert all(name in keys(pair, "node2") for name in (*KEYS, *KEPT))
    assert "[keys]" not in pair.run("node2", "kc-status", check=False).stdout
