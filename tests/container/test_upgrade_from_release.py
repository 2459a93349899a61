"""A pair as a release made it, with guests that write: an upgrade to this tree loses nothing, nor does the way back."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.container.checks import CALM, kept, nothing_lost, steady
from tests.container.conftest import make_healthy, ready, runs, sample, third_guest
from tests.container.preparation import unpack
from tests.lab import package
from tests.lab.container import ContainerPair
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other, slowness
from tests.lab.setup import CONFIG

pytestmark = pytest.mark.long(minutes=4)

SOON = 30.0  # seconds
GUESTS = ("web1", "web2")
TICK = ("kc-failover.path", "kc-failover.timer")
# what a guest sees of its machine: an operating system may ask for a new licence, or call its card otherwise
MACHINE = r"-(?:uuid|smp|m|rtc|drive|cpu) \S+|-machine [\w.-]+|-device \S+|mac=[\w:]+"


@pytest.fixture(scope="module", params=sample(package.RELEASED, *package.UPGRADED))
def release(request: pytest.FixtureRequest) -> Path:
    """Its package."""
    return package.released(request.param)


@pytest.fixture(scope="module")
def nodes(release: Path) -> Iterator[ContainerPair]:
    """With the released package."""
    with third_guest(), closing(ContainerPair(release)) as pair:
        yield pair


@pytest.fixture
def released(nodes: ContainerPair) -> ContainerPair:
    """Healthy, and with one guest that a person has stopped."""
    make_healthy(nodes)
    nodes.run("node1", "kc-vm-stop web3")
    well(nodes)
    return nodes


@pytest.fixture
def upgraded(nodes: ContainerPair, request: pytest.FixtureRequest) -> ContainerPair:
    """The same with this tree's package on both nodes; one that the test before left so is taken over."""
    version = "dpkg-query -Wf '${Version}' kisscluster"
    if nodes.spoiled or any(nodes.run(node, version).stdout not in package.deb().name for node in NODES):
        request.getfixturevalue("released")
        for node in NODES:
            upgrade(nodes, node)
    return nodes


def machine(pair: ContainerPair, vm: str, node: str) -> set[str]:
    line = pair.run(node, f"tr '\\0' ' ' < /proc/$(cat /run/kisscluster/vm/{vm}/pid)/cmdline").stdout
    return set(re.findall(MACHINE, line))


def upgrade(pair: ContainerPair, node: str) -> None:
    """As people type it, where nobody can answer a question."""
    unpack(pair, node, path=f"/root/{package.deb().name}")
    pair.run(node, "cd /root && apt-get install ./kisscluster_*.deb </dev/null", timeout=60)
    one_tick(pair, node)


def units(pair: ContainerPair, node: str) -> set[str]:
    """What is at work and starts commands, each by the one name that systemd lists."""
    listed = "systemctl list-units --state=active,activating --plain --no-legend 'kc-*.path' 'kc-*.timer'"
    return {line.split()[0] for line in pair.run(node, listed).stdout.splitlines()}


def one_tick(pair: ContainerPair, node: str) -> None:
    """No timer and no path of the release is left beside the new ones, and a script may go on to use their names."""
    assert units(pair, node) == {*TICK, "kc-night.timer", "kc-notify.timer"}
    for one in TICK:
        for name in (one, one.replace("failover", "quorum")):
            pair.run(node, f"systemctl stop {name} && ! systemctl is-active {one}")
            pair.run(node, f"systemctl start {name} && systemctl is-active {one}")
            pair.run(node, f"systemctl restart {name} && systemctl is-active {one}")
    for name in ("kc-quorum", "kc-failover"):
        for verb in ("start", "restart"):
            pair.run(node, f"rm -f /run/kisscluster/last/{name} && systemctl {verb} {name}.service")
            pair.run(node, f"test -e /run/kisscluster/last/{name}")
            # a tick that begins at this moment takes the place of the stop
            pair.run(node, f"until systemctl stop {name}.service; do :; done")
    assert units(pair, node) == {*TICK, "kc-night.timer", "kc-notify.timer"}


def well(pair: ContainerPair) -> None:
    pair.wait(lambda: ready(pair), SOON, "both nodes are healthy, and each may take over")


def stopped(pair: ContainerPair, node: str) -> bool:
    return "stopped by " in pair.run(node, "kc-status", check=False).stdout


def test_node_by_node_below_guests_that_write(released: ContainerPair) -> None:
    """node1 while its guest runs there; node2 once it has given its own away, by the commands of the release."""
    pair = released
    files = {node: kept(pair, node) for node in NODES}
    machines = {vm: machine(pair, vm, VMS[vm].home) for vm in GUESTS}
    assert min(map(len, machines.values())) > 8 and "etc/kisscluster/vm/web3.conf" in files["node2"]
    for vm in GUESTS:
        mark(pair, VMS[vm].home, vm)
    began = time.monotonic()
    upgrade(pair, "node1")
    well(pair)
    for vm in GUESTS:
        assert {dot.node for dot in pair.dots(vm).after(began)} == {VMS[vm].home}
    pair.run("node2", "kc-standby on --wait", timeout=60)
    pair.wait(lambda: all(runs(pair, vm, "node1") for vm in GUESTS), SOON, "both run on node1, and nowhere else")
    upgrade(pair, "node2")
    pair.run("node2", "kc-standby off")
    for node in NODES:
        assert files[node].items() <= kept(pair, node).items()
        pair.wait(lambda node=node: not pair.run(node, "kc-status -q", check=False).returncode, SOON, f"{node} is well")  # type: ignore[misc]
        assert stopped(pair, node)
    pair.wait(lambda: not pair.run("node1", "kc-migrate web2", 60, check=False).returncode, SOON, "web2 goes home")
    for vm in GUESTS:
        assert marked(pair, VMS[vm].home, vm), f"{vm} has booted"
        assert pair.dots(vm).longest_pause(began) < CALM * slowness()
    assert machine(pair, "web1", "node1") == machines["web1"], "it still runs in the QEMU of the release"
    for vm in GUESTS:
        pair.run("node1", shlex.join(["kc-vm-stop", vm]), timeout=60)
        pair.run("node1", shlex.join(["kc-vm-start", vm]), timeout=60)
        pair.wait(lambda vm=vm: runs(pair, vm, VMS[vm].home), SOON, f"{vm} runs at home")  # type: ignore[misc]
        assert machine(pair, vm, VMS[vm].home) == machines[vm], "it finds another machine when it boots"


def take_over(pair: ContainerPair, victim: str) -> None:
    """Its power fails: the other one runs all guests, and gives them back."""
    survivor = other(victim)
    well(pair)
    pair.power_off(victim)
    pair.wait(lambda: all(runs(pair, vm, survivor) for vm in GUESTS), SOON, "both run on the other node")
    pair.power_on(victim)
    (vm,) = (vm for vm in GUESTS if VMS[vm].home == victim)
    home = f"kc-migrate {vm}"
    pair.wait(lambda: not pair.run(survivor, home, 60, check=False).returncode, 2 * SOON, f"{vm} goes home")
    assert stopped(pair, victim) and not pair.dots("web3").after(time.monotonic() - 1)
    for vm in GUESTS:
        nothing_lost(pair, vm, VMS[vm].home)


@pytest.mark.hours  # after an upgrade the pair is the one of test_pair_faults
@pytest.mark.parametrize("victim", NODES)
def test_then_each_takes_over(upgraded: ContainerPair, victim: str) -> None:
    take_over(upgraded, victim)


@pytest.mark.hours  # lint/test_package_life downgrades too
def test_a_downgrade_by_mistake_and_forward_again(upgraded: ContainerPair, release: Path) -> None:
    """Between the two, each node loses its power once: the released one, and the new one."""
    pair = upgraded
    unpack(pair, "node1", release, "/root/old.deb")
    for node in NODES:
        pair.run(node, f"sed -i '1i fence_timeout = 30' {CONFIG} && systemctl restart kc-heartbeat")
    well(pair)
    began = time.monotonic()
    said = pair.run("node1", "dpkg -i /root/old.deb </dev/null 2>&1", timeout=60).stdout
    if pair.run("node1", "kc-status -q", check=False).returncode == 78:
        assert "does not understand the configuration" in said and "fence_timeout" in said
        for node in NODES:
            pair.run(node, f"sed -i 1d {CONFIG} && systemctl restart kc-heartbeat")
    files = {node: kept(pair, node) for node in NODES}
    wanted = re.findall(r"\S+\.(?:path|timer)", pair.run("node1", "systemctl show -P Wants kisscluster.target").stdout)
    assert units(pair, "node1") >= {*TICK, *wanted}, "the release's own are not at work"
    program = pair.run("node1", "cat $KC_USERMODE_HELPER").stdout.strip()
    pair.run("node1", f"test -x {program}")
    well(pair)
    for vm in GUESTS:
        steady(pair, vm, began, CALM)
    for victim in reversed(NODES):
        take_over(pair, victim)
    upgrade(pair, "node1")
    well(pair)
    for node in NODES:
        assert files[node].items() <= kept(pair, node).items()
    for vm in GUESTS:
        pair.wait(lambda vm=vm: runs(pair, vm, VMS[vm].home), SOON, f"{vm} runs at home")  # type: ignore[misc]
        nothing_lost(pair, vm, other(VMS[vm].home))
