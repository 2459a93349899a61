"""kc-status on a ping address that would die together with a node."""

import json

import pytest

from tests.cli.node import FakeNode, put
from tests.cli.situations import make_healthy

HEAD = "IP address       HW type     Flags       HW address            Mask     Device\n"
ROW = "{}        0x1         {}         {}     *        br0\n"


def problems_with_arp(node: FakeNode, *rows: tuple[str, str, str]) -> list[str]:
    """The problems that kc-status reports with these rows in the kernel's ARP table."""
    put(node.base / "root/proc/net/arp", (HEAD + "".join(ROW.format(*row) for row in rows)).rstrip())
    return [item["text"] for item in json.loads(node.call("kc-status", "--json").stdout)["problems"]]


@pytest.mark.parametrize(("mac", "owner"), [("02:00:c0:ff:ee:04", "the guest web1"), ("52:54:00:00:00:02", "node2")])
def test_status_warns_if_the_ping_address_is_a_guest_or_the_peer(node: FakeNode, mac: str, owner: str) -> None:
    make_healthy(node)
    conf = node.etc / "vm/web1.conf"
    conf.write_text(conf.read_text() + "mac = 02:00:c0:ff:ee:04\n")
    put(node.run / "peer/card/production", "52:54:00:00:00:02")
    [text] = problems_with_arp(node, ("192.0.2.1", "0x2", mac), ("192.0.2.9", "0x2", "52:54:00:00:00:09"),
                   ("192.0.2.8", "0x0", "00:00:00:00:00:00"))
    assert text == (f"the ping address 192.0.2.1 is {owner}: when its node dies, no node takes over; "
                    "name another one on both nodes, such as 192.0.2.9")
    assert problems_with_arp(node, ("192.0.2.1", "0x2", "52:54:00:00:00:01")) == [] == problems_with_arp(node)
