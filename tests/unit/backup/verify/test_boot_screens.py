"""The screenshot and the console's text that a boot test keeps. tests/cli/kc_prove has their copy to the peer."""

from pathlib import Path

import pytest

from kisscluster.backup.verify.boot_screens import save
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.hypervisor.screenshot import Picture
from tests.cli.node import DEAD, FakeNode
from tests.cli.situations import call_and_node

BLANK, PICTURE = Picture(1, 32, bytes(96)), Picture(1, 32, bytes(range(96)))


@pytest.fixture
def local(node: FakeNode) -> LocalNode:
    node.links(DEAD)
    return call_and_node(node)[1]


def test_failed_boot_test_does_not_overwrite_the_screen_of_the_last_good_one(node: FakeNode, local: LocalNode) -> None:
    folder = node.lib / "screen"
    assert save(local, "mail", True, "mail login:", PICTURE) == f"{folder}/mail.png"
    assert save(local, "mail", False, "Kernel panic", PICTURE) == f"{folder}/mail.bad.png"
    texts = {file.name: file.read_text() for file in folder.glob("*.txt")}
    assert texts == {"mail.txt": "mail login:", "mail.bad.txt": "Kernel panic"}


def test_boot_test_with_a_blank_screen_removes_the_old_screenshot_and_names_the_console_text(local: LocalNode) -> None:
    old = Path(save(local, "mail", True, "", PICTURE))
    assert old.exists()
    assert Path(save(local, "mail", True, "mail login:", BLANK)).read_text() == "mail login:" and not old.exists()


def test_boot_test_without_a_screen_or_console_output_keeps_no_file(node: FakeNode, local: LocalNode) -> None:
    assert save(local, "mail", False, "\r\n", None) == "" and not list((node.lib / "screen").iterdir())
