"""A running pair of the last release is upgraded and downgraded, and a stopped pair of each older one is upgraded."""

from __future__ import annotations

import re
import time
from collections.abc import Iterator
from contextlib import closing
from functools import partial

import pytest

from tests.container.checks import (
    MAX_PAUSE,
    assert_no_write_lost,
    assert_ran_at_home,
    state_file,
    stored_files,
    wrote_since,
)
from tests.container.conftest import make_healthy, ready, runs, third_guest
from tests.container.definitions import DEFAULTS, DEFINITIONS, configure
from tests.container.preparation import copy_package, renew_without_guests
from tests.container.stopped_upgrade import BY_PREVIOUS, STOPPED, upgrade_stopped
from tests.lab import container_root, package
from tests.lab.container import ContainerPair
from tests.lab.container_node import CommandError
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other, slowness
from tests.lab.setup import CONFIG

pytestmark = pytest.mark.hours

SOON = 30.0  # seconds
WATCHED = 9.0  # seconds: three deadtimes
STEP = "install 0.10 on node2"
CRITICAL = 2  # of kc-check
*OLDER, LAST = package.RELEASED
GUESTS = ("web1", "web2")
HOUSEKEEPING = ("kc-housekeeping.path", "kc-housekeeping.timer")
TICK = ("kc-failover.path", "kc-failover.timer")
# The guest's hardware. After a change its system may ask for a new licence, or rename its network card
MACHINE = r"-(?:uuid|smp|m|rtc|drive|cpu) \S+|-machine [\w.-]+|-device \S+|mac=[\w:]+"


@pytest.fixture
def pair(commit: str) -> Iterator[ContainerPair]:
    """A healthy pair with that release's package. web3 is stopped by kc-vm-stop."""
    with third_guest(), closing(ContainerPair(package.released(commit))) as made:
        make_healthy(made)
        made.run("node1", "kc-vm-stop web3")
        wait_until_ready(made)
        for vm in GUESTS:
            mark(made, VMS[vm].home, vm)
        yield made


def hardware(pair: ContainerPair, vm: str, node: str) -> set[str]:
    line = pair.run(node, f"tr '\\0' ' ' < /proc/$(cat /run/kisscluster/vm/{vm}/pid)/cmdline").stdout
    return set(re.findall(MACHINE, line))


def install(pair: ContainerPair, node: str, commit: str = "", is_refused: bool = False) -> str:
    """Install that release or this checkout with apt-get, without a terminal. Return the output."""
    copy_package(pair, node, package.released(commit) if commit else None, "/root/kisscluster.deb")
    command = "apt-get install --yes --reinstall --allow-downgrades /root/kisscluster.deb </dev/null 2>&1"
    done = pair.run(node, command, timeout=60, check=False)
    assert bool(done.returncode) == is_refused, done.stdout
    return done.stdout


def upgrade(pair: ContainerPair, node: str) -> None:
    install(pair, node)
    assert_one_failover_timer(pair, node)


def assert_refused(pair: ContainerPair, node: str, reason: str) -> None:
    """The message has the manual's commands, and dpkg keeps the installed version."""
    state = "dpkg --audit && dpkg --verify kisscluster && dpkg-query -Wf '${Status} ${Version}' kisscluster"
    before = pair.run(node, state).stdout
    output = install(pair, node, is_refused=True)
    assert reason in output and all(line in output for line in BY_PREVIOUS.lines + STOPPED.lines), output
    assert pair.run(node, state).stdout == before and "install ok installed" in before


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


def release_of(pair: ContainerPair, node: str) -> str:
    return pair.run(node, "dpkg-query -Wf '${Version}' kisscluster").stdout


def migrate(pair: ContainerPair, vm: str, node: str) -> None:
    pair.wait(lambda: not pair.run(node, f"kc-migrate {vm}", 60, check=False).returncode, 2 * SOON, f"{vm} migrates")


def assert_undisturbed(pair: ContainerPair, since: float) -> None:
    for vm in GUESTS:
        assert_ran_at_home(pair, vm, since, MAX_PAUSE)
        assert marked(pair, VMS[vm].home, vm), f"{vm} has booted"


def assert_files_kept(pair: ContainerPair, files: dict[str, dict[str, str]]) -> None:
    for node in NODES:
        assert "etc/kisscluster/vm/web3.conf" in files[node]
        assert files[node].items() <= stored_files(pair, node).items()
        assert reports_stopped_guest(pair, node)


def assert_boots_with(pair: ContainerPair, machines: dict[str, set[str]]) -> None:
    for vm, machine in machines.items():
        home = VMS[vm].home
        pair.wait(partial(runs, pair, vm, home), SOON, f"{vm} runs at home")
        assert not marked(pair, home, vm) and len(machine) > 8
        assert hardware(pair, vm, home) == machine, "it finds another machine when it boots"


def fail_over_and_back(pair: ContainerPair, victim: str) -> None:
    """Cut the victim's power. The peer runs all guests, and later returns the victim's."""
    survivor = other(victim)
    wait_until_ready(pair)
    pair.power_off(victim)
    pair.wait(lambda: all(runs(pair, vm, survivor) for vm in GUESTS), SOON, "both run on the other node")
    pair.power_on(victim)
    (vm,) = (vm for vm in GUESTS if VMS[vm].home == victim)
    migrate(pair, vm, survivor)
    assert reports_stopped_guest(pair, victim) and not pair.dots("web3").after(time.monotonic() - 1)
    for vm in GUESTS:
        assert_no_write_lost(pair, vm, VMS[vm].home)


@pytest.mark.parametrize("commit", [LAST])
def test_running_pair_upgrades_and_goes_back_without_a_boot_of_a_guest(pair: ContainerPair) -> None:
    """node1 is upgraded while its guest runs. node2 is first emptied by the release's own commands."""
    files = {node: stored_files(pair, node) for node in NODES}
    machines = {vm: hardware(pair, vm, VMS[vm].home) for vm in GUESTS}
    began = time.monotonic()
    upgrade(pair, "node1")
    wait_until_ready(pair)
    assert_undisturbed(pair, began)
    for node in NODES:
        migrate(pair, "web1", node)
    pair.run("node2", "kc-standby on --wait", timeout=60)
    pair.wait(lambda: all(runs(pair, vm, "node1") for vm in GUESTS), SOON, "both run on node1, and nowhere else")
    upgrade(pair, "node2")
    pair.run("node2", "kc-standby off")
    migrate(pair, "web2", "node1")
    wait_until_ready(pair)
    assert_files_kept(pair, files)
    for vm in GUESTS:
        assert marked(pair, VMS[vm].home, vm), f"{vm} has booted"
        assert pair.dots(vm).longest_pause(began) < MAX_PAUSE * slowness()
        pair.run("node1", f"kc-vm-stop {vm} && kc-vm-start {vm}", timeout=120)
    assert_boots_with(pair, machines)

    for vm in GUESTS:
        mark(pair, VMS[vm].home, vm)
    began = time.monotonic()
    for node in NODES:
        assert "does not understand" not in install(pair, node, LAST)
        wait_until_ready(pair)
        assert_one_failover_timer(pair, node)
        pair.run(node, "test -x $(cat $KC_USERMODE_HELPER)")
    assert_undisturbed(pair, began)
    assert_files_kept(pair, files)


@pytest.mark.parametrize("commit", [LAST])
def test_either_node_of_a_mixed_pair_can_die_and_return(pair: ContainerPair) -> None:
    files = {node: stored_files(pair, node) for node in NODES}
    install(pair, "node1")
    for victim in NODES:
        fail_over_and_back(pair, victim)
    install(pair, "node2")
    wait_until_ready(pair)
    assert_files_kept(pair, files)


@pytest.mark.rare
@pytest.mark.parametrize("commit", [LAST])
def test_downgrade_warns_of_a_setting_that_the_release_does_not_know(pair: ContainerPair) -> None:
    """A setting that this version accepts is also in its last valid copy."""
    copy = "/var/lib/kisscluster/good/kisscluster.conf"
    install(pair, "node1")
    pair.wait(lambda: not pair.run("node1", f"test -e {copy}", check=False).returncode, SOON, "it has a copy")
    pair.run("node1", f"sed -i '1i newer_setting = 30' {CONFIG} {copy}")
    output = install(pair, "node1", LAST)
    assert "does not understand the configuration" in output and "newer_setting" in output


@pytest.mark.parametrize("commit", OLDER)
def test_older_pair_refuses_the_upgrade_while_it_runs_and_keeps_files_and_hardware_when_stopped(
        pair: ContainerPair) -> None:
    files = {node: stored_files(pair, node) for node in NODES}
    machines = {vm: hardware(pair, vm, VMS[vm].home) for vm in GUESTS}
    began = time.monotonic()
    assert_refused(pair, "node1", f"this node has version {release_of(pair, 'node1')},")
    wait_until_ready(pair)
    # The prerm of the second 0.1 takes DRBD's helper away, and the first 0.1 has none
    helper = "test ! -e /usr/libexec/kisscluster/drbdadm || grep /kisscluster/ $KC_USERMODE_HELPER"
    pair.wait(lambda: not pair.run("node1", helper, check=False).returncode, SOON, "DRBD has our helper")
    assert_undisturbed(pair, began)

    upgrade_stopped(pair)
    assert_boots_with(pair, machines)
    wait_until_ready(pair)
    assert_files_kept(pair, files)
    for vm in GUESTS:
        assert_no_write_lost(pair, vm, other(VMS[vm].home))


@pytest.mark.parametrize("commit", [OLDER[0], OLDER[-1]])
def test_older_pair_upgrades_by_way_of_the_last_release_on_both_nodes(pair: ContainerPair) -> None:
    began, version = time.monotonic(), release_of(pair, "node2")
    install(pair, "node1", LAST)
    pair.wait(lambda: state_file(pair, "node1", "peer/local/fit"), SOON, "node1 hears its peer")
    assert_refused(pair, "node1", f"the peer has version {version},")
    pair.run("node2", "systemctl stop kisscluster.target kc-heartbeat")
    assert_refused(pair, "node2", f"this node has version {version},")  # its guest still runs
    pair.run("node2", "systemctl start kisscluster.target")
    install(pair, "node2", LAST)
    wait_until_ready(pair)
    for node in NODES:
        upgrade(pair, node)
    wait_until_ready(pair)
    assert_undisturbed(pair, began)


def assert_both_hold_with_an_alarm(pair: ContainerPair) -> None:
    assert pair.run("node1", "kc-check", check=False).returncode == CRITICAL
    watched = time.monotonic()
    while time.monotonic() < watched + WATCHED:
        assert state_file(pair, "node1", "decision").startswith("hold")
        assert state_file(pair, "node2", "decision").startswith(("hold", "home"))


def assert_guests_stayed_whole_and_can_migrate(pair: ContainerPair, began: float) -> None:
    for vm in GUESTS:
        assert {dot.node for dot in pair.dots(vm).after(began)} == {VMS[vm].home}
        assert_no_write_lost(pair, vm, other(VMS[vm].home))
    migrate(pair, "web1", "node1")


@pytest.mark.parametrize("commit", ["ab627d72", "ef8c5f74"], ids=["0.6", "0.8"])
def test_new_node_beside_an_older_peer_raises_an_alarm_and_takes_no_guest_until_that_has_the_last_release(
        pair: ContainerPair) -> None:
    """Only node1 is stopped and upgraded. Then each node runs its own guest."""
    def has_alarm() -> bool:
        return STEP in pair.run("node1", "kc-status", check=False).stdout

    began = time.monotonic()
    upgrade_stopped(pair, ["node1"])
    pair.wait(has_alarm, SOON, "node1 names the step")
    pair.wait(lambda: runs(pair, "web1", "node1"), SOON, "web1 has booted")
    mark(pair, "node1", "web1")
    assert STEP in pair.nodes["node1"].run("! kc-migrate web1").stderr
    watched = time.monotonic()
    assert_both_hold_with_an_alarm(pair)

    install(pair, "node2", LAST)
    wait_until_ready(pair)
    assert not has_alarm()
    assert_undisturbed(pair, watched)
    assert_guests_stayed_whole_and_can_migrate(pair, began)


@pytest.mark.parametrize("commit", ["26c90a7"], ids=["0.1"])
def test_new_node_that_cannot_read_its_peers_heartbeat_waits_until_that_has_the_last_release(
        pair: ContainerPair) -> None:
    """Only node1 is stopped and upgraded. Its disks connect only once the peer has reported its copies."""
    began = time.monotonic()
    with pytest.raises(CommandError, match=r"kc-vm-start web1.*: exit 75"):
        upgrade_stopped(pair, ["node1"])
    assert STEP in pair.run("node1", "kc-status", check=False).stdout
    assert_both_hold_with_an_alarm(pair)
    assert not runs(pair, "web1", "node1")

    install(pair, "node2", LAST)
    wait_until_ready(pair)
    assert marked(pair, "node2", "web2")
    for vm in GUESTS:
        pair.wait(wrote_since(pair, vm, time.monotonic(), VMS[vm].home), SOON, f"{vm} writes")
    assert_guests_stayed_whole_and_can_migrate(pair, began)


def test_cloud_guest_of_0_7_keeps_its_devices_and_seed_in_the_upgrade_of_the_stopped_pair() -> None:
    """wiki is created afterwards. The guests boot no system."""
    def create(vm: str, address: str) -> set[str]:
        entry = f"cloud_init: {{address: {address}/24, ssh_keys: []}}"
        text = f"node: node1\ndisks: [4M, 1M]\nimport:\n- {{file: /root/image.raw, format: raw}}\n- {entry}\n"
        pair.write("node1", f"{DEFINITIONS}/vm/{vm}.yml", text)
        assert "runs on node1" in configure(pair, "node1")
        return hardware(pair, vm, "node1")

    def stored() -> list[str]:
        files = f"cat /etc/kisscluster/vm/shop.conf; head -c 1M {container_root.DISKS}/shop.1 | sha256sum"
        return [pair.run(node, files).stdout for node in NODES]

    with closing(ContainerPair(package.released("1a27b63a"), ["cloud-image-utils"])) as pair:
        renew_without_guests(pair)
        pair.run("node1", "yes | head -c 1M > /root/image.raw")
        pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
        machine, before = create("shop", "192.0.2.30"), stored()
        upgrade_stopped(pair)
        pair.wait(lambda: not any(pair.run(node, "kc-status -q", check=False).returncode for node in NODES),
                  2 * SOON, "the pair is healthy")
        assert not re.search(r"shop(\.yml)?:", configure(pair, "node1")) and stored() == before
        for node in NODES:
            assert hardware(pair, "shop", node) == machine
            migrate(pair, "shop", node)
        assert "serial=disk" not in str(machine) and "serial=disk1" in str(create("wiki", "192.0.2.32"))
