"""A pair of which one node has a released version and the other this one, as in the middle of an upgrade."""

from __future__ import annotations

import subprocess
from functools import partial
from pathlib import Path

import pytest

from tests.lab.package import RELEASED
from tests.lab.pair import NETWORKS, NODES, wait
from tests.net.heartbeat_pair import APART, BIN, EVEN, Hearts


@pytest.fixture(scope="session", params=RELEASED)
def released(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The programs of a release, out of this checkout's history."""
    folder = tmp_path_factory.mktemp("released")
    command = ["git", "-c", "safe.directory=*", "-C", str(BIN.parent), "archive", request.param, "bin", "lib"]
    archive = subprocess.run(command, stdout=subprocess.PIPE, check=True)
    subprocess.run(["tar", "-x", "-C", str(folder)], input=archive.stdout, check=True)
    return folder / "bin"


def decides(hearts: Hearts, node: str, word: str) -> bool:
    return hearts.run(node, "kc-quorum").stdout.startswith(f"decision={word}")


def content(hearts: Hearts) -> bool:
    """Both hear each other, have a steady LAN, know that the copies are the same, and that the other is fit."""
    words = [decides(hearts, node, "home") for node in NODES]
    seen = [hearts.fact(node, name) for node in NODES for name in ("storage", "production", "steady")]
    known = [hearts.read(node, "even/web1") is not None and hearts.read(node, "peer/local/fit") for node in NODES]
    return all(words) and seen == ["up", "up", "yes"] * 2 and known == ["yes", "yes"]


@pytest.mark.parametrize("old", NODES)
def test_old_and_new_node_work_together(hearts: Hearts, released: Path, old: str) -> None:
    """Either takes over when the other dies, and hears it again when it is back."""
    hearts.bins[old] = released
    hearts.start()
    for survivor, dead in (NODES, NODES[::-1]):
        wait(partial(content, hearts), 15, "both are content")
        hearts.kill(dead)
        for network in NETWORKS:
            hearts.net.silence(dead, network, True)
        hearts.drbd(survivor, APART)
        wait(partial(decides, hearts, survivor, "all"), 6, f"{survivor} takes over")
        for network in NETWORKS:
            hearts.net.silence(dead, network, False)
        hearts.drbd(survivor, EVEN)
        hearts.start(dead)
