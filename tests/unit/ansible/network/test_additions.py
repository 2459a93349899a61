"""A running node gets the bridge of a new VLAN at once, if no other link has to change for it."""

import pytest

from plugins.module_utils.network.additions import tagging_guests
from plugins.module_utils.network.facts import NETWORK_MANAGER, NETWORKD, Interface
from plugins.module_utils.network.plan import REBOOT, plan
from tests.unit.ansible.network.machines import BARE, MODES, installed, machine, refusal, request

pytestmark = pytest.mark.parametrize("mode", MODES)

NEW = [("br20", 20)]
BRIDGE = Interface("br20", kind="bridge")
PORT = Interface("prod.20", kind="vlan", parent="eno1", tag=20, master="br20")
COMMANDS = ["ip link add name br20 type bridge stp_state 0 forward_delay 0",
            "ip link add name prod.20 link eno1 master br20 type vlan id 20",
            "sysctl -q --ignore net/ipv6/conf/br20/disable_ipv6=1", "ip link set dev br20 up",
            "sysctl -q --ignore net/ipv6/conf/prod.20/disable_ipv6=1", "ip link set dev prod.20 up"]


def commands(made, kind="add"):
    return [" ".join(command) for addition in made.additions for command in getattr(addition, kind)]


def with_files(mode, *interfaces):
    """The files already have br20."""
    return installed(mode, *interfaces, files=plan(request(mode, bridges=NEW), installed(mode)).files)


@pytest.mark.parametrize("has_guests", [True, False])
def test_bridge_is_added_now_and_gets_the_files_of_a_new_installation(mode, has_guests):
    found = installed(mode)._replace(has_guests=has_guests)
    made = plan(request(mode, bridges=NEW), found)
    assert commands(made) == COMMANDS and not made.switch_over
    assert commands(made, "remove") == ["ip link delete dev prod.20", "ip link delete dev br20"]
    assert made.notices == ["br20 is added on VLAN 20, and needs no reboot."]
    assert plan(request(mode, bridges=NEW), machine()).files.items() <= (found.files | made.files).items()


def test_networkmanager_loses_the_new_links_without_a_reboot(mode):
    files = plan(request(mode), machine(installed=[NETWORK_MANAGER])).files
    made = plan(request(mode, bridges=NEW), installed(mode, files=files)._replace(installed=[NETWORK_MANAGER]))
    assert "interface-name:br20" in made.files["/etc/NetworkManager/conf.d/kisscluster.conf"]
    assert REBOOT not in made.notices


def test_second_run_changes_nothing_and_a_further_bridge_leaves_the_first_alone(mode):
    found = with_files(mode, BRIDGE, PORT, Interface("tap1", kind="tun", master="br20"))
    assert not any(plan(request(mode, bridges=NEW), found))
    made = plan(request(mode, bridges=[("br30", 30), *NEW]), found)
    assert commands(made) == [line.replace("20", "30") for line in COMMANDS] and REBOOT not in made.notices
    assert made.additions[0].trunks == ["tap0"]


@pytest.mark.parametrize("node", [installed, with_files])
@pytest.mark.parametrize(("left", "rest"), [
    ([], COMMANDS), ([BRIDGE._replace(up=False)], COMMANDS[1:]),
    ([BRIDGE._replace(up=False), PORT._replace(up=False)], COMMANDS[2:]),
    ([BRIDGE, PORT._replace(up=False)], COMMANDS[4:]), ([BRIDGE, PORT], [])])
def test_interrupted_run_continues_and_would_remove_only_its_own_links(mode, node, left, rest):
    made = plan(request(mode, bridges=NEW), node(mode, *left))
    assert commands(made) == rest and REBOOT not in made.notices
    assert bool(made.files) == (node is installed) and len(commands(made, "remove")) == 2 - len(left)


def test_another_change_beside_the_bridge_still_needs_its_reboot(mode):
    made = plan(request(mode, storage={"mtu": 9000}, bridges=NEW), installed(mode))
    assert commands(made) == COMMANDS and REBOOT in made.notices


@pytest.mark.parametrize("bridges", [[("br20", 30)], []], ids=["another tag", "removed"])
def test_existing_bridge_changes_only_at_the_next_boot(mode, bridges):
    made = plan(request(mode, bridges=bridges), with_files(mode, BRIDGE, PORT))
    assert not made.additions and REBOOT in made.notices


def test_owners_vlan_on_the_card_is_replaced_only_at_the_next_boot(mode):
    made = plan(request(mode, bridges=NEW), installed(mode, PORT._replace(name="eno1.20", master="")))
    assert not made.additions and REBOOT in made.notices


def test_nodes_own_vlan_on_the_lans_bridge_is_refused(mode):
    own = Interface("br0.20", kind="vlan", parent="br0", tag=20)
    assert "br0.20 would lose VLAN 20 to br20" in refusal(request(mode, bridges=NEW), installed(mode, own))
    assert plan(request(mode, bridges=[("br30", 30)]), installed(mode, own)).additions


def test_only_a_guest_on_the_cards_bridge_that_tags_this_vlan_is_refused(mode):
    added = plan(request(mode, bridges=NEW), installed(mode, Interface("tap1", kind="tun", master="private"))).additions
    assert not tagging_guests(added, {("eno1", 20), ("tap1", 20), ("tap0", 30)})
    (reason,) = tagging_guests(added, {("eno1", 20), ("tap0", 20)})
    assert "tap0 tags VLAN 20 itself, and would lose it to br20" in reason


def test_tagged_lan_carries_no_trunk(mode):
    lan = PORT._replace(name="prod.10", tag=10, master="br0")
    found = installed(mode, BARE, lan, files=plan(request(mode, {"vlan": 10}), machine()).files)
    made = plan(request(mode, bridges=NEW), found)
    assert commands(made) == COMMANDS and not made.additions[0].trunks and REBOOT not in made.notices


@pytest.mark.parametrize(("match", "is_refused"), [
    ("MACAddress=52:54:00:00:00:01", True), ("Name=*", True), ("Name=!lo", True), ("Name=eno1\nName=prod.*", True),
    ("Name=en*\nMACAddress=52:54:00:00:00:01", False), ("Type=ether", False),
    ("PermanentMACAddress=52:54:00:00:00:01", False)])
def test_owners_file_that_a_running_networkd_could_apply_to_the_new_links_is_refused(mode, match, is_refused):
    found, path = installed(mode), "/etc/systemd/network/50-lan.network"
    found = found._replace(files={**found.files, path: f"[Match]\n{match}\n[Network]\nDHCP=yes\n"}, active=[NETWORKD])
    if is_refused:
        assert f"could apply {path} to the new br20 and prod.20" in refusal(request(mode, bridges=NEW), found)
    assert commands(plan(request(mode, bridges=NEW), found._replace(active=[]) if is_refused else found)) == COMMANDS


def test_bridge_on_the_storage_links_vlan_is_refused_if_they_share_the_card(mode):
    shared = request(mode, storage={"interface": "eno1", "vlan": 20}, bridges=NEW)
    assert "br20 on VLAN 20, which the storage link uses" in refusal(shared, machine())
    assert plan(request(mode, storage={"vlan": 20}, bridges=NEW), machine()).files
