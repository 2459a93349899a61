"""Whether a disk may be declared the only copy while the peer is not installed yet."""

from __future__ import annotations

import pytest

from kisscluster.cluster.decide.drbd_state import Drbd
from kisscluster.cluster.decide.first_copy import refusal
from kisscluster.cluster.decide.identifiers import Volume
from tests.unit.facts import ALONE, CONSISTENT, DEAD, EVEN, node

BLANK = "WFConnection Secondary/Unknown Inconsistent/DUnknown r"
NEW, CONTINUED, MIRRORED = Volume(4, 0), Volume(0x2000, 4), Volume(0x2000, 0)


@pytest.mark.parametrize("volumes", [[NEW], [NEW, NEW], [CONTINUED, NEW], [CONTINUED]])
def test_new_disks_may_be_declared_up_to_date_while_the_peer_is_not_installed(volumes: list[Volume]) -> None:
    assert refusal(node(DEAD, missing=True), Drbd.parse(BLANK), volumes) == ""
    assert "no line `missing`" in refusal(node(DEAD), Drbd.parse(BLANK), volumes)


@pytest.mark.parametrize(("line", "volumes", "why"), [
    (CONSISTENT, [MIRRORED], "has been mirrored"), (BLANK, [NEW, MIRRORED], "has been mirrored"),
    (EVEN, [NEW], "has been mirrored"), (BLANK, [], "not up"), (None, [NEW], "not up"), (ALONE, [NEW], "primary"),
    ("StandAlone Secondary/Unknown Diskless/DUnknown r", [NEW], "has failed")])
def test_single_node_may_not_declare_a_mirrored_busy_or_failed_disk_up_to_date(
        line: str | None, volumes: list[Volume], why: str) -> None:
    assert why in refusal(node(DEAD, missing=True), Drbd.parse(line), volumes)
