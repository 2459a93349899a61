"""The protocol of a live migration."""

import pytest

from kisscluster.cluster.decide.facts import NodeFacts, VmFacts
from kisscluster.cluster.decide.migration.protocol import LEFT, OVER, SENDING, abort_reason, handed_over, port_of
from tests.unit import facts as f
from tests.unit.facts import copy, node, vm

BOTH_PRIMARY = "Connected Primary/Primary UpToDate/UpToDate r"
SENDER = vm(f.PRIMARY, running=True, outgoing=SENDING)


@pytest.mark.parametrize(("line", "report", "resumes"), [
    (f.PRIMARY, LEFT, True), (BOTH_PRIMARY, LEFT, False), (f.PRIMARY, SENDING, False), (f.PRIMARY, OVER, False),
    (f.FROZEN, LEFT, False), (None, LEFT, False)])
def test_migrated_guest_resumes_only_if_the_sender_has_finished_and_is_not_primary(
        line: str | None, report: str, resumes: bool) -> None:
    assert handed_over(vm(line, copy(outgoing=report))) is resumes


@pytest.mark.parametrize(("facts", "guest", "aborts", "aborts_after_arrival"), [
    (node(), SENDER, False, False),
    (node(f.SILENT), SENDER, True, True),
    (node(), vm(f.FROZEN, running=True, outgoing=SENDING), True, True),
    (node(), vm(f.PEER_PRIMARY, copy(outgoing=OVER)), True, True),
    (node(), SENDER._replace(stopped=True), True, False),
    (node(peer={"standby": True}), SENDER, True, False),
    (node(), SENDER._replace(peer=copy(incoming="16010 no: it has no memory")), True, False),
])
def test_migration_whose_memory_has_arrived_aborts_only_for_a_disk_or_peer_failure(
        facts: NodeFacts, guest: VmFacts, aborts: bool, aborts_after_arrival: bool) -> None:
    assert bool(abort_reason(facts, guest)) is aborts
    assert bool(abort_reason(facts, guest, arrived=True)) is aborts_after_arrival


@pytest.mark.parametrize("incoming", ["", "22 ready", "65536 ready", "-16010 ready", "x ready"])
def test_invalid_or_privileged_migration_port_from_the_peer_is_ignored(incoming: str) -> None:
    assert port_of(incoming)[0] == 0


def test_migration_is_cancelled_when_the_guests_network_fails_on_the_peer() -> None:
    sending = SENDER._replace(peer=copy(offline=True))
    assert abort_reason(node(), sending) and not abort_reason(node(me={"leaving": True}), sending)
