"""kc-snapshot and kc-rollback on the real DRBD."""

from __future__ import annotations

import pytest

from tests.lab.rollback import check_migration_voids_snapshot, check_rollback
from tests.virtual.conftest import SharedPair


@pytest.mark.hours
def test_kc_rollback_restores_the_disks_and_a_migration_invalidates_the_snapshot_of_kc_snapshot(
        shared: SharedPair) -> None:
    pair = shared.take(volumes=1)
    shared.spoiled = True
    print(f"the rollback took {check_rollback(pair):.1f} s")
    check_migration_voids_snapshot(pair)
