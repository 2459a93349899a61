"""When a node counts as failing."""

import pytest

from kisscluster.cluster.decide.failing import Death, counted
from kisscluster.cluster.decide.operator_flags import Flag

DAY = 86400
ONCE = counted(Flag(), Death(DAY, "a", 0))


@pytest.mark.parametrize(("day", "boot", "fails"), [(7, "b", True), (8, "b", False), (2, "a", False)])
def test_node_is_failing_after_another_death_within_a_week(day: int, boot: str, fails: bool) -> None:
    assert counted(ONCE, Death(day * DAY, boot, 0)).yes is fails


def test_time_does_not_end_the_record_of_a_hung_disk() -> None:
    hung = counted(Flag(), Death(DAY, "a", 0, "sda, sdb"))
    assert Death.of(hung).disks == "sda, sdb" and counted(hung, Death(99 * DAY, "b", 0)).yes


@pytest.mark.parametrize("text", ["", "yesterday a 0", f"{10**20} a 0", "5 a"])
def test_damaged_record_is_no_earlier_death(text: str) -> None:
    assert not counted(Flag(3, False, text), Death(DAY, "b", 0)).yes
