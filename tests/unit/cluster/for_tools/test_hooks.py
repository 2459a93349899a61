"""What the core's commands do for snapshots, rehearsals and boot tests."""

import pytest

from kisscluster.cluster.for_tools import hooks
from tests.unit.files_node import FilesNode


def test_boot_test_is_listed_as_a_background_job_to_stop_only_while_it_holds_its_lock(node1: FilesNode) -> None:
    with node1.run.lock("proving"):
        assert hooks.background_units(node1.call) == ["kc-prove.scope"]
    assert hooks.background_units(node1.call) == []


def test_guest_boots_without_its_snapshot_if_the_snapshot_service_is_gone(
        node1: FilesNode, capsys: pytest.CaptureFixture[str]) -> None:
    assert hooks.attach_snapshot(node1.call, "web1", 1) == ""
    assert "web1: it starts without its snapshot" in capsys.readouterr().err


def test_due_rehearsal_is_not_started_during_a_drill(node1: FilesNode) -> None:
    node1.facts({"local/drill": "0a0b begins"})
    hooks.start_rehearsal_if_due(node1.call, node1.local)
    assert node1.programs == []
    node1.run.remove("local/drill")
    hooks.start_rehearsal_if_due(node1.call, node1.local)
    assert node1.programs == ["systemctl --no-block start kc-rehearse.service"]
