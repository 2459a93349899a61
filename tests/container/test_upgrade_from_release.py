"""A pair that a release has set up is upgraded to this checkout, and downgraded again. Nothing is lost."""

from __future__ import annotations

import re
import shlex
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from tests.container.checks import MAX_PAUSE, assert_no_write_lost, assert_ran_at_home, stored_files
from tests.container.conftest import make_healthy, ready, runs, third_guest
from tests.container.definitions import DEFAULTS, DEFINITIONS, configure
from tests.container.preparation import copy_package, renew_without_guests
from tests.lab import container_root, package
from tests.lab.container import ContainerPair
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other, slowness
from tests.lab.setup import CONFIG

pytestmark = pytest.mark.hours

SOON = 30.0  # seconds
GUESTS = ("web1", "web2")
HOUSEKEEPING = ("kc-housekeeping.path", "kc-housekeeping.timer")
TICK = ("kc-failover.path", "kc-failover.timer")
# The guest's hardware. After a change its system may ask for a new licence, or rename its network card
MACHINE = r"-(?:uuid|smp|m|rtc|drive|cpu) \S+|-machine [\w.-]+|-device \S+|mac=[\w:]+"


# test_upgrade_playbook upgrades from the last release in CI
@pytest.fixture(scope="module", params=package.RELEASED)
def release(request: pytest.FixtureRequest) -> Path:
    """The release's package."""
    return package.released(request.param)


@pytest.fixture(scope="module")
def nodes(release: Path) -> Iterator[ContainerPair]:
    """With the released package."""
    with third_guest(), closing(ContainerPair(release)) as pair:
        yield pair


@pytest.fixture
def released(nodes: ContainerPair) -> ContainerPair:
    """A healthy pair with the released package. web3 is stopped by kc-vm-stop."""
    make_healthy(nodes)
    nodes.run("node1", "kc-vm-stop web3")
    wait_until_ready(nodes)
    return nodes


@pytest.fixture
def upgraded(nodes: ContainerPair, request: pytest.FixtureRequest) -> ContainerPair:
    """The same pair with this checkout's package. The previous test's pair is reused if it has that."""
    installed = "dpkg-query -Wf '${Package}_${Version}_all.deb' kisscluster"
    if nodes.spoiled or any(nodes.run(node, installed).stdout != package.deb().name for node in NODES):
        request.getfixturevalue("released")
        for node in NODES:
            upgrade(nodes, node)
    return nodes


def hardware(pair: ContainerPair, vm: str, node: str) -> set[str]:
    line = pair.run(node, f"tr '\\0' ' ' < /proc/$(cat /run/kisscluster/vm/{vm}/pid)/cmdline").stdout
    return set(re.findall(MACHINE, line))


def upgrade(pair: ContainerPair, node: str) -> None:
    """Upgrade with apt-get, without a terminal."""
    copy_package(pair, node, path=f"/root/{package.deb().name}")
    pair.run(node, "cd /root && apt-get install ./kisscluster_*.deb </dev/null", timeout=60)
    assert_one_failover_timer(pair, node)


def units(pair: ContainerPair, node: str) -> set[str]:
    """The active path and timer units."""
    listed = "systemctl list-units --state=active,activating --plain --no-legend 'kc-*.path' 'kc-*.timer'"
    return {line.split()[0] for line in pair.run(node, listed).stdout.splitlines()}


def assert_one_failover_timer(pair: ContainerPair, node: str) -> None:
    """None of the release's timers and paths is left, but their names still work in scripts."""
    assert units(pair, node) == {*TICK, *HOUSEKEEPING, "kc-night.timer", "kc-notify.timer"}
    for one in TICK:
        for name in (one, one.replace("failover", "quorum")):
            pair.run(node, f"systemctl stop {name} && ! systemctl is-active {one}")
            pair.run(node, f"systemctl start {name} && systemctl is-active {one}")
            pair.run(node, f"systemctl restart {name} && systemctl is-active {one}")
    for name in ("kc-quorum", "kc-failover"):
        for verb in ("start", "restart"):
            pair.run(node, f"rm -f /run/kisscluster/last/{name}")
            # A start would join a tick that has already written the file. A tick that begins now cancels the stop.
            pair.run(node, f"until systemctl stop {name}.service; do :; done")
            pair.run(node, f"systemctl {verb} {name}.service")
            pair.run(node, "while systemctl -q is-active kc-quorum; do sleep 0.1; done")  # on a busy machine
            pair.run(node, f"test -e /run/kisscluster/last/{name}")
    assert units(pair, node) == {*TICK, *HOUSEKEEPING, "kc-night.timer", "kc-notify.timer"}


def wait_until_ready(pair: ContainerPair) -> None:
    pair.wait(lambda: ready(pair), SOON, "both nodes are ready for a failover")


def reports_stopped_guest(pair: ContainerPair, node: str) -> bool:
    return "stopped by " in pair.run(node, "kc-status", check=False).stdout


def test_upgrade_of_one_node_after_the_other_keeps_guests_and_files(released: ContainerPair) -> None:
    """node1 is upgraded while its guest runs. node2 is first emptied by the release's own commands."""
    pair = released
    files = {node: stored_files(pair, node) for node in NODES}
    machines = {vm: hardware(pair, vm, VMS[vm].home) for vm in GUESTS}
    assert min(map(len, machines.values())) > 8 and "etc/kisscluster/vm/web3.conf" in files["node2"]
    for vm in GUESTS:
        mark(pair, VMS[vm].home, vm)
    began = time.monotonic()
    upgrade(pair, "node1")
    wait_until_ready(pair)
    for vm in GUESTS:
        assert {dot.node for dot in pair.dots(vm).after(began)} == {VMS[vm].home}
    pair.run("node2", "kc-standby on --wait", timeout=60)
    pair.wait(lambda: all(runs(pair, vm, "node1") for vm in GUESTS), SOON, "both run on node1, and nowhere else")
    upgrade(pair, "node2")
    pair.run("node2", "kc-standby off")
    for node in NODES:
        assert files[node].items() <= stored_files(pair, node).items()
        pair.wait(lambda node=node: not pair.run(node, "kc-status -q", check=False).returncode, SOON, node)
        assert reports_stopped_guest(pair, node)
    pair.wait(lambda: not pair.run("node1", "kc-migrate web2", 60, check=False).returncode, SOON, "web2 goes home")
    for vm in GUESTS:
        assert marked(pair, VMS[vm].home, vm), f"{vm} has booted"
        assert pair.dots(vm).longest_pause(began) < MAX_PAUSE * slowness()
    assert hardware(pair, "web1", "node1") == machines["web1"], "it still runs in the QEMU of the release"
    for vm in GUESTS:
        pair.run("node1", shlex.join(["kc-vm-stop", vm]), timeout=60)
        pair.run("node1", shlex.join(["kc-vm-start", vm]), timeout=60)
        pair.wait(lambda vm=vm: runs(pair, vm, VMS[vm].home), SOON, f"{vm} runs at home")
        assert hardware(pair, vm, VMS[vm].home) == machines[vm], "it finds another machine when it boots"


def fail_over_and_back(pair: ContainerPair, victim: str) -> None:
    """Cut the victim's power. The peer runs all guests, and later returns the victim's."""
    survivor = other(victim)
    wait_until_ready(pair)
    pair.power_off(victim)
    pair.wait(lambda: all(runs(pair, vm, survivor) for vm in GUESTS), SOON, "both run on the other node")
    pair.power_on(victim)
    (vm,) = (vm for vm in GUESTS if VMS[vm].home == victim)
    home = f"kc-migrate {vm}"
    pair.wait(lambda: not pair.run(survivor, home, 60, check=False).returncode, 2 * SOON, f"{vm} goes home")
    assert reports_stopped_guest(pair, victim) and not pair.dots("web3").after(time.monotonic() - 1)
    for vm in GUESTS:
        assert_no_write_lost(pair, vm, VMS[vm].home)


@pytest.mark.rare  # CI has the same faults in test_pair_faults
@pytest.mark.parametrize("victim", NODES)
def test_guests_fail_over_after_a_package_upgrade_from_a_release(upgraded: ContainerPair, victim: str) -> None:
    fail_over_and_back(upgraded, victim)


@pytest.mark.rare  # lint/test_package_life downgrades too
def test_downgrade_and_second_upgrade_keep_guests_and_files(upgraded: ContainerPair, release: Path) -> None:
    """While the versions differ, each node loses power once."""
    pair = upgraded
    copy_package(pair, "node1", release, "/root/old.deb")
    for node in NODES:
        pair.run(node, f"sed -i '1i fence_timeout = 30' {CONFIG} && systemctl restart kc-heartbeat")
    wait_until_ready(pair)
    began = time.monotonic()
    output = pair.run("node1", "dpkg -i /root/old.deb </dev/null 2>&1", timeout=60).stdout
    if pair.run("node1", "kc-status -q", check=False).returncode == 78:
        assert "does not understand the configuration" in output and "fence_timeout" in output
        for node in NODES:
            pair.run(node, f"sed -i 1d {CONFIG} && systemctl restart kc-heartbeat")
    files = {node: stored_files(pair, node) for node in NODES}
    wanted = re.findall(r"\S+\.(?:path|timer)", pair.run("node1", "systemctl show -P Wants kisscluster.target").stdout)
    needs_nut = {"kc-power.timer"}
    assert units(pair, "node1") >= {*TICK, *wanted} - needs_nut, "the release's units are not active"
    program = pair.run("node1", "cat $KC_USERMODE_HELPER").stdout.strip()
    pair.run("node1", f"test -x {program}")
    wait_until_ready(pair)
    for vm in GUESTS:
        assert_ran_at_home(pair, vm, began, MAX_PAUSE)
    for victim in reversed(NODES):
        fail_over_and_back(pair, victim)
    upgrade(pair, "node1")
    wait_until_ready(pair)
    for node in NODES:
        assert files[node].items() <= stored_files(pair, node).items()
    for vm in GUESTS:
        pair.wait(lambda vm=vm: runs(pair, vm, VMS[vm].home), SOON, f"{vm} runs at home")
        assert_no_write_lost(pair, vm, other(VMS[vm].home))


def test_cloud_guest_of_0_7_keeps_its_devices_and_seed_and_migrates_both_ways_in_a_mixed_pair() -> None:
    """mail is created while the versions differ, and wiki afterwards. The guests boot no system."""
    def create(vm: str, address: str) -> set[str]:
        entry = f"cloud_init: {{address: {address}/24, ssh_keys: []}}"
        text = f"node: node1\ndisks: [4M, 1M]\nimport:\n- {{file: /root/image.raw, format: raw}}\n- {entry}\n"
        pair.write("node1", f"{DEFINITIONS}/vm/{vm}.yml", text)
        assert "runs on node1" in configure(pair, "node1")
        return hardware(pair, vm, "node1")

    def stored() -> list[str]:
        files = f"cat /etc/kisscluster/vm/shop.conf; head -c 1M {container_root.DISKS}/shop.1 | sha256sum"
        return [pair.run(node, files).stdout for node in NODES]

    def migrate(vm: str, node: str) -> None:
        pair.wait(lambda: not pair.run(node, f"kc-migrate {vm}", 60, check=False).returncode, SOON, f"{vm} migrates")
        assert hardware(pair, vm, other(node)) == machines[vm]

    with closing(ContainerPair(package.released("1a27b63a"), ["cloud-image-utils"])) as pair:
        renew_without_guests(pair)
        pair.run("node1", "yes | head -c 1M > /root/image.raw")
        pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
        machines = {"shop": create("shop", "192.0.2.30")}
        before = stored()
        for node in NODES:
            upgrade(pair, node)
            pair.wait(lambda: not any(pair.run(one, "kc-status -q", check=False).returncode for one in NODES),
                      2 * SOON, "the pair is healthy")
            assert not re.search(r"shop(\.yml)?:", configure(pair, "node1")) and stored() == before
            if node == "node1":
                machines["mail"] = create("mail", "192.0.2.31")
            for vm in machines:
                migrate(vm, "node1")
                migrate(vm, "node2")
        assert "serial=disk" not in str(machines) and "serial=disk1" in str(create("wiki", "192.0.2.32"))
