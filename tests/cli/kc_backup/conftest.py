"""A running guest for each test of kc-backup."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cli.node import FakeNode
from tests.cli.qemu_guest import Guest
from tests.cli.small_pair import SmallPair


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


@pytest.fixture
def store(tmp_path: Path) -> Path:
    return tmp_path / "store"


@pytest.fixture
def pair(tmp_path: Path, store: Path) -> SmallPair:
    """Its only guest, web1, is stopped."""
    found = SmallPair(tmp_path, store)
    found.create("web1")
    return found
