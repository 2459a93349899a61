"""A command that has something to clean up does so when a signal ends it."""

import signal

import pytest

from tests.cli.all_commands.foreground import foreground, result
from tests.cli.drbd_states import PRIMARY
from tests.cli.node import FakeNode, until, wait_for_polls


@pytest.mark.parametrize(("number", "line"), [(signal.SIGINT, "interrupted"), (signal.SIGTERM, "SIGTERM")])
def test_kc_compare_removes_its_state_file_and_exits_with_1_after_a_signal(
        node: FakeNode, number: int, line: str) -> None:
    node.drbd("web1", PRIMARY)
    node.facts({"local/running/web1": ""})
    asked, mark = node.base / "asked", node.run / "local/comparing"
    (node.base / "bin/ssh").write_text(f"#!/bin/sh\nmkdir {asked} && exec sleep 60\n")
    (node.base / "kmsg").touch()
    with foreground(node, ["env", f"KC_KMSG={node.base}/kmsg", *node.argv("kc-compare", "web1")]) as process:
        until(lambda: asked.exists() or process.poll() is not None)
        assert mark.exists(), result(process)
        wait_for_polls(process.pid)
        process.send_signal(number)
        assert result(process) == (1, "", f"kc-compare: {line}\n")
    assert not mark.exists()
