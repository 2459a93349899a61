"""Guests move between 0.4, which confines no QEMU, and this checkout."""

from contextlib import closing

import pytest

from tests.container.conftest import make_healthy, ready, runs
from tests.container.inside_guest import EVERYTHING, reached
from tests.container.preparation import copy_package
from tests.lab import migration, package, setup
from tests.lab.container import ContainerPair
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import VMS, other

pytestmark = [pytest.mark.long(minutes=4), pytest.mark.hours]
MEMORY = 64


def begin_slowly(pair: ContainerPair, node: str, vm: str) -> None:
    pair.wait(lambda: ready(pair), 60, "both nodes are ready")
    migration.narrow(pair, 8)
    before = migration.sent(pair, node)
    pair.run(node, f"systemd-run --collect kc-migrate {vm}")
    pair.wait(lambda: migration.sent(pair, node) > before + 2, 60, "its memory is on the way")


def finish(pair: ContainerPair, node: str, vm: str) -> None:
    assert runs(pair, vm, node), "the migration was over too soon"
    migration.narrow(pair, 0)
    over = f"test ! -e /run/kisscluster/local/incoming/{vm}"
    pair.wait(lambda: runs(pair, vm, other(node)) and not pair.run(other(node), over, check=False).returncode, 60, over)
    assert marked(pair, other(node), vm), f"{vm} has booted"


def test_guests_migrate_both_ways_during_and_after_an_upgrade_and_a_downgrade() -> None:
    release = package.released("db285af2")
    with closing(ContainerPair(release)) as pair:
        make_healthy(pair, {**setup.GUESTS, "memory": MEMORY})
        copy_package(pair, "node1", path="/root/new.deb")
        copy_package(pair, "node1", release, "/root/old.deb")
        for vm, guest in VMS.items():
            mark(pair, guest.home, vm)
            migration.fill(pair, guest.home, vm, MEMORY, migration.RANDOM)

        begin_slowly(pair, "node2", "web2")
        pair.run("node1", "dpkg -i /root/new.deb && systemctl daemon-reload", timeout=60)
        finish(pair, "node2", "web2")
        assert "web1, web2: QEMU can use all space" in pair.run("node1", "kc-doctor", check=False).stderr

        for sender, open_on_node1 in (("node1", EVERYTHING), ("node2", {"peer"}), ("node1", {"peer"})):
            begin_slowly(pair, sender, "web1")
            pair.run("node1", "systemctl daemon-reload")
            assert reached(pair, "node1", "web1") == open_on_node1
            finish(pair, sender, "web1")
            assert sender == "node1" or not reached(pair, "node1", "web1")

        begin_slowly(pair, "node2", "web1")
        finish(pair, "node2", "web1")
        pair.run("node1", "dpkg -i /root/old.deb", timeout=60)
        assert pair.run("node1", "systemctl show -P MemoryMax kc-vm@web1").stdout == "infinity\n"
        begin_slowly(pair, "node1", "web1")
        finish(pair, "node1", "web1")
