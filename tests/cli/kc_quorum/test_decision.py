"""kc-quorum decides where the guests belong."""

import json
import subprocess
from pathlib import Path

import pytest

from kisscluster.cluster.decide.facts import Links
from tests.cli.node import DEAD, ISOLATED, FakeNode


def test_quorum_keeps_guests_at_home_in_a_healthy_pair_and_wakes_kc_failover_only_on_a_change(node: FakeNode) -> None:
    done = node.call("kc-quorum")
    assert (done.returncode, done.stdout) == (0, "decision=home reason='both nodes are healthy'\n")
    assert (node.run / "decision").read_text() == "home both nodes are healthy\n"
    assert (node.run / "local/fit").read_text() == "yes\n"
    assert (node.run / "wake/failover").exists()
    (node.run / "wake/failover").unlink()
    node.call("kc-quorum")
    assert not (node.run / "wake/failover").exists()  # nothing changed


@pytest.mark.parametrize(("links", "decision", "status"), [
    (DEAD, "all", 0), (ISOLATED, "hold", 106), (ISOLATED.replace("trace=down", "trace=up"), "hold", 106),
    (DEAD.replace("trace=down", "trace=up"), "home", 0), ("storage=up", "hold", 75),
    (DEAD.replace("starting=no", "starting=yes"), "hold", 75),
])
def test_quorum_decision_and_exit_status_follow_the_state_of_the_network_links(
        node: FakeNode, links: str, decision: str, status: int) -> None:
    node.links(links)
    done = node.call("kc-quorum", "--json")
    assert json.loads(done.stdout)["decision"] == decision
    assert done.returncode == status


def test_quorum_decides_to_hold_while_its_own_kc_heartbeat_is_stale_or_not_running(node: FakeNode) -> None:
    for ago in (2.0, 1e6, -50.0):
        node.beat(ago)
        done = subprocess.run(node.argv("kc-quorum"), env=node.environment(), text=True, capture_output=True)
        assert (done.returncode, done.stdout.split()[0]) == (75, "decision=hold")
    (node.run / "alive").unlink()
    done = subprocess.run(node.argv("kc-quorum"), env=node.environment(), text=True, capture_output=True)
    assert done.returncode == 75
    assert "not running" in done.stdout


def test_quorum_what_if_option_needs_no_configuration_and_rejects_invalid_values(node: FakeNode) -> None:
    done = node.call("kc-quorum", "--config", "/nonexistent", "--what-if", "storage=down,production=down,trace=down")
    assert (done.returncode, done.stdout.split()[0]) == (0, "decision=all")
    done = node.call("kc-quorum", "--what-if", "storage=down,production=down,trace=down,ping=down")
    assert (done.returncode, done.stdout.split()[0]) == (106, "decision=hold")
    for wrong in ("ping=maybe", "ping", "colour=red"):
        done = node.call("kc-quorum", "--what-if", wrong)
        assert (done.returncode, done.stdout) == (2, "")


def test_node_takes_all_guests_only_after_the_peers_lan_has_stayed_down(node: FakeNode) -> None:
    for lan, decision in (("lost", "home"), ("gone", "all")):
        node.facts({"peer/local/lan": lan})
        assert node.call("kc-quorum").stdout.startswith(f"decision={decision}")


def test_node_without_a_lan_gives_up_its_guests_if_the_peer_still_reaches_the_switch(node: FakeNode) -> None:
    node.facts({"peer/local/switch": ""})
    assert node.call("kc-quorum").stdout.startswith("decision=home")
    node.links(str(Links(production=False, production_ip=False, ping=False, lan="lost")))
    assert node.call("kc-quorum").stdout.startswith("decision=none")
    node.facts({"peer/local/switch": None})  # an older peer
    assert node.call("kc-quorum").stdout.startswith("decision=hold")


def test_newer_maintenance_flag_wins_and_is_saved_if_the_two_nodes_flags_differ(node: FakeNode) -> None:
    node.facts({"peer/local/maintenance": "yes 7", "peer/local/stopped/web1": "yes 3", "local/stopped/web1": "no 4"})
    assert node.call("kc-quorum").stdout.startswith("decision=hold")
    assert (node.lib / "words/maintenance").read_text() == "yes 7\n"
    assert (node.run / "local/stopped/web1").read_text() == "no 4\n"
    node.facts({"peer/local/maintenance": "no 6", "local/maintenance": None})  # an older flag, after our reboot
    assert node.call("kc-quorum").stdout.startswith("decision=hold")
    assert node.call("kc-maintenance", "off").returncode == 0
    assert (node.run / "local/maintenance").read_text() == "no 8\n"
    assert node.call("kc-quorum").stdout.startswith("decision=home")


def test_proof_that_the_peer_is_off_expires_when_the_peer_boots_again(node: FakeNode) -> None:
    node.configure(fence="true")
    node.links(DEAD)
    assert node.call("kc-quorum").stdout.split()[0] == "decision=hold"
    assert node.call("kc-fence", SYSTEMD_EXEC_PID="").returncode == 0
    assert node.call("kc-quorum").stdout.split()[0] == "decision=all"
    node.facts({"peer/boot": "cd" * 16})  # the peer has booted, and died again
    assert node.call("kc-quorum").stdout.split()[0] == "decision=hold"
    assert not (node.run / "local/proven").exists()


def test_quorum_leaves_no_temporary_files(node: FakeNode) -> None:
    node.call("kc-quorum")
    assert not [path for path in Path(node.run).rglob(".*") if path.is_file()]
