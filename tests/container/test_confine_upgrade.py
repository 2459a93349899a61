"""Guests move between 0.4, which confines no QEMU, and this checkout."""

from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.container.conftest import make_healthy, ready, runs
from tests.container.inside_guest import EVERYTHING, reached
from tests.container.preparation import copy_package
from tests.lab import migration, package, setup
from tests.lab.container import ContainerPair
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other

pytestmark = pytest.mark.hours
MEMORY, RELEASE = 64, "db285af2"


@pytest.fixture
def pair() -> Iterator[ContainerPair]:
    with closing(ContainerPair(package.released(RELEASE))) as made:
        make_healthy(made, {**setup.GUESTS, "memory": MEMORY})
        copy_package(made, "node1", path="/root/new.deb")
        copy_package(made, "node1", package.released(RELEASE), "/root/old.deb")
        for vm, guest in VMS.items():
            mark(made, guest.home, vm)
            migration.fill(made, guest.home, vm, MEMORY, migration.RANDOM)
        yield made


def begin_slowly(pair: ContainerPair, node: str, vm: str) -> None:
    pair.wait(lambda: ready(pair), 60, "both nodes are ready")
    migration.narrow(pair, 8)
    before = migration.sent(pair, node)
    pair.run(node, f"systemd-run --collect kc-migrate {vm}")
    pair.wait(lambda: migration.sent(pair, node) > before + 2, 60, "its memory is on the way")


def finish(pair: ContainerPair, vm: str) -> str:
    """Let the migration end. Return the node on which the guest continues."""
    migration.narrow(pair, 0)
    moving = f"find /run/kisscluster/local/incoming /run/kisscluster/local/outgoing -name {vm}"
    pair.wait(lambda: not any(pair.run(node, moving).stdout for node in NODES), 60, "the migration has ended")
    running = f"test -e /run/kisscluster/local/running/{vm}"

    def hosts() -> list[str]:
        return [node for node in NODES if not pair.run(node, running, check=False).returncode]

    pair.wait(lambda: [runs(pair, vm, node) for node in hosts()] == [True], 30, f"{vm} runs on one node")
    (node,) = hosts()
    assert marked(pair, node, vm), f"{vm} has booted"
    return node


def test_guests_migrate_both_ways_after_an_upgrade_and_after_a_downgrade(pair: ContainerPair) -> None:
    begin_slowly(pair, "node2", "web2")
    pair.run("node1", "dpkg -i /root/new.deb", timeout=60)
    finish(pair, "web2")  # on either node: the heartbeat's restart can cancel a migration
    assert "an older version has started it" in pair.run("node1", "kc-doctor", check=False).stderr

    for turn, sender in enumerate(("node1", "node2", "node1", "node2")):
        begin_slowly(pair, sender, "web1")
        pair.run("node1", "systemctl daemon-reload && systemctl daemon-reexec")
        if sender == "node1":  # the receiver runs none of the guest's code yet
            assert reached(pair, "node1", "web1") == ({"peer"} if turn else EVERYTHING)
        assert finish(pair, "web1") == other(sender)
        assert sender == "node1" or not reached(pair, "node1", "web1")

    pair.run("node1", "dpkg -i /root/old.deb", timeout=60)
    begin_slowly(pair, "node1", "web1")
    assert finish(pair, "web1") == "node2"
