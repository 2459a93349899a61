"""A running guest for the tests of kc-snapshot."""

from collections.abc import Iterator

import pytest

from tests.cli.drbd_guest import DrbdGuest, drbd_guest
from tests.cli.node import FakeNode


@pytest.fixture
def guest(node: FakeNode) -> Iterator[DrbdGuest]:
    with drbd_guest(node) as found:
        yield found
