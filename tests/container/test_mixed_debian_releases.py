"""A pair in the middle of its upgrade: node1 is Debian 13, node2 still 12, or ahead: with backports, or testing."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import closing

import pytest

from tests.container.checks import CALM
from tests.container.conftest import connected, healthy, make_healthy, recovered, runs
from tests.lab import package, setup
from tests.lab.container import ContainerPair
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other, slowness

pytestmark = pytest.mark.long(minutes=5)

NEW = "trixie", "10.0"  # Debian, QEMU
OTHERS = {"bookworm": ("bookworm", "7.2"), "trixie-backports": ("trixie", "11."), "testing": ("forky", "11.")}
LONG = [pytest.param(suite, marks=pytest.mark.hours) for suite in ("trixie-backports", "testing")]
PATIENCE = 30.0  # seconds


@pytest.fixture(scope="module", params=["bookworm", *LONG])
def nodes(request: pytest.FixtureRequest) -> Iterator[ContainerPair]:
    with closing(ContainerPair(package.deb(), suites={"node2": request.param})) as pair:
        yield pair


@pytest.fixture
def mixed(nodes: ContainerPair) -> ContainerPair:
    """Well; one that the test before left so is taken over."""
    if not recovered(nodes):
        make_healthy(nodes, {**setup.GUESTS, "nic": "virtio"})
    return nodes


def test_they_are_what_they_are_said_to_be(mixed: ContainerPair, request: pytest.FixtureRequest) -> None:
    other_one = OTHERS[request.node.callspec.params["nodes"]]
    for node, (debian, version) in {"node1": NEW, "node2": other_one}.items():
        mixed.run(node, f". /etc/os-release && test $VERSION_CODENAME = {debian}")
        assert f"version {version}" in mixed.run(node, "qemu-system-x86_64 -version").stdout


def move(pair: ContainerPair, vm: str, there: str) -> None:
    """A node that is just back takes nothing yet."""
    here = other(there)
    command = f"kc-migrate {vm}"
    pair.wait(lambda: pair.run(here, command, PATIENCE, check=False).returncode == 0, PATIENCE, f"{here}: {command}")
    pair.wait(lambda: runs(pair, vm, there), PATIENCE, f"{vm} runs on {there}")


def refused(pair: ContainerPair, vm: str, there: str) -> bool:
    """QEMU 11 takes over no guest that 10.0.13 has started with a virtio card: both nodes say so beforehand."""
    if there != "node2" or " 11." not in pair.run("node2", "qemu-system-x86_64 -version").stdout:
        return False
    said = f"! {vm}: cannot migrate live, so a planned move restarts it: QEMU 11."
    pair.wait(lambda: all(said in pair.run(node, "kc-status", check=False).stdout for node in NODES), PATIENCE, said)
    assert pair.run("node1", f"kc-migrate {vm}", PATIENCE, check=False).returncode != 0
    return True


@pytest.mark.parametrize("vm", VMS)
def test_a_guest_moves_where_it_can(mixed: ContainerPair, vm: str) -> None:
    """From the old QEMU to the new one and from the new to the old; it does not boot, whether it moves or not."""
    home, began = VMS[vm].home, time.monotonic()
    mark(mixed, home, vm)
    if not refused(mixed, vm, other(home)):
        move(mixed, vm, other(home))
        move(mixed, vm, home)
    assert marked(mixed, home, vm), "it has booted"
    assert mixed.dots(vm).longest_pause(began) < CALM * slowness()


@pytest.mark.parametrize("vm", VMS)
def test_its_home_dies(mixed: ContainerPair, vm: str) -> None:
    home, there = VMS[vm].home, other(VMS[vm].home)
    mixed.power_off(home)
    mixed.wait(lambda: runs(mixed, vm, there), PATIENCE, f"{vm} runs on {there}")
    mixed.power_on(home)
    mixed.wait(lambda: connected(mixed), PATIENCE, "the copies are connected")
    if refused(mixed, vm, home):
        mixed.run(there, f"kc-vm-stop {vm} && kc-vm-start {vm}", PATIENCE)
    else:
        move(mixed, vm, home)
    mixed.wait(lambda: healthy(mixed), PATIENCE, "all is well")
