"""How a command records what the administrator wants, such as standby or a migration."""

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.state_names import Flags, Var
from kisscluster.cluster.act.flags import clear_failure, set_flag
from kisscluster.cluster.decide.operator_flags import Flag
from tests.unit.files_node import FilesNode


def test_administrators_flag_is_saved_on_disk_with_a_higher_counter_than_the_peers(node1: FilesNode) -> None:
    node1.facts({"local/maintenance": "no 2", "peer/local/maintenance": "yes 7"})
    set_flag(node1.call, node1.local, Flags.MAINTENANCE, False)
    assert node1.run.read("local/maintenance") == node1.local.state.read(Var.WORDS / "maintenance") == "no 8"
    assert node1.run.has("wake/failover")


def test_administrators_flag_is_not_changed_if_the_peer_changed_it_since_it_was_read(node1: FilesNode) -> None:
    node1.facts({"peer/local/maintenance": "yes 7"})
    with pytest.raises(Failure, match="the peer changed"):
        set_flag(node1.call, node1.local, Flags.MAINTENANCE, False, after=Flag(6, True))
    assert not node1.run.has("local/maintenance") and not node1.local.state.has(Var.WORDS / "maintenance")


def test_clearing_a_guests_failure_also_resets_systemds_start_limit_for_it(node1: FilesNode) -> None:
    node1.facts({"local/failed/web1": "", "local/failed/web2": ""})
    clear_failure(node1.call, node1.local, "web1")
    assert node1.run.names("local/failed") == ["web2"]
    assert node1.programs == ["systemctl --no-block reset-failed kc-vm@web1.service"]
