"""What kc-status shows of a running migration."""

from pathlib import Path
from unittest import mock

import pytest

from kisscluster.base.node_names import PEER
from kisscluster.base.state import State
from kisscluster.cluster.decide.migration.pace import MAX_SLOWED, Progress
from kisscluster.monitoring.status.migrations import find_slowed, remark
from tests.unit import facts as f
from tests.unit.facts import copy, node, vm

SENDER, RECEIVER = vm(f.PRIMARY, outgoing="go"), vm(f.PEER_PRIMARY, copy(outgoing="go"), incoming="16010 ready")
PROGRESS = Progress(5120, 108, 170, 75, 12)


def with_progress(folder: Path, prefix: str, progress: Progress) -> mock.Mock:
    local = mock.Mock(run=State(str(folder)))
    local.run.write(f"{prefix}local/progress/web1", str(progress))
    return local


def test_both_nodes_show_a_migrations_progress_only_while_it_runs_and_its_sender_is_alive(tmp_path: Path) -> None:
    sender, receiver = with_progress(tmp_path / "a", "", PROGRESS), with_progress(tmp_path / "b", "peer/", PROGRESS)
    assert remark(sender, node(), SENDER) == remark(receiver, node(), RECEIVER) == PROGRESS.sentence
    assert "MiB" not in remark(receiver, node(f.DEAD), RECEIVER)
    assert remark(receiver, node(), vm(f.PRIMARY)) == ""


@pytest.mark.parametrize(("slowed", "places"), [(MAX_SLOWED, []), (MAX_SLOWED + 1, [PEER])])
def test_guest_throttled_too_long_by_a_migration_is_reported_for_the_sending_node(
        tmp_path: Path, slowed: float, places: list[str]) -> None:
    receiver = with_progress(tmp_path, "peer/", PROGRESS._replace(slowed=slowed))
    assert [one.there for one in find_slowed(receiver, node(), RECEIVER)] == places
