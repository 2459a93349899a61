"""kc-status reports a disk whose end DRBD may leave out of a resync."""

import json

import pytest

from tests.cli.node import FakeNode, put
from tests.cli.situations import make_healthy


def test_device_that_is_a_multiple_of_256_kib_is_an_alarm_that_stops_no_upgrade(node: FakeNode) -> None:
    make_healthy(node)
    put(node.base / "root/sys/class/block/drbd11/size", "32768")
    done = node.call("kc-status", "--json")
    (found,) = json.loads(done.stdout)["problems"]
    assert (done.returncode, found["topic"], found["about"], found["command"]) == (1, "size", "web1", "kc-configure")
    assert not found["stops_upgrade"]


@pytest.mark.parametrize("sectors", [32688, 0], ids=["usual", "detached"])
def test_other_sizes_are_no_problem(node: FakeNode, sectors: int) -> None:
    make_healthy(node)
    put(node.base / "root/sys/class/block/drbd11/size", str(sectors))
    assert node.call("kc-status").returncode == 0
