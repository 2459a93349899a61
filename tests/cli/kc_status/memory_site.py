"""A pair whose nodes and guests have given amounts of memory."""

import json
import subprocess

from tests.cli.drbd_states import PRIMARY, SECONDARY
from tests.cli.node import FakeNode

GIB = 1024


def set_up_site(node: FakeNode, here: int, there: int | None, *guests: tuple[str, int, int]) -> None:
    """`here` and `there` are the nodes' MiB. Each guest is a home node, MiB and an order, and runs at home."""
    (node.base / "meminfo").write_text(f"MemTotal: {here << 10} kB\n")
    node.facts({"peer/local/memory": None if there is None else f"{there} 0"})
    for number, (home, memory, order) in enumerate(guests, 1):
        name, mine = f"web{number}", home == "node1"
        definition = f"node = {home}\nmemory = {memory}\ncpus = 1\nbridge = br0\norder = {order}\n"
        (node.etc / f"vm/{name}.conf").write_text(definition)
        node.drbd(name, PRIMARY if mine else SECONDARY)
        node.facts({f"local/running/{name}": ""} if mine else {f"peer/local/running/{name}": ""})
        node.facts({f"peer/drbd/{name}": SECONDARY if mine else PRIMARY})


def call(node: FakeNode, *args: str) -> subprocess.CompletedProcess[str]:
    return node.call(*args, KC_MEMINFO=str(node.base / "meminfo"))


def memory_problems(node: FakeNode) -> list[str]:
    problems = json.loads(call(node, "kc-status", "--json").stdout)["problems"]
    return [item["text"] for item in problems if item["topic"] == "room"]


def configure(node: FakeNode, line: str) -> None:
    file = node.etc / "kisscluster.conf"
    file.write_text(f"{line}\n{file.read_text()}")
