"""A node with a fence command, and a peer that has fallen silent."""

import time

from tests.cli.node import DEAD, FakeNode


def silence_peer(node: FakeNode, ago: float = 3.0) -> str:
    """Make the peer silent for `ago` seconds. Return the start of the silence as kc-heartbeat writes it."""
    since = f"{time.clock_gettime(time.CLOCK_BOOTTIME) - ago:.3f}"
    node.links(f"{DEAD} lan=steady silence={since}")
    return since


def configure(node: FakeNode, fence: str, fence_timeout: float | None = 0) -> None:
    node.configure(fence=fence)
    file = node.etc / "kisscluster.conf"
    if fence_timeout is not None:
        file.write_text(f"fence_timeout = {fence_timeout}\n{file.read_text()}")
