"""A peer that is not installed yet: what is decided, and what the line `missing` never permits."""

from __future__ import annotations

from itertools import product

import pytest

from kisscluster.backup.nightly.schedule import may_work
from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.facts import Links
from kisscluster.cluster.decide.first_copy import refusal
from kisscluster.cluster.decide.promote import may_promote
from kisscluster.cluster.decide.quorum import ALL, HOLD, MISSING, Decision, decide
from tests.unit.facts import ALONE, APART, CONSISTENT, DEAD, EVEN, ISOLATED, OUTDATED, SILENT, node, vm

BLANK = "WFConnection Secondary/Unknown Inconsistent/DUnknown r"
NEW, CONTINUED, MIRRORED = (4, 0), (0x2000, 4), (0x2000, 0)


@pytest.mark.parametrize("links", [DEAD, SILENT, ISOLATED])
@pytest.mark.parametrize("fence", [False, True])
def test_missing_peer_puts_all_guests_here_without_alarm_or_fencing(links: Links, fence: bool) -> None:
    facts = node(links, missing=True, fence=fence, proven=True)
    assert decide(facts) == Decision(ALL, MISSING)
    assert not facts.dead and not facts.silent_machine


def test_missing_peer_does_not_override_maintenance_or_a_stale_heartbeat() -> None:
    for facts in (node(DEAD, maintenance=True), node(DEAD, stale="no"), node(DEAD._replace(starting=True))):
        assert decide(facts._replace(missing=True)).kind == HOLD


def test_missing_peer_permits_only_a_complete_copy_that_is_ahead() -> None:
    disks = (APART, CONSISTENT, OUTDATED, BLANK)
    for links, line, even, ahead in product((DEAD, SILENT, ISOLATED), disks, (False, True), (False, True)):
        allowed = may_promote(node(links, missing=True), vm(line, even=even, ahead=ahead))
        assert allowed == (ahead and line in (APART, CONSISTENT))


@pytest.mark.parametrize("volumes", [[NEW], [NEW, NEW], [CONTINUED, NEW], [CONTINUED]])
def test_first_copy_is_allowed_for_unmirrored_disks_while_the_peer_is_missing(volumes: list[tuple[int, int]]) -> None:
    assert refusal(node(DEAD, missing=True), Drbd.parse(BLANK), volumes) == ""
    assert "no line `missing`" in refusal(node(DEAD), Drbd.parse(BLANK), volumes)


@pytest.mark.parametrize(("line", "volumes", "why"), [
    (CONSISTENT, [MIRRORED], "has been mirrored"), (BLANK, [NEW, MIRRORED], "has been mirrored"),
    (EVEN, [NEW], "has been mirrored"), (BLANK, [], "not up"), (None, [NEW], "not up"), (ALONE, [NEW], "primary"),
    ("StandAlone Secondary/Unknown Diskless/DUnknown r", [NEW], "has failed")])
def test_first_copy_is_refused_for_a_mirrored_busy_or_failed_disk(
        line: str | None, volumes: list[tuple[int, int]], why: str) -> None:
    assert why in refusal(node(DEAD, missing=True), Drbd.parse(line), volumes)


def test_job_does_not_wait_for_the_guests_of_a_missing_peer() -> None:
    assert may_work(node(DEAD, missing=True), vm(ALONE, running=True), 1.0)
    assert not may_work(node(DEAD), vm(ALONE, running=True), 1.0)
