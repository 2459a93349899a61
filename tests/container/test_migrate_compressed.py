"""Compressed migrations between Debian 13 (node1) and 12 (node2)."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.container.conftest import make_healthy, ready, runs
from tests.lab import migration, package, setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, other

pytestmark = pytest.mark.hours

VM, MEMORY = "web1", 128
GUESTS = {**setup.GUESTS, "memory": MEMORY}
PATIENCE = 60.0  # seconds


@pytest.fixture(scope="module")
def nodes() -> Iterator[ContainerPair]:
    with closing(ContainerPair(package.deb(), suites={"node2": "bookworm"})) as pair:
        yield pair


@pytest.fixture
def pair(nodes: ContainerPair) -> ContainerPair:
    """A healthy pair with a guest whose memory is in use, and a storage link of 200 Mbit/s."""
    make_healthy(nodes, GUESTS)
    for node in NODES:
        nodes.wait(lambda node=node: nodes.nodes[node].inside("/run/kisscluster/peer/local/zstd"), PATIENCE, "zstd")
    migration.fill(nodes, "node1", VM, MEMORY)
    migration.narrow(nodes, 200)
    return nodes


def migrate(pair: ContainerPair, node: str) -> float:
    """Migrate the guest away from a node. Returns the share of its memory that crossed the link."""
    before, digest = migration.sent(pair, node), migration.digest(pair, node, VM, MEMORY)
    pair.run(node, f"kc-migrate {VM}", PATIENCE)
    assert migration.digest(pair, other(node), VM, MEMORY) == digest
    pair.wait(lambda: runs(pair, VM, other(node)), PATIENCE, "the guest runs on the peer")
    return (migration.sent(pair, node) - before) / MEMORY


def test_first_migration_over_a_slow_link_is_compressed(pair: ContainerPair) -> None:
    assert migrate(pair, "node1") < 0.6
    assert migrate(pair, "node2") < 0.6
    assert 10 < float(pair.read("node1", "/run/kisscluster/link").split()[1]) < 25


@pytest.mark.rare
def test_migration_over_a_fast_link_is_uncompressed_even_after_a_compressed_one(pair: ContainerPair) -> None:
    for node in NODES:
        migration.narrow(pair, 200)
        assert migrate(pair, node) < 0.6
        migration.narrow(pair, 0)
        assert migrate(pair, other(node)) > 0.9
        assert migrate(pair, node) > 0.9


@pytest.mark.rare
@pytest.mark.parametrize("victim", ["receiving QEMU", "sender", "receiver"])
def test_migration_completes_although_its_sender_receiver_or_receiving_qemu_is_killed(
        pair: ContainerPair, victim: str) -> None:
    migration.narrow(pair, 80)
    for node in NODES:
        there, digest = other(node), migration.digest(pair, node, VM, MEMORY)
        half = migration.sent(pair, node) + 10
        pair.run(node, f"kc-migrate --no-wait {VM}", PATIENCE)
        pair.wait(lambda: migration.sent(pair, node) > half, PATIENCE, "memory is under way")  # noqa: B023
        if victim == "receiving QEMU":
            pair.run(there, f"kill -9 $(cat /run/kisscluster/vm/{VM}/pid)")
        else:
            pair.run(node if victim == "sender" else there, f"systemctl kill -s KILL kc-migrate@{VM}")
        pair.wait(lambda: runs(pair, VM, there) and ready(pair), PATIENCE, "the guest has arrived")  # noqa: B023
        assert migration.digest(pair, there, VM, MEMORY) == digest
        assert ("without compression" in pair.journal(node)) == (victim == "receiving QEMU")
