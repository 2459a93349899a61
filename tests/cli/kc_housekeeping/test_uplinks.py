"""kc-housekeeping finds a guest's bridge that leads nowhere, and no guest moves there by choice."""

import pytest

from kisscluster.cluster.heartbeat import ethernet
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import FakeNode, put
from tests.unit.facts import NO_LAN

pytestmark = pytest.mark.long

NET = "root/sys/class/net"


def wire(node: FakeNode, **below: str) -> None:
    """Create interfaces as sysfs shows them, each with a signal."""
    for file in ("br0/bridge", "web1.0/tun_flags"):
        put(node.base / NET / file, "")
    for name, ports in below.items():
        for port in ports.split():
            put(node.base / NET / name / f"lower_{port}", "")
            if port.startswith("eno"):
                put(node.base / NET / port / "device", "")
        signal(node, "1", name, *ports.split())
    node.settle()


def signal(node: FakeNode, carrier: str, *cards: str) -> None:
    for card in cards:
        put(node.base / NET / card / "carrier", carrier)


def status(node: FakeNode) -> str:
    assert node.tick().stdout.startswith("decision=home")
    return node.call("kc-status").stdout


def test_bridge_is_reported_while_its_card_has_no_signal(node: FakeNode) -> None:
    wire(node, br0="eno3 web1.0")
    signal(node, "0", "eno3")
    assert "br0 has no signal on eno3" in status(node) and (node.run / "local/offline/web1").exists()
    signal(node, "1", "eno3")
    assert "[uplink]" not in status(node) and not (node.run / "local/offline/web1").exists()


def test_bond_below_a_vlan_is_degraded_without_one_card_and_dead_without_both(node: FakeNode) -> None:
    wire(node, br0="vlan20", vlan20="bond0", bond0="eno3 eno4")
    signal(node, "0", "eno3")
    output = status(node)
    assert "no signal on eno3" in output and "[bond]" in output and "[uplink]" not in output
    signal(node, "0", "eno4")
    output = status(node)
    assert "[uplink]" in output and "[bond]" not in output


def test_bridge_that_has_lost_its_card_is_reported(node: FakeNode) -> None:
    wire(node, br0="eno3 web1.0")
    (node.base / NET / "br0/lower_eno3").unlink()
    node.settle()
    assert "br0 has lost its network card" in status(node)


def test_bridge_that_never_had_a_card_is_reported_only_if_the_peers_has_one(node: FakeNode) -> None:
    wire(node, br0="web1.0")
    assert "[uplink]" not in status(node)
    node.facts({"peer/local/wired/br0": "yes"})
    assert "br0 has lost its network card" in status(node)


def test_lost_lan_causes_no_second_alarm(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ethernet, "interfaces", lambda: {"192.0.2.11": "eno1"})
    wire(node, br0="vlan20", vlan20="eno1")
    signal(node, "0", "vlan20")
    assert "[uplink]" in status(node)
    signal(node, "0", "eno1")
    assert "[uplink]" not in status(node)


@pytest.mark.parametrize("reason", ["leaving", "offline/web1"])
def test_guest_moves_to_a_dead_network_only_if_staying_is_no_better(node: FakeNode, reason: str) -> None:
    node.drbd("web1", PRIMARY)
    node.facts({"local/running/web1": "", "peer/local/offline/web1": "br0", "local/standby": "yes 1"})
    assert "web1" not in node.call("kc-failover", "-n").stdout
    refused = node.call("kc-migrate", "--no-wait", "web1")
    assert refused.returncode == 75 and "its network is down on node2" in refused.stderr
    node.facts({f"local/{reason}": ""})
    assert "send:web1" in node.call("kc-failover").stdout


def test_containers_veth_may_come_and_go(node: FakeNode) -> None:
    wire(node, br0="veth1 web1.0")
    signal(node, "0", "veth1")
    assert "[uplink]" not in status(node)
    (node.base / NET / "br0/lower_veth1").unlink()
    assert "[uplink]" not in status(node)


def test_containers_veth_hides_no_dead_card(node: FakeNode) -> None:
    wire(node, br0="veth1 eno3")
    signal(node, "0", "eno3")
    assert "br0 has no signal on eno3" in status(node)


@pytest.mark.parametrize(("signals", "warns"), [("0", False), ("1", True)])
def test_spare_port_of_a_bridge_is_reported_only_if_it_had_a_signal(node: FakeNode, signals: str, warns: bool) -> None:
    wire(node, br0="eno3 eno4")
    signal(node, "0", "eno4")
    put(node.base / NET / "eno4/carrier_up_count", signals)
    assert ("[bond]" in status(node)) is warns


@pytest.mark.parametrize("fault", [{"links": str(NO_LAN)}, {"local/standby": "yes 1 battery", "deadline/power": "inf"}])
def test_peers_dead_bridge_keeps_no_guest_on_a_node_without_lan_or_mains(node: FakeNode, fault: dict[str, str]) -> None:
    node.drbd("web1", PRIMARY)
    node.facts({"local/running/web1": "", "peer/local/offline/web1": "br1", **fault})
    assert "send:web1" in node.call("kc-failover").stdout
