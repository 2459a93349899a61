"""The playbook `install` keeps what works on a machine's network, also after a boot, or changes nothing."""

from __future__ import annotations

import base64
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest

from tests.container.bare_node import PACKAGES, boot, boot_with
from tests.container.conftest import sample
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_12
from tests.lab.net import mac
from tests.lab.network_play import NetworkPlay
from tests.lab.office_lan import BASICS, FILES, assert_is_a_node, assert_works, office_lan, what_works
from tests.lab.pings import pinging
from tests.lab.setup import boot_sector
from tests.lab.starting_networks import STARTS, Start

pytestmark = pytest.mark.hours

MODES = ("networkd", "ifupdown")
SOON = 40  # seconds; dhcpcd takes ten


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ContainerPair]:
    top = tmp_path_factory.mktemp("lan")
    with closing(ContainerPair(None, PACKAGES)) as pair, office_lan(pair.net, top, mac("node1", "production")):
        pair.power_off("node2")
        yield pair


@pytest.fixture
def play(pair: ContainerPair, tmp_path: Path) -> NetworkPlay:
    pair.nodes["node1"].renew()
    pair.power_on("node1")
    return NetworkPlay(pair, tmp_path)


def begin_with(pair: ContainerPair, start: Start) -> set[str]:
    """Boot node1 with that network, and return what works."""
    boot_with(pair, "node1", start)
    assert_works(pair, {*BASICS, *start.works}, SOON)
    return what_works(pair)


def assert_works_now_and_after_a_boot(pair: ContainerPair, before: set[str]) -> None:
    assert_works(pair, before, SOON)
    assert_is_a_node(pair, "prod")
    boot(pair)
    assert_works(pair, before, SOON)
    assert_is_a_node(pair, "prod")


@pytest.mark.parametrize("case", sample((f"{name}: {mode}" for name in STARTS for mode in MODES),
                                        "installer dhcp: ifupdown", hours=["installer static: networkd"]))
def test_installation_keeps_what_worked_or_changes_nothing(pair: ContainerPair, play: NetworkPlay, case: str) -> None:
    name, mode = case.split(": ")
    before = begin_with(pair, STARTS[name])
    if reason := STARTS[name].refusals.get(mode):
        files = pair.run("node1", FILES).stdout
        assert reason in play.install(mode, expect=2)
        assert pair.run("node1", FILES).stdout == files
        assert_works(pair, before, SOON)
    else:
        play.install(mode)
        assert_works_now_and_after_a_boot(pair, before)


@pytest.mark.rare
def test_installed_node_changes_its_mode_and_back_with_the_ansible_of_debian_12(
        pair: ContainerPair, play: NetworkPlay) -> None:
    before = begin_with(pair, STARTS["prefix, route, alias and mtu"])
    files = pair.run("node1", FILES).stdout
    assert "+auto br0" in play.install("ifupdown", "--check", "--diff", program=DEBIAN_12)
    assert pair.run("node1", FILES).stdout == files
    for mode in ("ifupdown", "networkd", "ifupdown"):
        play.install(mode, program=DEBIAN_12)
        assert_works_now_and_after_a_boot(pair, before)


@pytest.mark.rare
@pytest.mark.parametrize("playbook", ["install", "upgrade"])
@pytest.mark.parametrize(("name", "mode"), [("installer static", "networkd"), ("interfaces.d", "ifupdown")])
def test_node_that_version_0_4_installed_has_its_lan_after_a_playbook_and_a_boot(
        pair: ContainerPair, play: NetworkPlay, name: str, mode: str, playbook: str) -> None:
    begin_with(pair, STARTS[name])
    play.install_released(mode, "prod", "stor")
    if playbook == "install":
        play.install(mode, production_interface="prod", storage_interface="stor")
    else:
        assert "Those lines become comments" in play.mend()
    boot(pair)
    assert_works(pair, BASICS, SOON)
    assert_is_a_node(pair, "prod")


SWAPPED = {"production_interface": "stor", "storage_interface": "prod"}
BROKEN = ["installer static: networkd", "installer dhcp: ifupdown", "networkd: ifupdown", "networkmanager: ifupdown",
          "former proxmox: networkd", "netplan with resolved: networkd"]


@pytest.mark.parametrize("case", sample(BROKEN, BROKEN[0]))
def test_switch_over_to_the_wrong_card_undoes_itself(pair: ContainerPair, play: NetworkPlay, case: str) -> None:
    name, mode = case.split(": ")
    before = begin_with(pair, STARTS[name])
    files = pair.run("node1", FILES).stdout
    output = play.install(mode, expect=2, seconds=10, **SWAPPED)
    assert "192.0.2.1 (kisscluster_ping) does not answer. The old network is back." in output
    assert_works(pair, before, SOON)
    assert pair.run("node1", FILES).stdout == files
    assert "br0" not in pair.run("node1", "ls /sys/class/net").stdout.split()


@pytest.mark.rare
@pytest.mark.parametrize("mode", MODES)
@pytest.mark.parametrize("fault", ["power", "connection"])
def test_old_network_returns_after_the_loss_of_power_or_connection_in_a_wrong_switch_over(
        pair: ContainerPair, play: NetworkPlay, mode: str, fault: str) -> None:
    before = begin_with(pair, STARTS["installer static"])
    with ThreadPoolExecutor() as pool:
        # Ansible must give up, and not connect again to tidy
        gives_up = "--ssh-common-args=-o ServerAliveInterval=3", "--extra-vars=ansible_pipelining=true"
        run = pool.submit(play.install, mode, *gives_up, expect=4, seconds=15, program=DEBIAN_12, **SWAPPED)
        pair.wait(lambda: "master br0" in pair.run("node1", "ip link show stor").stdout, 120, "it switches over")
        pair.run("node1", "kill -HUP $(pgrep --exact sshd-session)", check=False)  # one ends with the other
        if fault == "power":
            boot(pair)
        assert_works(pair, before, 2 * SOON)
        run.result()
    play.install(mode)
    assert_works_now_and_after_a_boot(pair, before)


# Not every kernel has VLANs, so a veth stands in for prod.20. virtual/test_stock_vlan.py has the real one.
IP = r"""#!/bin/sh
case "$*" in
*"type vlan id 20") . /run/fault; exec /usr/bin/ip link add name $4 master $8 type veth peer name trunk ;;
"-json -details address") /usr/bin/ip "$@" | sed -E 's/"link":"trunk"/"link":"prod"/
    s/("ifname":"prod.20"[^{]*\{"info_kind":)"veth"/\1"vlan","info_data":{"id":20}/' ;;
*) exec /usr/bin/ip "$@" ;;
esac
"""
GUEST_MAC = "02:00:00:00:00:31"
GUEST = f"""set -e
base64 -d /run/guest.base64 > /run/guest; truncate -s 1M /run/guest
ip tuntap add web1.0 mode tap; ip link set web1.0 up master br0
systemd-run qemu-system-x86_64 -nodefaults -display none -m 16 -drive file=/run/guest,format=raw \\
    -netdev tap,id=lan,ifname=web1.0,script=no -device rtl8139,netdev=lan,mac={GUEST_MAC},romfile=
"""


@pytest.mark.parametrize("mode", sample(MODES, MODES[0]))
def test_bridge_is_added_beside_a_guest_after_a_refusal_a_failure_and_a_kill(
        pair: ContainerPair, play: NetworkPlay, mode: str) -> None:
    def add(*options: str, fault: str = "", expect: int = 0) -> str:
        pair.write("node1", "/run/fault", fault)
        return play.install(mode, *options, expect=expect, bridges=[{"name": "br20", "vlan": 20}])

    def state() -> str:
        return pair.run("node1", f"ls /sys/class/net; {FILES}").stdout

    begin_with(pair, STARTS["installer static"])
    play.install(mode)
    pair.write("node1", "/usr/local/sbin/ip", IP, 0o755)
    pair.write("node1", "/run/guest.base64", base64.b64encode(boot_sector("answering_guest.s")).decode())
    pair.run("node1", GUEST)
    before = state()
    with pinging(pair.net, GUEST_MAC, "192.0.2.31", 20) as pings:
        pings.wait_for_answer(SOON)
        assert "web1.0 tags VLAN 20 itself" in add(expect=2)
    # Neither a guest in another VLAN is an obstacle, nor this VLAN's broadcasts from the switch
    with (pinging(pair.net, GUEST_MAC, "192.0.2.31", 30) as pings,
          pinging(pair.net, "ff:ff:ff:ff:ff:ff", "192.0.2.32", 20)):
        assert "br20 is added on VLAN 20" in add("--check") and state() == before
        assert "type vlan id 20: no VLANs" in add(fault="echo no VLANs >&2; exit 2", expect=2) and state() == before
        assert "The change was killed" in add(fault="kill -KILL $PPID; exit", expect=2)
        assert "Reboot" not in add()
        pings.assert_none_is_lost(SOON)
    shown = pair.run("node1", "ip address show up master br20; ip address show up br20").stdout
    assert " prod.20@" in shown and " br20: " in shown and "inet" not in shown
    boot(pair)
    pair.wait(lambda: "br20" in state().split(), SOON, "the boot creates br20")
