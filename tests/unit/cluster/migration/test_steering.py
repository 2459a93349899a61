"""What the sender does with QEMU's reports during a migration. tests/scenario/test_site.py plays whole ones."""

from unittest.mock import Mock

import pytest

from kisscluster.cluster.decide.migration.deadline import Budget
from kisscluster.cluster.decide.migration.reasons import NEEDLESS, Reason
from kisscluster.cluster.migration.steering import Steering
from tests.unit import facts as f
from tests.unit.files_node import FilesNode


def migration(node1: FilesNode, standby: bool = False) -> Mock:
    """web1 has 64 GiB, and leaves its home node."""
    move = Mock(call=node1.call, local=node1.local, vm=node1.guest("web1", 64 << 10),
                node=f.node(me={"standby": standby}), facts=f.vm(f.PRIMARY, running=True))
    move.name = "web1"
    return move


def report(seconds: int) -> dict[str, object]:
    """Of a QEMU that sends 100 MiB/s."""
    sent = 100 * seconds
    return {"total-time": 1000 * seconds, "ram": {"normal": 256 * sent, "remaining": ((64 << 10) - sent) << 20}}


@pytest.mark.parametrize(("by_hand", "standby", "why"), [
    (False, False, NEEDLESS), (False, True, None), (True, False, None)])
def test_automatic_migration_is_cancelled_when_the_standby_has_ended(
        node1: FilesNode, by_hand: bool, standby: bool, why: Reason | None) -> None:
    if not by_hand:
        node1.facts({"planned/web1": "0"})
    assert Steering(migration(node1, standby)).follow(report(5), Budget()) == why


def test_migration_parameters_are_sent_to_qemu_again_only_until_it_accepts_them(node1: FilesNode) -> None:
    move = migration(node1)
    move.qmp.side_effect = [None, {}, {}]
    steering = Steering(move)
    for _ in range(3):
        steering.apply()
    assert move.qmp.call_count == 2


def test_migration_continues_if_the_sender_cannot_record_its_progress_in_a_full_run_directory(node1: FilesNode) -> None:
    move = migration(node1)
    move.note.side_effect = OSError(28, "No space left on device")
    assert Steering(move).follow(report(5), Budget()) is None and move.note.called
