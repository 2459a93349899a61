"""A pair of which one node has a released version and the other this one, as in the middle of an upgrade."""

from __future__ import annotations

import json
import time
from functools import partial
from pathlib import Path

import pytest

from tests.lab import history
from tests.lab.package import RELEASED
from tests.lab.pair import NETWORKS, NODES, wait
from tests.net.heartbeat_pair import DISCONNECTED, EVEN, HeartbeatPair

UNSUPPORTED = {"26c90a7": "0.1", "f08fbe7": "0.1", "ab627d72": "0.6", "ef8c5f74": "0.8"}


def programs(commit: str, folder: Path) -> Path:
    """The programs of a release, out of this checkout's history."""
    return history.extract(commit, folder / commit, "bin", "lib", "ansible") / "bin"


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
def test_nodes_with_the_last_and_the_current_release_detect_each_others_death_and_return(
        heartbeats: HeartbeatPair, tmp_path: Path, old: str) -> None:
    heartbeats.bins[old] = programs(RELEASED[-1], tmp_path)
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


def test_last_release_that_hears_nothing_is_not_blamed_for_its_secret_or_its_version(
        heartbeats: HeartbeatPair, tmp_path: Path) -> None:
    """It then adds datagrams of protocol 1."""
    heartbeats.bins["node2"] = programs(RELEASED[-1], tmp_path)
    heartbeats.start()
    wait(partial(is_healthy, heartbeats), 15, "both are healthy")
    version = heartbeats.read("node1", "peer/local/version")
    for network in NETWORKS:
        heartbeats.net.silence("node2", network, True, "in")
    wait(lambda: heartbeats.fact("node2", "lan") == "gone", 10, "node2 has sent protocol 1 for a while")
    assert heartbeats.fact("node1", "storage") == "down" and heartbeats.fact("node1", "secret") is None
    assert heartbeats.read("node1", "peer/local/version") == version


@pytest.mark.hours
@pytest.mark.parametrize("commit", UNSUPPORTED)
def test_unsupported_peer_raises_an_alarm_and_neither_node_takes_over(
        heartbeats: HeartbeatPair, tmp_path: Path, commit: str) -> None:
    """DRBD is disconnected, so that it is no sign of life."""
    heartbeats.bins["node2"] = programs(commit, tmp_path)
    for node in NODES:
        heartbeats.drbd(node, DISCONNECTED)
    heartbeats.start()
    step = f"node2 runs KISScluster {UNSUPPORTED[commit]}, and this version needs 0.10 or later"
    wait(lambda: step in heartbeats.run("node1", "kc-quorum").stdout, 15, "the refusal")
    end = time.monotonic() + 3  # over two deadtimes
    while time.monotonic() < end:
        assert decides(heartbeats, "node1", "hold") and heartbeats.fact("node2", "trace") == "up"
        assert not decides(heartbeats, "node2", "all")
    problems = json.loads(heartbeats.run("node1", "kc-status", "--json").stdout)["problems"]
    about_peer = [shown["text"] for shown in problems if shown["topic"] in ("unsupported", "version", "peer", "secret")]
    assert [step in text for text in about_peer] == [True]

    heartbeats.kill("node2")
    heartbeats.bins["node2"] = programs(RELEASED[-1], tmp_path)
    for node in NODES:
        heartbeats.drbd(node, EVEN)
    heartbeats.start("node2")
    wait(partial(is_healthy, heartbeats), 15, "the named step has ended the refusal")
