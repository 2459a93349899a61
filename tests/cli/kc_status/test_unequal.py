"""How serious it is that a guest's copies differ."""

import json
import time

import pytest

from kisscluster.backup.verify.compare_result import Result
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import FakeNode, put
from tests.cli.notifier import Notifier
from tests.cli.situations import make_healthy


def result(blocks: int) -> str:
    return Result.of(blocks).stored


def record_difference(node: FakeNode, text: str) -> None:
    put(node.lib / "past/compare/web1", f"{time.time():.0f} {text}")
    node.drbd("web1", PRIMARY, oos=132)


@pytest.mark.parametrize(("text", "level"), [
    (result(1), "WARNING"), (result(1000), "WARNING"), (result(64 * 256), "WARNING"), (result(100 * 256), "CRITICAL"),
    ("a damaged record", "CRITICAL")])
def test_few_differing_blocks_are_a_warning_that_stops_no_upgrade(node: FakeNode, text: str, level: str) -> None:
    make_healthy(node)
    record_difference(node, text)
    node.drbd("web1", PRIMARY, oos=4 * int(text.split()[0]) if text[0].isdecimal() else 4)
    assert node.call("kc-check").stdout.startswith(level)
    (found,) = json.loads(node.call("kc-status", "--json").stdout)["problems"]
    assert (found["topic"], found["stops_upgrade"]) == ("unequal", level == "CRITICAL")


def test_many_blocks_that_drbd_has_marked_since_the_comparison_are_critical(node: FakeNode) -> None:
    make_healthy(node)
    record_difference(node, result(1))
    node.drbd("web1", PRIMARY, oos=4 << 20)
    assert node.call("kc-check").stdout.startswith("CRITICAL")


def test_warning_is_sent_again_when_the_comparison_finds_many_more_blocks(node: FakeNode) -> None:
    notifier = Notifier(node)
    for blocks, levels in ((1, ["warning"]), (50000, ["critical"]), (1, []), (60000, [])):
        record_difference(node, result(blocks))
        assert [message.split("|")[1] for message in notifier.after_a_while()] == levels
