"""The state file of a snapshot."""

import pytest

from kisscluster.cluster.for_tools.snapshot_state import ACTIVE, BEGUN, MAX_AGE, SEALED, VOID, SnapshotState

KEPT = SnapshotState(1000, ACTIVE, "/srv/my snapshots")


def test_snapshot_state_file_is_read_back_unchanged_and_an_invalid_one_is_ignored() -> None:
    assert SnapshotState.parse(str(KEPT)) == KEPT
    assert [SnapshotState.parse(line) for line in (None, "", "1000", "1000 lost /srv", "now kept /srv")] == [None] * 5


@pytest.mark.parametrize(("phase", "service_runs", "age", "effective"), [
    (ACTIVE, True, 3 * MAX_AGE, ACTIVE), (ACTIVE, False, 60, VOID), (BEGUN, True, 60, None),
    (VOID, False, 2 * MAX_AGE, VOID), (VOID, False, 2 * MAX_AGE + 1, None), (SEALED, False, 9 * MAX_AGE, SEALED)])
def test_snapshot_is_unusable_without_its_service_and_then_expires_except_in_a_rollback(
        phase: str, service_runs: bool, age: int, effective: str | None) -> None:
    found = KEPT._replace(phase=phase).judged(service_runs, 0, KEPT.since + age)
    assert (found.phase if found else None) == effective
