"""The planner alone, for two empty nodes that have room for everything, and every bridge and image."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from kisscluster.base.config import HARDWARE
from kisscluster.base.definition_text import MIB
from kisscluster.configure.decide import steps
from kisscluster.configure.decide.definitions import Definition, Folder
from kisscluster.configure.decide.facts import Image, Node, Request
from kisscluster.configure.decide.plan import plan
from kisscluster.configure.decide.steps import Plan

WEB = {"node": "node1", "memory": 2048, "cpus": 2, "bridge": "br0", "disks": ["20G"]}
STORAGE = {"node1": "10.0.0.1", "node2": "10.0.0.2"}
Definitions = Mapping[str, Mapping[str, Any]]


def request_for(definitions: Definitions, numbers: Mapping[str, Any] | None = None) -> Request:
    files = {f"vm/{name}.yml": yaml.safe_dump(dict(values)) for name, values in definitions.items()}
    return Request(files | {"numbers.yml": yaml.safe_dump(numbers)})


def empty_nodes(request: Request) -> list[Node]:
    valid = [one for one in Folder(request).chosen if not one.errors() and not one.absent]
    images = {f"{one.name}/{copy.volume}": Image("", 1, [(["copy"], 1)]) for one in valid for copy in one.copies}
    bridges = sorted({"br0", *(str(bridge) for one in valid for bridge in one.listed("bridge"))})
    return [
        Node(
            name,
            STORAGE,
            hardware=list(range(1, HARDWARE + 1)),
            bridges=bridges,
            extents={"vg0": 4 * MIB},
            room={"vg0": 1 << 60},
            images=images,
        )
        for name in STORAGE
    ]


def planned(definitions: Definitions, numbers: Mapping[str, Any] | None = None, nodes: Sequence[Node] = ()) -> Plan:
    request = request_for(definitions, numbers)
    return plan(request, nodes or empty_nodes(request))


def confs(made: Plan) -> dict[str, str]:
    """The guest configurations that a plan without errors writes."""
    assert not made.errors
    return {step.guest: step.text for one in made.rounds for step in one if isinstance(step, steps.Define)}


def definition_errors(values: Mapping[str, Any]) -> str:
    """The errors that need no node. A bridge is not among them."""
    return "\n".join(error.line for error in Definition("web", {"node": "node1", "pool": "vg0", **values}).errors())


def refusal(definitions: Definitions, numbers: Mapping[str, Any] | None = None) -> str:
    return "\n".join(planned(definitions, numbers).errors)
