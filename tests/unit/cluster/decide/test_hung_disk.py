"""When a node whose disk hangs may reset itself."""

import pytest

from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.decide.hung_disk import awaits_migration, reset_refusal
from tests.unit import facts as f

HUNG = {"hung": ("web1",), "unable": True}
WAITING = f.vm(f.PRIMARY, f.copy(f.PEER_PRIMARY, even=True))
SOURCE = "SyncSource Secondary/Primary UpToDate/Inconsistent r"
TARGET = "SyncTarget Secondary/Primary Inconsistent/UpToDate r"


def test_a_node_may_reset_itself_if_its_peer_can_take_over() -> None:
    assert reset_refusal(f.node(me=HUNG), [WAITING], "all") == ""


@pytest.mark.parametrize(("changes", "decision", "why"), [
    ({"maintenance": True}, "all", "maintenance is on"),
    ({"links": f.SILENT}, "all", "the peer is silent"),
    ({"links": Links(ping=False)}, "all", "the ping address does not answer"),
    ({"peer": HUNG}, "all", "a disk of the peer hangs too"),
    ({"peer": {"standby": True}}, "all", "the peer is not ready to take over"),
    ({"peer": {"leaving": True}}, "all", "the peer is not ready to take over"),
    ({"peer": {"unable": True}}, "all", "the peer is not ready to take over"),
    ({"peer": {"lan": "lost"}}, "all", "the peer is not ready to take over"),
    ({}, "home", "the peer is not ready to take over"),  # an older release, which knows nothing of the hang
    ({"me": HUNG | {"config": "a"}, "peer": {"config": "b"}}, "all", "the nodes' configuration differs"),
])
def test_no_reset_unless_the_peer_would_take_over(changes: dict, decision: str, why: str) -> None:
    assert reset_refusal(f.node(**{"me": HUNG, **changes}), [WAITING], decision) == why


@pytest.mark.parametrize("other", [
    f.vm(f.PRIMARY),  # no report of the peer since the last change
    f.vm(f.PRIMARY, f.copy(f.PEER_PRIMARY)),  # without `even` the peer would not start it
    f.vm(f.FROZEN, f.copy(f.APART, yields=True)),
    f.vm(f.ALONE, f.copy(f.OUTDATED), ahead=True),
    f.vm(f.ALONE, f.copy(f.ALONE, ahead=True), ahead=True),  # a split brain
    f.vm(f.APART, f.copy(f.OUTDATED), ahead=True),  # it is stopped
    f.vm(None, f.copy(f.APART, even=True), ahead=True),
    f.vm(SOURCE, f.copy("SyncTarget Primary/Secondary Inconsistent/UpToDate r")),  # the peer's guest reads from here
    f.vm(f.OUTDATED, f.copy("WFConnection Secondary/Unknown Diskless/DUnknown r", ahead=True)),
])
def test_no_reset_while_the_peer_lacks_a_good_copy_of_any_guest(other) -> None:
    vms = [WAITING, other._replace(name="db")]
    assert reset_refusal(f.node(me=HUNG), vms, "all") == "the peer has no good copy of db"


@pytest.mark.parametrize("other", [
    f.vm(f.APART, f.copy(f.ALONE, ahead=True), yields=True),  # DRBD has dropped this node
    f.vm(TARGET, f.copy("SyncSource Primary/Secondary UpToDate/Inconsistent r", ahead=True)),
    f.vm("Connected Secondary/Secondary Inconsistent/Inconsistent r"),  # it is being created
])
def test_a_copy_that_the_peer_does_not_need_prevents_no_reset(other) -> None:
    assert reset_refusal(f.node(me=HUNG), [WAITING, other._replace(name="db")], "all") == ""


def test_no_reset_if_a_guest_could_not_start_on_the_peer() -> None:
    unready = WAITING._replace(peer=WAITING.peer._replace(unready=True))
    assert reset_refusal(f.node(me=HUNG), [unready], "all") == "web1 could not start on the peer"


def test_no_reset_under_running_guests_while_no_guest_waits() -> None:
    vms = [f.vm(f.APART, f.copy(f.ALONE, ahead=True)), WAITING._replace(name="db")]
    assert reset_refusal(f.node(me=HUNG), vms, "all") == "the disks of the guests that it runs still answer"
    assert reset_refusal(f.node(me=HUNG), vms[:1], "all") == ""


@pytest.mark.parametrize(("name", "seconds", "waits"), [("db", 239, True), ("db", 240, False), ("web1", 120, False)])
def test_a_migration_delays_the_reset_by_at_most_the_timeout(name: str, seconds: int, waits: bool) -> None:
    moving = f.vm(f.PRIMARY, outgoing="go")._replace(name=name)
    assert awaits_migration(f.node(me=HUNG), [moving], seconds, 120) is waits
