"""A running guest for each test of kc-backup."""

from collections.abc import Iterator

import pytest

from tests.cli.node import HEALTHY, FakeNode
from tests.cli.qemu_guest import Guest


@pytest.fixture
def guest(node: FakeNode) -> Iterator[Guest]:
    node.links(HEALTHY)
    guest = Guest(node)
    yield guest
    guest.process.kill()
    guest.process.wait()
