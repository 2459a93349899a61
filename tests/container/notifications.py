"""A notification hook that records what it receives."""

from __future__ import annotations

from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

HEARD = "/root/heard"
PAGER = f"#!/bin/sh\necho \"$KC_EVENT $2\" >> {HEARD}\n"
# Two that have just booted both tell, in doubt
LONG_AGO = "cd /run/kisscluster/local && then=$(($(date +%s) - 3600)) && echo $then > tells && touch -d @$then tells"


def heard(pair: ContainerPair) -> list[str]:
    return [line for node in NODES for line in pair.read(node, HEARD).splitlines()]
