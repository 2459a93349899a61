"""A machine on the LAN reaches neither the real DRBD nor a migration. The steps share one boot of the pair."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.lab import drbd_common, package, setup, virtual
from tests.lab.pair import NODES, PRODUCTION, STORAGE, has_all_writes, other, wait
from tests.lab.probe import reached
from tests.lab.progress import report_progress
from tests.lab.virtual import VirtualPair

PORTS, UNUSED = (7790, 7791, 16010, 16011), 9
SECRET = "sesame"
MOVE = 180  # seconds of the nodes
AS_USER = "setpriv --reuid 1000 --regid 1000 --clear-groups"
VLAN_ON_A_BOND = """set -e
ip link add bond1 up type bond mode active-backup
ip link add link bond1 name bond1.7 up type vlan id 7
ip address add {address}/24 dev bond1.7
ip address flush dev stor; ip link set stor down; ip link set stor master bond1
"""


def is_closed(pair: VirtualPair, node: str) -> bool:
    """The refusal of an unused port proves that the LAN reaches the address."""
    return reached(pair.net.netns, STORAGE[node], [UNUSED, *PORTS], 3) == {UNUSED: "refused"}


def listens(pair: VirtualPair, node: str, port: int) -> bool:
    return f":{port} " in pair.run(node, "ss -Hltn").stdout


def wait_for_mirror(pair: VirtualPair) -> None:
    pair.wait(lambda: all(virtual.all_up_to_date(pair, node) for node in NODES), 90 * pair.slower,
              "the disks are mirrored")


def migrate(pair: VirtualPair, source: str) -> None:
    limit = MOVE * pair.slower
    pair.wait(lambda: not pair.run(source, "kc-migrate web1", limit, check=False).returncode, limit, "web1 migrates")
    pair.wait(lambda: virtual.counts(pair, "web1", other(source)), 30 * pair.slower, "web1 has arrived")


def add_a_secret(pair: VirtualPair) -> None:
    """As docs/networks.md does it on a running pair."""
    for node in NODES:
        pair.write(node, drbd_common.PATH, drbd_common.with_secret(SECRET), 0o600)
    for node in NODES:
        pair.run(node, "kc-adjust web1 && kc-adjust web2", 60 * pair.slower)
        assert virtual.all_up_to_date(pair, node)
    assert SECRET in pair.run("node1", "drbdsetup show web1").stdout
    public = pair.run("node1", f"{AS_USER} sh -c 'id; drbdsetup show web1; drbdadm dump' 2>&1", check=False).stdout
    assert "uid=1000" in public and SECRET not in public
    assert not pair.run("node1", "drbdadm -d adjust all").stdout


def during_a_migration(pair: VirtualPair) -> None:
    pair.net.narrow("node2", "storage", True)
    with ThreadPoolExecutor(1) as pool:
        moving = pool.submit(migrate, pair, "node1")
        pair.wait(lambda: listens(pair, "node2", 16010), MOVE * pair.slower, "node2 waits for web1")
        assert is_closed(pair, "node2")
        pair.net.narrow("node2", "storage", False)
        moving.result()


def on_a_vlan_of_a_bond(pair: VirtualPair) -> None:
    for node in NODES:
        pair.run(node, VLAN_ON_A_BOND.format(address=STORAGE[node]), 60 * pair.slower)
    # TCP can outlive the move
    pair.run("node1", "drbdadm disconnect --force web1 && kc-adjust web1", 60 * pair.slower)
    pair.wait(lambda: "authenticated" in pair.run("node1", "dmesg").stdout, 90 * pair.slower,
              "DRBD connects with its secret")
    wait_for_mirror(pair)
    migrate(pair, "node2")
    assert all(is_closed(pair, node) for node in NODES) and has_all_writes(pair)


def with_the_peer_off(pair: VirtualPair) -> None:
    assert SECRET not in pair.run("node2", "journalctl -b").stdout
    pair.power_off("node1")
    pair.wait(lambda: listens(pair, "node2", 7790), 60 * pair.slower, "DRBD waits for node1")
    assert is_closed(pair, "node2")


def after_a_flush(pair: VirtualPair) -> None:
    pair.run("node2", "nft flush ruleset")
    wait(lambda: is_closed(pair, "node2"), 60 * pair.slower, "the ports are closed again", every=2)
    pair.wait(lambda: virtual.counts(pair, "web1", "node2"), 90 * pair.slower, "web1 has failed over")


@pytest.mark.hours
def test_lan_connects_to_no_port_of_drbd_or_of_a_migration() -> None:
    with virtual.booted_pair(package.deb(), slower=virtual.clock_factor()) as pair:
        virtual.write_config(pair, **setup.SLOW)
        virtual.mirror(pair)
        for node in NODES:
            pair.net.run("ip", "route", "add", STORAGE[node], "via", PRODUCTION[node])
        assert not is_closed(pair, "node2")
        virtual.start(pair)
        virtual.steady(pair)
        for step in (add_a_secret, during_a_migration, on_a_vlan_of_a_bond, with_the_peer_off, after_a_flush):
            report_progress(step.__name__)
            step(pair)
