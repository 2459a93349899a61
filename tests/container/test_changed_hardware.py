"""A guest loses a network card, or gets other hardware and is restored."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.container.definitions import DEFAULTS, DEFINITIONS, configure
from tests.container.preparation import STORE, copy_package, renew_without_guests
from tests.lab import container_root, package, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import wait

pytestmark = pytest.mark.hours

FILE, PATIENCE = f"{DEFINITIONS}/vm/shop.yml", 300
SHOP = "node: node1\ndisks: [2M]\nimport: /root/shop.raw\nbridge: [br0, br0]\n"


def create_shop(pair: ContainerPair) -> None:
    renew_without_guests(pair, backup=STORE, failback="manual")
    (pair.nodes["node1"].root / "root/shop.raw").write_bytes(setup.guest_disk(1))
    pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
    pair.write("node1", FILE, SHOP)
    configure(pair, "node1")


def eventually(pair: ContainerPair, node: str, command: str) -> None:
    wait(lambda: not pair.run(node, command, PATIENCE, check=False).returncode, PATIENCE, f"{node}: {command}", 1)


def counter(pair: ContainerPair) -> int:
    return setup.count_on((pair.nodes["node1"].root / f"{container_root.DISKS}/shop".lstrip("/")).read_bytes())


def await_boot(pair: ContainerPair) -> None:
    before = counter(pair)
    wait(lambda: counter(pair) > before, PATIENCE, "the guest counts on its disk", 0.5)


def cards(pair: ContainerPair, node: str) -> list[tuple[str, int]]:
    """The MAC address and the PCI slot of each card, as the running QEMU reports them."""
    eventually(pair, node, "kc-monitor shop qmp query-status | grep '\"running\": true'")
    filters, [bus] = (json.loads(pair.run(node, f"kc-monitor shop qmp {query}", PATIENCE).stdout)
                      for query in ("query-rx-filter", "query-pci"))
    slots = [device["slot"] for device in bus["devices"] if device["class_info"]["class"] == 0x200]
    return list(zip((card["main-mac"] for card in filters), slots, strict=True))


def test_guest_that_changed_to_uefi_and_scsi_boots_its_old_backup_by_the_printed_lines(
        containers: ContainerPair) -> None:
    pair = containers
    create_shop(pair)
    await_boot(pair)
    pair.run("node1", "kc-backup shop && kc-vm-stop shop", PATIENCE)
    pair.write("node1", FILE, SHOP.replace("import: /root/shop.raw", "memory: 128") + "firmware: uefi\ndisk: scsi")
    configure(pair, "node1")
    pair.run("node1", "kc-vm-start shop", PATIENCE)
    pair.run("node1", "grep -a 'scsi-hd' /proc/$(cat /run/kisscluster/vm/shop/pid)/cmdline > /dev/null")
    refused = pair.run("node1", "kc-restore --yes shop", PATIENCE, check=False)
    assert refused.returncode == 78 and "firmware was bios, and is uefi; disk was ide, and is scsi" in refused.stderr
    for line in re.findall(r"(?m)^kc-restore:   (.*)", refused.stderr):
        done = pair.run("node1", line, 2 * PATIENCE)
    assert "vm=shop running=node1" in done.stdout
    await_boot(pair)


@pytest.fixture
def older() -> Iterator[ContainerPair]:
    with closing(ContainerPair(package.released("50081a58"))) as pair:
        create_shop(pair)
        yield pair


def upgrade(pair: ContainerPair, node: str) -> None:
    copy_package(pair, node)
    pair.run(node, "dpkg -i /tmp/new.deb < /dev/null", PATIENCE)


def test_card_is_removed_once_both_nodes_can_and_the_other_keeps_its_address_and_slot(older: ContainerPair) -> None:
    pair = older
    _, *kept = cards(pair, "node1")
    upgrade(pair, "node1")
    pair.write("node1", FILE, SHOP.replace("[br0,", "[absent,"))
    refused = pair.run("node1", "kc-configure", PATIENCE, check=False)
    assert refused.returncode and "node2 has KISScluster 0.10" in refused.stderr, refused.stderr
    upgrade(pair, "node2")
    eventually(pair, "node1", "! grep -x 0.10 /run/kisscluster/peer/local/version")
    configure(pair, "node1")
    pair.run("node1", "kc-vm-stop shop && kc-vm-start shop && kc-backup shop", PATIENCE)
    assert cards(pair, "node1") == kept and len(kept) == 1
    assert "shop.0" not in pair.run("node1", "ip link").stdout
    eventually(pair, "node1", "kc-rehearse shop")
    eventually(pair, "node1", "kc-migrate shop")
    assert cards(pair, "node2") == kept
    eventually(pair, "node1", "test -e /run/kisscluster/even/shop")
    pair.power_off("node2")
    assert cards(pair, "node1") == kept
    pair.run("node1", "kc-restore --yes shop", PATIENCE)
    assert cards(pair, "node1") == kept
