"""kc-status on network cards, and on other machines that have the pair's secret."""


from kisscluster.base.finding import finding
from tests.cli.drbd_states import DISCONNECTED
from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import make_healthy


def test_status_offers_kc_fence_confirm_if_the_peer_is_silent_but_its_network_card_answers(node: FakeNode) -> None:
    node.links(DEAD.replace("trace=down", "trace=up"))
    for vm in ("web1", "web2"):
        node.drbd(vm, DISCONNECTED)
    done = node.call("kc-status")
    assert "! pair: node2 may be off: a network card" in done.stdout and "kc-fence --confirm" in done.stdout


def test_status_shows_without_an_alarm_that_the_peers_network_card_answers_even_when_powered_off(
        node: FakeNode) -> None:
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


def test_replaced_machine_reports_that_another_machine_holds_its_place_and_promotes_no_disk(node: FakeNode) -> None:
    make_healthy(node)
    node.links(f"{DEAD} member=no")
    node.drbd("web2", DISCONNECTED)
    done = node.call("kc-status")
    assert "! web2: not running: another machine holds node1's place" in done.stdout
    assert "[duplicate]" in done.stdout and "kc-resolve" not in done.stdout and "--confirm" not in done.stdout
    assert node.call("kc-promote", "web2").returncode == 75


def test_advice_on_the_peers_gaps_is_for_both_nodes_and_names_no_single_one(node: FakeNode) -> None:
    advice = "on both nodes, set `deadtime = 5`, and restart kc-heartbeat"
    node.facts({"peer/local/wrong/restless": str(finding("restless:gaps", counts="3 gaps", advice=advice))})
    assert f"{advice} [restless]\n    editor " in node.call("kc-status").stdout
