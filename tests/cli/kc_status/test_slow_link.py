"""A damaged storage cable links at a lower speed."""

import shutil
from pathlib import Path

import pytest

from tests.cli.doctor_node import DoctorNode
from tests.cli.notifier import Notifier
from tests.cli.situations import make_healthy


def link_at(node: DoctorNode, speed: int) -> str:
    node.put("sys/class/net/stor/speed", f"{speed}\n")
    node.settle()
    return node.call("kc-status").stdout


@pytest.fixture
def node(tmp_path: Path) -> DoctorNode:
    node = DoctorNode(tmp_path)
    make_healthy(node)
    node.put("proc/net/route", "Iface\nstor 0000000A 00000000 0001 0 0 0 00FFFFFF 0 0 0\n")
    return node


def test_link_that_has_become_slower_is_a_warning_until_it_is_fast_again(node: DoctorNode) -> None:
    assert "[slow]" not in link_at(node, 100), "its cards may not do more"
    assert "[slow]" not in link_at(node, 1000)
    assert "the storage link has slowed to 100 Mbit/s, from 1000" in link_at(node, 100)
    assert node.call("kc-check").stdout.startswith("WARNING")
    assert "[slow]" not in link_at(node, 1000)


def test_slow_link_is_one_alarm_of_the_pair(node: DoctorNode) -> None:
    shutil.rmtree(node.etc / "notify.d")
    notifier = Notifier(node)
    link_at(node, 1000)
    link_at(node, 100)
    assert [message.split("|")[:3] for message in notifier.after_a_while()] == [["wrong", "warning", "pair"]]


def test_speed_does_not_count_while_the_peer_is_off(node: DoctorNode) -> None:
    link_at(node, 1000)
    links = (node.run / "links").read_text().strip()
    node.facts({"links": links.replace("storage=up", "storage=down").replace("production=up", "production=down")})
    assert "[slow]" not in link_at(node, 10) + link_at(node, 10000)
    node.facts({"links": links})
    assert "[slow]" not in link_at(node, 1000)
