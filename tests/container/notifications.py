"""A notification hook that records what it receives."""

from __future__ import annotations

from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

RECEIVED = "/root/heard"
HOOK = f"#!/bin/sh\necho \"$KC_EVENT $2\" >> {RECEIVED}\n"
# Runs kc-notify as if the node's present problems had lasted for ten minutes
NOTIFY_LATER = "kc-notify; find /run/kisscluster/news -type f -exec touch -d '10 minutes ago' {} +; kc-notify"


def received(pair: ContainerPair) -> list[str]:
    """The notifications that the hooks of both nodes have received."""
    return [line for node in NODES for line in pair.read(node, RECEIVED).splitlines()]
