"""A running guest for each test of kc-backup."""

from collections.abc import Iterator

import pytest

from tests.cli.node import FakeNode
from tests.cli.qemu_guest import Guest


@pytest.fixture
def guest_type() -> type[Guest]:
    """A test file can override this."""
    return Guest


@pytest.fixture
def guest(node: FakeNode, guest_type: type[Guest]) -> Iterator[Guest]:
    guest = guest_type(node)
    yield guest
    guest.process.kill()
    guest.process.wait()
