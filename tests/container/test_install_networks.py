"""The playbook `install` keeps what works on a machine's network, also after a boot, or changes nothing."""

from __future__ import annotations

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
