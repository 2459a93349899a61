"""A guest's row of kc-status: why it is stopped or away from home, and how much is not mirrored."""

import json
import re

import pytest

from kisscluster.cluster.decide.facts import Links
from tests.cli.drbd_states import BOTH_SECONDARY, DISCONNECTED, PRIMARY, SECONDARY
from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import make_healthy


def test_guest_stopped_by_the_administrator_is_no_problem(node: FakeNode) -> None:
    make_healthy(node)
    node.drbd("web1", BOTH_SECONDARY)
    node.facts({"local/running/web1": None, "local/stopped/web1": "yes 1"})
    done = node.call("kc-status")
    assert done.returncode == 0, done.stdout
    assert "  stopped by the administrator" in done.stdout


def test_guest_that_still_shuts_down_is_not_shown_as_stopped(node: FakeNode) -> None:
    make_healthy(node)
    node.facts({"local/stopped/web1": "yes 1"})
    assert "  being stopped by the administrator" in node.call("kc-status").stdout


def test_disks_are_not_shown_as_overwritten_while_a_restore_waits_for_the_shutdown(node: FakeNode) -> None:
    make_healthy(node)
    node.facts({"local/unfinished/web1": "yes 1 node1 kc-restore web1 # not begun"})
    shown = node.call("kc-status").stdout
    assert "  being stopped for a restore or rollback" in shown and "overwritten" not in shown


def test_status_shows_when_a_guest_will_return_to_its_home_node(node: FakeNode) -> None:
    node.drbd("web2", PRIMARY)
    node.facts({"local/running/web2": ""})
    assert re.search(r"away from home: goes home at \d\d:\d\d if node2 stays healthy; "
                     r"to move it now: kc-migrate web2 --to node2\n",
                     node.call("kc-status").stdout)
    node.facts({"peer/local/standby": "yes 1"})
    assert "away from home: goes home after kc-standby off on node2\n" in node.call("kc-status").stdout
    node.facts({"peer/local/standby": "no 2", "peer/local/kept/web2": ""})
    assert "moved by hand; to bring it home: kc-migrate web2 --to node2" in node.call("kc-status").stdout


RESTART = "kc-vm-stop web2 && kc-vm-start web2"
UNREADY, BY_HAND = {"peer/local/unready/web2": ""}, {"peer/local/kept/web2": ""}
UNMOVABLE, MAINTENANCE = {"local/unmovable/web2": "its CPU"}, {"local/maintenance": "yes 1"}
BUSY = {"local/missed/web2": "home busy: in any words"}
BUSY_IN_0_10 = {"local/missed/web2": "home: it is too busy to migrate without being slowed down"}


@pytest.mark.parametrize(("facts", "remark"), [
    (UNREADY, "goes home once node2 can start it"),
    ({"peer/local/hung/web1": ""}, "goes home once node2 can start it"),
    ({"peer/local/leaving": ""}, "goes home once node2 can start it"),
    ({"local/config": "1", "peer/local/config": "2"}, "goes home once both nodes have the same configuration"),
    (MAINTENANCE, "goes home after kc-maintenance off; to move it now: kc-migrate web2 --to node2"),
    (UNMOVABLE | MAINTENANCE, f"cannot migrate live; to bring it home after kc-maintenance off: {RESTART}"),
    (UNMOVABLE, f"cannot migrate live; to bring it home: {RESTART}"),
    (UNMOVABLE | BY_HAND, f"moved by hand; to bring it home: {RESTART}"),
    ({"local/missed/web2": "home: QEMU failed"}, "its migration failed; to bring it home: kc-migrate web2 --to node2"),
    (BUSY,
     "too busy to migrate, goes home at a quieter time; to move it now, slowed down: kc-migrate web2 --to node2"),
    (BUSY_IN_0_10 | MAINTENANCE,
     "too busy to migrate, goes home after kc-maintenance off; "
     "to move it now, slowed down: kc-migrate web2 --to node2"),
    (BUSY | UNREADY, "goes home once node2 can start it"),
    (BY_HAND | UNREADY, "moved by hand; to bring it home once node2 can start it: kc-migrate web2 --to node2"),
])
def test_status_names_what_prevents_a_failback_and_promises_no_time(
        node: FakeNode, facts: dict[str, str], remark: str) -> None:
    node.drbd("web2", PRIMARY)
    node.facts({"local/running/web2": ""} | facts)
    assert f"away from home: {remark}\n" in node.call("kc-status").stdout


def test_status_promises_no_time_for_a_failback_while_the_ping_address_is_silent(node: FakeNode) -> None:
    node.links(str(Links(ping=False)))
    node.drbd("web2", PRIMARY)
    node.facts({"local/running/web2": ""})
    assert "away from home: goes home once the pair is healthy;" in node.call("kc-status").stdout


def test_status_promises_a_time_for_a_guest_that_cannot_migrate_if_the_failback_is_a_restart(node: FakeNode) -> None:
    conf = node.etc / "kisscluster.conf"
    conf.write_text(f"failback = restart\n{conf.read_text()}")
    node.drbd("web2", PRIMARY)
    node.facts({"local/running/web2": "", "local/unmovable/web2": "its CPU"})
    assert f" if node2 stays healthy; to move it now: {RESTART}\n" in node.call("kc-status").stdout


def test_status_on_the_home_node_shows_that_it_cannot_start_the_guest(node: FakeNode) -> None:
    node.drbd("web1", SECONDARY)
    node.facts({"peer/local/running/web1": "", "local/unready/web1": ""})
    assert "away from home: goes home once node1 can start it\n" in node.call("kc-status").stdout


def test_status_shows_that_a_guest_on_an_unreachable_peer_returns_home_when_that_peer_is_back(node: FakeNode) -> None:
    """Its home is node1, which is up."""
    node.links(DEAD.replace("trace=down", "trace=up"))
    node.drbd("web1", SECONDARY)
    assert "away from home: goes home when node2 is back\n" in node.call("kc-status").stdout


@pytest.mark.parametrize(("alone", "shown"), [(True, "5 MiB"), (False, "")])
def test_amount_of_unmirrored_data_is_shown_only_on_the_node_with_the_newer_copy(
        node: FakeNode, alone: bool, shown: str) -> None:
    """The other node has not counted these writes."""
    make_healthy(node)
    node.drbd("web1", DISCONNECTED, oos=5000)
    if alone:
        node.ahead("web1").write_text("")
    assert json.loads(node.call("kc-status", "--json").stdout)["vms"][0]["differs"] == shown


@pytest.mark.parametrize(("connection", "roles", "migration", "runs_on"), [
    ("Connected", "Primary/Primary", "outgoing", "node1"), ("Connected", "Primary/Primary", "incoming", "node2"),
    ("Connected", "Secondary/Primary", "outgoing", "node2"), ("Connected", "Primary/Secondary", "incoming", "node1"),
    ("Connected", "Primary/Secondary", "", "node1"), ("Connected", "Primary/Primary", "", "both"),
    ("StandAlone", "Primary/Unknown", "outgoing", "both")])
def test_guest_at_the_end_of_its_migration_is_shown_on_one_node(
        node: FakeNode, connection: str, roles: str, migration: str, runs_on: str) -> None:
    make_healthy(node)
    node.drbd("web1", f"{connection} {roles} UpToDate/UpToDate r")
    node.facts({"peer/local/running/web1": ""})
    if migration:
        node.facts({f"local/{migration}/web1": "go"})
    status = json.loads(node.call("kc-status", "--json").stdout)
    assert (status["vms"][0]["runs_on"], status["healthy"]) == (runs_on, runs_on != "both")


@pytest.mark.parametrize(("fact", "index"), [("local/halted/web1", 0), ("peer/local/halted/web2", 1)])
def test_row_of_a_halted_guest_names_that(node: FakeNode, fact: str, index: int) -> None:
    make_healthy(node)
    node.facts({fact: "io-error"})
    [wrong] = json.loads(node.call("kc-status", "--json").stdout)["vms"][index]["wrong"]
    assert "halted, QEMU reports io-error" in wrong
    assert re.search(rf"(?m)^  web{index + 1} .* halted$", node.call("kc-status").stdout)


def test_status_shows_a_snapshot_on_the_peer_while_that_is_alive(node: FakeNode) -> None:
    make_healthy(node)
    node.facts({"peer/local/snapshot/web2": ""})
    assert re.search(r"web2 .* snapshot on node2\n", node.call("kc-status").stdout)
    assert [vm["peer_snapshot"] for vm in json.loads(node.call("kc-status", "--json").stdout)["vms"]] == [False, True]
    node.links(DEAD)
    assert "snapshot" not in node.call("kc-status").stdout
