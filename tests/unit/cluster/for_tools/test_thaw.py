"""No guest stays frozen by a backup. tests/cli/kc_backup freezes guests through an agent."""

from kisscluster.cluster.for_tools import thaw
from tests.unit.files_node import FilesNode

FROZEN = "local/freezing/web1"


def test_freeze_of_a_guests_file_systems_counts_as_abandoned_if_its_backup_has_died_or_hangs(node1: FilesNode) -> None:
    assert not thaw.is_abandoned(node1.run, "web1")
    node1.facts({FROZEN: ""})
    assert thaw.is_abandoned(node1.run, "web1")
    with node1.run.lock("lock/web1:freeze"):
        assert not thaw.is_abandoned(node1.run, "web1")
        node1.make_old(FROZEN, 180)
        assert thaw.is_abandoned(node1.run, "web1")


def test_record_of_a_file_system_freeze_is_removed_when_qemu_has_ended_but_not_during_a_migration(
        node1: FilesNode) -> None:
    node1.facts({FROZEN: "", "local/freezing/web2": "", "local/incoming/web2": "16010"})
    thaw.check_marks(node1.call)
    assert node1.run.names("local/freezing") == ["web2"] and node1.programs == []


def test_record_of_a_file_system_freeze_is_kept_if_the_guests_agent_cannot_be_reached(node1: FilesNode) -> None:
    node1.facts({FROZEN: ""})
    thaw.rescue(node1.call, "web1", 0.01)
    assert node1.run.has(FROZEN)
