"""The snapshots of this node's guests, as kc-status and kc-rollback read them."""

import pytest

from kisscluster.base import clock
from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Var
from kisscluster.cluster.for_tools import snapshots
from tests.unit import facts as f
from tests.unit.files_node import FilesNode


def test_snapshot_is_shown_with_its_size_and_is_unusable_once_its_service_has_ended(node1: FilesNode) -> None:
    def shown() -> dict[str, object]:
        return snapshots.summary(snapshots.read(node1.run, node1.local.state, "web1"))

    assert shown() == {}
    node1.local.state.write(Var.SNAPSHOT / "web1", f"{clock.wall():.0f} kept /var/tmp")
    node1.facts({"snapshot/web1": str((1 << 20) + 1)})
    with node1.run.lock("lock/web1:snapshot"):
        assert (shown()["mib"], shown()["void"]) == (2, "")
    assert shown()["void"]


@pytest.mark.parametrize(("disk", "disks"), [(f.PEER_PRIMARY, 1), (f.OUTDATED, 1), (f.PRIMARY, 2)])
def test_reading_a_disks_write_counters_fails_if_the_disk_could_have_been_written_elsewhere(
        node1: FilesNode, disk: str, disks: int) -> None:
    node1.drbd(f.PRIMARY)
    assert snapshots.written("web1", 1) == [0]
    node1.drbd(disk)
    with pytest.raises(Failure, match="elsewhere"):
        snapshots.written("web1", disks)
