"""A shell for the manual's scripts."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.cli.pages.shell import Shell


@pytest.fixture
def shell(tmp_path: Path) -> Iterator[Shell]:
    with Shell(tmp_path) as found:
        yield found
