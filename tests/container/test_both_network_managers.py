"""One list of expectations for the files of both managers, with the real ifup and the real systemd-networkd."""

from contextlib import closing, suppress

import pytest

from tests.container.bare_node import PACKAGES, boot_with
from tests.lab.container import ContainerPair
from tests.lab.starting_networks import Start
from tests.unit.ansible.network.machines import LAN, MODES, machine, plan, request

pytestmark = pytest.mark.hours

SERVICES = {"ifupdown": "networking", "networkd": "systemd-networkd"}
# The cards appear after the boot. ifup@.service is what udev starts for each.
LATE_CARDS = """set -e
ip link add eno1 type veth peer name switch; ip link add eno2 type veth peer name cable
sysctl -q net.ipv6.conf.switch.disable_ipv6=1; ip link set switch up
systemctl start ifup@eno1 ifup@eno2
"""
# A guest on br20 that is an IPv6 router. br20 has no carrier until then.
GUEST = """set -e
ip link add web1.0 type veth peer name guest; ip link set web1.0 up master br20
sysctl -q net.ipv6.conf.guest.accept_ra=0 net.ipv6.conf.guest.accept_dad=0; ip link set guest up
ip link add witness0 type veth peer name witness; ip link set witness0 up master br20; ip link set witness up
"""
ADVERTISE = """python3 -c '
import socket, struct
prefix = struct.pack("!BBBBIII", 3, 4, 64, 0xC0, 900, 900, 0) + socket.inet_pton(socket.AF_INET6, "2001:db8:20::")
out = socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6)
out.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
everyone = "ff02::1", 0, 0, socket.if_nametoindex("guest")
out.sendto(struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, 900, 0, 0) + prefix, everyone)'
ip -6 address show witness | grep -q 2001:db8:20:"""
# Not every kernel has VLANs: tests/virtual/test_stock_networks.py has those
EXPECTATIONS = {
    "a late LAN card joins its bridge": "ip link show eno1 up | grep 'master br0'",
    "the bridge has the address": "ip -brief address show br0 | grep -F 192.0.2.11/23",
    "the bridge has the card's MAC address": f"ip link show br0 | grep {LAN.mac}",
    "the bridge forwards at once": "ip -details link show br0 | grep 'forward_delay 0 .*stp_state 0'",
    "the gateway is there": "ip route show default | grep 'via 192.0.2.1 dev br0'",
    "a late storage card has its address without a cable": "ip -brief address show eno2 | grep -F 10.0.0.1/24",
    "the LAN's port has no address": "! ip address show eno1 scope global | grep inet",
    "the further bridge has no address": "ip link show br20 up | grep br20 && ! ip address show br20 | grep inet",
    "no route leads into the guests' network": "! ip -6 route show dev br20 | grep .",
}


@pytest.mark.parametrize("mode", MODES)
def test_node_has_the_same_network_with_either_manager(mode: str) -> None:
    files = plan(request(mode, bridges=[("br20", 20)]), machine()).files
    with closing(ContainerPair(None, PACKAGES)) as pair:
        pair.power_off("node2")
        boot_with(pair, "node1", Start(files, f"systemctl --no-reload enable {SERVICES[mode]}"))
        pair.wait(lambda: not pair.run("node1", "ip link show br20 up | grep .", check=False).returncode, 30, "br20")
        pair.run("node1", LATE_CARDS + GUEST)

        def missed() -> list[str]:
            return [what for what, line in EXPECTATIONS.items() if pair.run("node1", line, check=False).returncode]

        pair.wait(lambda: not pair.run("node1", ADVERTISE, check=False).returncode, 30, "the router is heard on br20")
        with suppress(AssertionError):
            pair.wait(lambda: not missed(), 15, "the network is up")
        assert not missed(), pair.run("node1", "ip address; ip route; journalctl -b -n 40").stdout
