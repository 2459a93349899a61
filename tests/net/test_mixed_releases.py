"""A pair of which one node has a released version and the other this one, as in the middle of an upgrade."""

from __future__ import annotations

from functools import partial
from pathlib import Path

import pytest

from tests.lab import history
from tests.lab.package import RELEASED
from tests.lab.pair import NETWORKS, NODES, wait
from tests.net.heartbeat_pair import DISCONNECTED, EVEN, HeartbeatPair

BETWEEN = [pytest.param(commit, marks=pytest.mark.hours) for commit in RELEASED[1:-2]]  # CI has no time for them


@pytest.fixture(scope="session", params=[RELEASED[0], *BETWEEN, *RELEASED[-2:]])
def released(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The programs of a release, out of this checkout's history."""
    return history.extract(request.param, tmp_path_factory.mktemp("released"), "bin", "lib", "ansible") / "bin"


def decides(heartbeats: HeartbeatPair, node: str, decision: str) -> bool:
    return heartbeats.run(node, "kc-quorum").stdout.startswith(f"decision={decision}")


def is_healthy(heartbeats: HeartbeatPair) -> bool:
    """Do both nodes hear each other, have a steady LAN and equal copies, and know that the peer is fit?"""
    decisions = [decides(heartbeats, node, "home") for node in NODES]
    seen = [heartbeats.fact(node, name) for node in NODES for name in ("storage", "production", "steady")]
    known = [heartbeats.read(node, "even/web1") is not None and heartbeats.read(node, "peer/local/fit")
             for node in NODES]
    return all(decisions) and seen == ["up", "up", "yes"] * 2 and known == ["yes", "yes"]


@pytest.mark.parametrize("old", NODES)
def test_nodes_with_an_old_and_the_current_release_detect_each_others_death_and_return(
        heartbeats: HeartbeatPair, released: Path, old: str) -> None:
    heartbeats.bins[old] = released
    heartbeats.start()
    for survivor, dead in (NODES, NODES[::-1]):
        wait(partial(is_healthy, heartbeats), 15, "both are healthy")
        heartbeats.kill(dead)
        for network in NETWORKS:
            heartbeats.net.silence(dead, network, True)
        heartbeats.drbd(survivor, DISCONNECTED)
        wait(partial(decides, heartbeats, survivor, "all"), 6, f"{survivor} takes over")
        for network in NETWORKS:
            heartbeats.net.silence(dead, network, False)
        heartbeats.drbd(survivor, EVEN)
        heartbeats.start(dead)
