"""Whether a copy has continued without its peer, by `drbdadm get-gi` (docs/dev/drbd.md, "Identifiers")."""

from __future__ import annotations

import pytest

from kisscluster.base.run import Completed, Runner
from kisscluster.cluster.act.drbd import identifiers
from kisscluster.cluster.decide.identifiers import has_diverged

NEVER = "5A1C7F0000000001:0000000000000000:AB00000000000001:0000000000000000:1:1:0:0:0:0\n"
WROTE = "5A1C7F0000000003:5A1C7F0000000001:AB00000000000001:0000000000000000:1:1:0:0:0:1\n"


class FixedRunner(Runner):
    def __init__(self, ended: Completed) -> None:
        super().__init__(False, False, 1)
        self.ended = ended

    def query(self, *argv: str) -> Completed:
        assert argv == ("drbdadm", "get-gi", "web1")
        return self.ended


@pytest.mark.parametrize(("status", "text", "expected"), [
    (0, NEVER, False),
    (0, WROTE, True),
    (0, NEVER + WROTE, True),  # one volume is enough
    (0, NEVER + NEVER, False),
    (0, "", True),
    (0, "no meta data found\n", True),
    (20, NEVER, True),
    (124, "", True),
])
def test_disk_counts_as_diverged_unless_its_drbd_generation_ids_prove_otherwise(
        status: int, text: str, expected: bool) -> None:
    assert has_diverged(identifiers(FixedRunner(Completed(status, text, "")), "web1")) is expected
