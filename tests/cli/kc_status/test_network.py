"""kc-status on network cards, the ping address, and other machines that have the pair's secret."""

import json

import pytest

from tests.cli.drbd_states import DISCONNECTED
from tests.cli.node import DEAD, FakeNode, put
from tests.cli.situations import make_healthy

HEAD = "IP address       HW type     Flags       HW address            Mask     Device\n"
ROW = "{}        0x1         {}         {}     *        br0\n"


def test_status_offers_fence_confirm_if_only_the_peers_network_card_may_be_answering(node: FakeNode) -> None:
    node.links(DEAD.replace("trace=down", "trace=up"))
    for vm in ("web1", "web2"):
        node.drbd(vm, DISCONNECTED)
    done = node.call("kc-status")
    assert "! pair: node2 may be off: a network card" in done.stdout and "kc-fence --confirm" in done.stdout


def test_network_card_known_to_answer_while_off_is_shown_but_is_no_problem(node: FakeNode) -> None:
    make_healthy(node)
    node.facts({"peer/card/production": "52:54:00:00:00:01 always"})
    done = node.call("kc-status")
    assert done.returncode == 0 and "node2's network card on the LAN answers" in done.stdout


def test_third_machine_with_the_secret_is_reported_with_a_command_to_change_the_secret(node: FakeNode) -> None:
    """Either node may have heard it."""
    make_healthy(node)
    for file in ("peer/duplicates", "peer/local/duplicates"):
        node.facts({file: "02:0b:00:00:00:01 as node2 on the LAN"})
        done = node.call("kc-status")
        assert done.returncode == 1 and "02:0b:00:00:00:01 as node2" in done.stdout and "secret.new" in done.stdout
        (node.run / file).unlink()


def test_replaced_machine_reports_that_another_holds_its_place(node: FakeNode) -> None:
    make_healthy(node)
    node.links(f"{DEAD} member=no")
    node.drbd("web2", DISCONNECTED)
    done = node.call("kc-status")
    assert "! web2: not running: another machine holds node1's place" in done.stdout
    assert "[duplicate]" in done.stdout and "kc-resolve" not in done.stdout and "--confirm" not in done.stdout
    assert node.call("kc-promote", "web2").returncode == 75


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
