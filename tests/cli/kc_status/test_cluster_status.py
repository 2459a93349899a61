"""kc-status on the pair as a whole."""

import json
import subprocess

from tests.cli.drbd_states import DISCONNECTED, PRIMARY_ALONE
from tests.cli.node import DEAD, ISOLATED, FakeNode
from tests.cli.situations import make_healthy


def test_status_of_a_healthy_pair_lists_the_guests_and_exits_with_0(node: FakeNode) -> None:
    make_healthy(node)
    done = node.call("kc-status")
    assert done.returncode == 0, done.stdout
    assert "web1  node1  node1" in done.stdout and "web2  node2  node2" in done.stdout
    assert "\x1b" not in done.stdout
    facts = json.loads(node.call("kc-status", "--json").stdout)
    assert facts["healthy"] is True and facts["problems"] == [] and facts["votes"] == 3
    assert [vm["runs_on"] for vm in facts["vms"]] == ["node1", "node2"]
    assert node.call("kc-status", "-q").stdout == ""


def test_status_offers_kc_resolve_if_the_peer_is_dead_and_drbd_marks_the_local_copy_outdated(node: FakeNode) -> None:
    make_healthy(node)
    node.links(DEAD)
    node.drbd("web1", PRIMARY_ALONE)
    node.drbd("web2", "WFConnection Secondary/Unknown Outdated/DUnknown r")
    done = node.call("kc-status")
    assert done.returncode == 1
    assert "node2 is dead" in done.stdout
    assert "! web2: may run on node2, if that is only cut off: the copies were not known to be in sync" in done.stdout
    assert "kc-resolve web2" in done.stdout


def test_status_reports_a_dead_peer_as_one_problem_and_not_for_each_guest(node: FakeNode) -> None:
    make_healthy(node)
    node.links(DEAD)
    node.facts({"local/running/web2": ""})
    for vm in ("web1", "web2"):
        node.drbd(vm, PRIMARY_ALONE)
    done = node.call("kc-status")
    assert done.returncode == 1
    (shown,) = [line for line in done.stdout.splitlines() if line[0] == "!"]
    assert shown.startswith("! pair: ") and shown.endswith(" [peer]")
    facts = json.loads(node.call("kc-status", "--json").stdout)
    assert facts["healthy"] is False
    (follows,) = facts["vms"][0]["wrong"]
    assert follows and follows not in done.stdout


def test_status_of_an_isolated_node_offers_kc_fence_confirm_and_no_command_that_forces_a_start(node: FakeNode) -> None:
    """A tired administrator must not start a guest here that runs well on the peer."""
    node.links(ISOLATED)
    node.drbd("web2", DISCONNECTED)
    done = node.call("kc-status")
    assert done.returncode == 1
    assert "--force" not in done.stdout and "/ahead/" not in done.stdout
    assert "kc-fence --confirm" in done.stdout


def test_status_reports_that_the_heartbeat_is_not_running(node: FakeNode) -> None:
    (node.run / "alive").unlink()
    done = subprocess.run(node.argv("kc-status"), env=node.environment(), text=True, capture_output=True)
    assert done.returncode == 1
    assert "kc-heartbeat is not running" in done.stdout and "systemctl restart kc-heartbeat" in done.stdout
