"""A pair with different Debian releases: node1 has Debian 13, and node2 has 12, backports or testing."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.container.checks import MAX_PAUSE
from tests.container.conftest import connected, healthy, make_healthy, recovered, runs, sample
from tests.lab import package, setup
from tests.lab.container import ContainerPair
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other, slowness

pytestmark = pytest.mark.hours

NEW = "trixie", "10.0"  # Debian, QEMU
OTHERS = {"bookworm": ("bookworm", "7.2"), "trixie-backports": ("trixie", "11."), "testing": ("forky", "11.")}
PATIENCE = 30.0  # seconds


@pytest.fixture(scope="module", params=sample(OTHERS, "bookworm", hours=["testing"]))
def nodes(request: pytest.FixtureRequest) -> Iterator[ContainerPair]:
    with closing(ContainerPair(package.deb(), suites={"node2": request.param})) as pair:
        yield pair


@pytest.fixture
def mixed(nodes: ContainerPair) -> ContainerPair:
    """A healthy pair. The previous test's pair is reused if it is healthy."""
    if not recovered(nodes):
        make_healthy(nodes, {**setup.GUESTS, "nic": "virtio", "hardware": 2})
    return nodes


def test_laboratory_gives_each_node_the_expected_debian_and_qemu_version(
        mixed: ContainerPair, request: pytest.FixtureRequest) -> None:
    other_one = OTHERS[request.node.callspec.params["nodes"]]
    for node, (debian, version) in {"node1": NEW, "node2": other_one}.items():
        mixed.run(node, f". /etc/os-release && test $VERSION_CODENAME = {debian}")
        assert f"version {version}" in mixed.run(node, "qemu-system-x86_64 -version").stdout


def migrate(pair: ContainerPair, vm: str, there: str) -> None:
    """Retry the migration, because a node that has just returned refuses it at first."""
    here = other(there)
    command = f"kc-migrate {vm}"
    pair.wait(lambda: pair.run(here, command, PATIENCE, check=False).returncode == 0, PATIENCE, f"{here}: {command}")
    pair.wait(lambda: runs(pair, vm, there), PATIENCE, f"{vm} runs on {there}")


def refused(pair: ContainerPair, vm: str, there: str) -> bool:
    """QEMU 11 cannot receive a guest with a virtio card from 10.0.13. Check that both nodes report that beforehand."""
    if there != "node2" or " 11." not in pair.run("node2", "qemu-system-x86_64 -version").stdout:
        return False
    warning = f"! {vm}: cannot migrate live, so a planned move restarts it: QEMU 11."
    pair.wait(lambda: all(warning in pair.run(node, "kc-status", check=False).stdout for node in NODES),
              PATIENCE, warning)
    assert pair.run("node1", f"kc-migrate {vm}", PATIENCE, check=False).returncode != 0
    return True


@pytest.mark.parametrize("vm", VMS)
def test_migration_between_qemu_versions_succeeds_or_is_refused_but_never_reboots_the_guest(
        mixed: ContainerPair, vm: str) -> None:
    home, began = VMS[vm].home, time.monotonic()
    mark(mixed, home, vm)
    if not refused(mixed, vm, other(home)):
        migrate(mixed, vm, other(home))
        migrate(mixed, vm, home)
    assert marked(mixed, home, vm), "it has booted"
    assert mixed.dots(vm).longest_pause(began) < MAX_PAUSE * slowness()


@pytest.mark.parametrize("vm", sample(VMS, "web1", hours=["web2"]))
def test_guest_fails_over_between_debian_releases(mixed: ContainerPair, vm: str) -> None:
    home, there = VMS[vm].home, other(VMS[vm].home)
    mixed.power_off(home)
    mixed.wait(lambda: runs(mixed, vm, there), PATIENCE, f"{vm} runs on {there}")
    mixed.power_on(home)
    mixed.wait(lambda: connected(mixed), PATIENCE, "the copies are connected")
    if refused(mixed, vm, home):
        mixed.run(there, f"kc-vm-stop {vm} && kc-vm-start {vm}", PATIENCE)
    else:
        migrate(mixed, vm, home)
    mixed.wait(lambda: healthy(mixed), PATIENCE, "the pair is healthy")


def test_hung_qemu_that_its_stop_has_killed_is_no_failure_with_either_systemd(mixed: ContainerPair) -> None:
    for vm, facts in VMS.items():
        since = mixed.run(facts.home, "date +@%s").stdout.strip()
        mixed.run(facts.home, f"systemctl kill --signal=STOP kc-vm@{vm} && systemctl stop kc-vm@{vm}", 2 * PATIENCE)
        mixed.wait(lambda: healthy(mixed), PATIENCE, f"{vm} runs again")
        journal = mixed.run(facts.home, f"journalctl --since {since} --unit kc-vm@{vm}").stdout
        assert "status=9/KILL" in journal and "OnFailure" not in journal
