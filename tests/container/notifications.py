"""A notification hook that records what it receives."""

from __future__ import annotations

from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

RECEIVED = "/root/heard"
HOOK = f"#!/bin/sh\necho \"$KC_EVENT $2\" >> {RECEIVED}\n"
# Two nodes that have just booted both send notifications. This makes it look as if they had run for an hour
BACKDATE_DUTY = ("cd /run/kisscluster/local && then=$(($(date +%s) - 3600)) && echo $then > tells"
                 " && touch -d @$then tells")


def received(pair: ContainerPair) -> list[str]:
    """The notifications that the hooks of both nodes have received."""
    return [line for node in NODES for line in pair.read(node, RECEIVED).splitlines()]
