"""The processor time of kc-doctor with very many guests, on a node made of files."""

from __future__ import annotations

import os
import re
import subprocess
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.cli.node import FakeNode

GUESTS = 500


def _run(node: FakeNode, argv: list[str]) -> subprocess.CompletedProcess[str]:
    with node.beating():
        return subprocess.run(argv, env=node.environment(), stdin=subprocess.DEVNULL, capture_output=True, text=True)


def doctor() -> float:
    """Seconds of one processor for kc-doctor, with all that it starts."""
    with TemporaryDirectory() as base:
        node = FakeNode(Path(base))
        node.add_guests(GUESTS)
        node.settle()
        before = os.times()
        done = _run(node, node.argv("kc-doctor"))
        after = os.times()
    assert re.search(rf"\bweb{GUESTS}\b", done.stdout), done.stderr
    return after.children_user + after.children_system - before.children_user - before.children_system
