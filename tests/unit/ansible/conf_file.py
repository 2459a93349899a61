"""A node's kisscluster.conf, and what the module `settings` reads from it."""

from typing import Any

from tests.released.offer import modules

FILE = """\
cluster = demo
ping = 192.0.2.1
{lines}
[nodes]
  [[node1]]
    production = 192.0.2.11
    storage = 10.0.0.1
    {fence}
  [[node2]]
    production = 192.0.2.12
    storage = 10.0.0.2
    {fence}
"""


def settings(text: str) -> dict[str, Any]:
    """What the role's module finds in a node's kisscluster.conf."""
    found: dict[str, Any] = modules()["settings"].read(text)
    return found
