"""A healthy node with a pager for each test of kc-notify."""

import pytest

from tests.cli.node import FakeNode
from tests.cli.notifier import Notifier


@pytest.fixture
def notifier(node: FakeNode) -> Notifier:
    return Notifier(node)
