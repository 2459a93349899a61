"""A pair that is ready for a drill."""

import pytest

from tests.cli.drbd_states import PRIMARY, SECONDARY
from tests.cli.node import FakeNode


@pytest.fixture
def pair(node: FakeNode) -> FakeNode:
    """web1 runs here, web2 on the peer, and the peer's release has kc-drill."""
    node.drbd("web1", PRIMARY)
    node.drbd("web2", SECONDARY)
    node.facts({"local/running/web1": "", "peer/local/running/web2": ""})
    return node
