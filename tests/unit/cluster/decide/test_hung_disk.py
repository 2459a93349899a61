"""When a node whose disk hangs may reset itself."""

import pytest

from kisscluster.cluster.decide.hung_disk import Successor, awaits_migration, reset_refusal
from tests.unit import facts as f

READY = Successor()
HUNG = {"hung": ("web1",), "unable": True}
WAITING = f.vm(f.PRIMARY, f.copy(f.PEER_PRIMARY, even=True))
SOURCE = "SyncSource Secondary/Primary UpToDate/Inconsistent r"
TARGET = "SyncTarget Secondary/Primary Inconsistent/UpToDate r"


def test_node_with_a_hung_disk_may_reboot_if_its_peer_can_take_over() -> None:
    assert reset_refusal(f.node(me=HUNG), [WAITING], READY) == ""


@pytest.mark.parametrize(("changes", "peer", "why"), [
    ({"maintenance": True}, READY, "maintenance is on"),
    ({"links": f.SILENT}, READY, "the peer is silent"),
    ({}, Successor(has_quorum=False), "the peer does not reach the ping address"),
    ({}, Successor(can_fence=False), "the peer could not run the fence command"),
    ({"peer": HUNG}, READY, "a disk of the peer hangs too"),
    ({"peer": {"standby": True}}, READY, "the peer is not ready to take over"),
    ({"peer": {"leaving": True}}, READY, "the peer is not ready to take over"),
    ({"peer": {"unable": True}}, READY, "the peer is not ready to take over"),
    ({"peer": {"lan": "lost"}}, READY, "the peer is not ready to take over"),
    ({}, Successor("home"), "the peer is not ready to take over"),  # an older release, which knows nothing of the hang
    ({"me": HUNG | {"config": "a"}, "peer": {"config": "b"}}, READY, "the nodes' configuration differs"),
])
def test_node_with_a_hung_disk_does_not_reboot_unless_the_peer_would_take_over(changes, peer, why):
    assert reset_refusal(f.node(**{"me": HUNG, **changes}), [WAITING], peer) == why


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
def test_node_with_a_hung_disk_does_not_reboot_while_the_peer_lacks_a_guests_data(other) -> None:
    vms = [WAITING, other._replace(name="db")]
    assert reset_refusal(f.node(me=HUNG), vms, READY) == "the peer has no good copy of db"


@pytest.mark.parametrize("other", [
    f.vm(f.APART, f.copy(f.ALONE, ahead=True), yields=True),  # DRBD has dropped this node
    f.vm(TARGET, f.copy("SyncSource Primary/Secondary UpToDate/Inconsistent r", ahead=True)),
    f.vm("Connected Secondary/Secondary Inconsistent/Inconsistent r"),  # it is being created
])
def test_node_with_a_hung_disk_may_reboot_if_a_guests_disk_is_newer_on_the_peer_or_is_being_created(other) -> None:
    assert reset_refusal(f.node(me=HUNG), [WAITING, other._replace(name="db")], READY) == ""


def test_node_with_a_hung_disk_does_not_reboot_if_a_guest_could_not_start_on_the_peer() -> None:
    unready = WAITING._replace(peer=WAITING.peer._replace(unready=True))
    assert reset_refusal(f.node(me=HUNG), [unready], READY) == "web1 could not start on the peer"


def test_node_with_a_hung_disk_does_not_reboot_while_its_running_guests_are_unaffected() -> None:
    vms = [f.vm(f.APART, f.copy(f.ALONE, ahead=True)), WAITING._replace(name="db")]
    for guests in (vms, vms[:1], [WAITING._replace(stopped=True)]):
        assert reset_refusal(f.node(me=HUNG), guests, READY) == "no guest needs that to continue"


@pytest.mark.parametrize(("emptying", "seconds", "waits"), [(True, 239, True), (True, 240, False), (False, 120, False)])
def test_reboot_for_a_hung_disk_waits_a_limited_time_and_only_for_migrations_of_unaffected_guests(
        emptying: bool, seconds: int, waits: bool) -> None:
    assert awaits_migration(emptying, seconds, 120) is waits


def test_refused_reboot_for_a_hung_disk_names_data_missing_on_the_peer_before_any_other_reason() -> None:
    node = f.node(me=HUNG, peer=HUNG, maintenance=True)
    assert reset_refusal(node, [f.vm(f.ALONE, ahead=True)], READY) == "the peer has no good copy of web1"
