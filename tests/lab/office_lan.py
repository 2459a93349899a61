"""A LAN with DHCP, names, IPv6 and routers, and a judge of what works on a node in it."""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.lab import isolate
from tests.lab.net import Net
from tests.lab.pair import PRODUCTION, SWITCH, Pair

# Addresses of the switch: a second router, a host beyond the gateway, and one beyond the second router
HOSTS = ["192.0.2.2/24", "198.51.100.1/32", "203.0.113.1/32", "2001:db8::1/64", "2001:db8:1::1/64"]
BASICS = {"answers at 192.0.2.11", "reaches 198.51.100.1", "finds wiki"}
FILES = "cd /etc && find network systemd NetworkManager netplan resolv.conf ! -type d | sort | xargs cksum 2>&1; true"


@contextmanager
def office_lan(net: Net, top: Path, mac: str) -> Iterator[None]:
    """`mac`: the card of node1, for which its production address is reserved."""
    net.run("ip", "link", "set", "stor", "arp", "off")  # or the switch would also answer on the direct cable
    for host in HOSTS:
        net.run("ip", "address", "replace", host, "dev", "prod", *(["nodad"] if ":" in host else []))
    options = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--interface=prod", "--no-ping",
               "--leasefile-ro", "--dhcp-authoritative", "--dhcp-range=192.0.2.0,static",
               f"--dhcp-host={mac},{PRODUCTION['node1']}", f"--dhcp-option=option:router,{SWITCH}",
               "--domain=office.example", "--local=/#/", "--host-record=wiki.office.example,198.51.100.1",
               "--dhcp-range=2001:db8:1::,ra-only", "--ra-param=prod,4,1800"]
    with (top / "dnsmasq.log").open("wb") as log:
        server = isolate.spawn(net.enter("dnsmasq", *options), log)
    try:
        yield
    finally:
        server.kill()
        server.wait()


def what_works(pair: Pair, node: str = "node1") -> set[str]:
    """As its owner sees it: on whichever interface, and from whichever file."""
    script = f"""ip -json address; ip -json route; ip -json -6 route
        RES_OPTIONS='timeout:1 attempts:1' getent hosts wiki > /dev/null && echo finds wiki
        ethtool -k prod 2> /dev/null | grep '^tcp-segmentation-offload: off'
        for host in {SWITCH} {' '.join(host.partition('/')[0] for host in HOSTS)}; do
            ping -qnc1 -W1 $host > /dev/null 2>&1 && echo reaches $host &
        done; wait; grep -E '^(search|domain|options|nameserver [0-9])' /etc/resolv.conf; true"""
    links, ipv4, ipv6, *lines = pair.run(node, script, 120).stdout.splitlines()
    found = set(lines)
    for link in json.loads(links):
        for own in link["addr_info"]:
            if own["scope"] == "global" and not own.get("temporary"):
                found.add(f"has {own['local']} with MTU {link['mtu']}")
                is_on_lan = own["local"].startswith(("192.0.2.", "2001:db8:"))
                ping = pair.net.enter("ping", "-qnc1", "-W1", own["local"])
                if is_on_lan and subprocess.run(ping, capture_output=True).returncode == 0:
                    found.add(f"answers at {own['local']}")
    routes = [route for route in json.loads(ipv4) + json.loads(ipv6) if route["dst"] != "fe80::/64"]
    return found | {f"routes {route['dst']} via {route.get('gateway', 'link')}" for route in routes}


def assert_works(pair: Pair, wanted: set[str], seconds: float, node: str = "node1") -> None:
    with suppress(AssertionError):
        pair.wait(lambda: wanted <= what_works(pair, node), seconds, "the network works")
        return
    assert not wanted - what_works(pair, node), pair.run(node, "ip address; ip route; journalctl -b -n 30").stdout


def assert_is_a_node(pair: Pair, port: str, address: str = PRODUCTION["node1"]) -> None:
    """Only the bridge has the LAN's address, and its port has none, even if udev's call of ifup comes last."""
    pair.run("node1", f"ifup --force --allow=hotplug {port}", 120, check=False)
    shown = pair.run("node1", f"ip -oneline address show scope global; ip -oneline link show {port}").stdout
    assert re.findall(rf"(\S+) +inet {address}/", shown) == ["br0"], shown
    assert " master br0 " in shown and " inet 10.0.0." in shown and not re.search(rf" {port} +inet", shown), shown
