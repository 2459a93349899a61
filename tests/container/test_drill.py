"""kc-drill on two containers: it passes on a sound pair, finds faults, and never disturbs a real guest."""

from __future__ import annotations

import json
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.bench.container_failover import failover_seconds
from tests.container.checks import assert_no_write_lost
from tests.container.conftest import connected, make_healthy, ready, sample
from tests.container.preparation import drop_in
from tests.container.upgrades import boots, prepare_for_upgrade, upgrade, version
from tests.lab import fence_device, net, setup
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_13, recap
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, slowness

pytestmark = pytest.mark.hours

FIRMWARE = 16.0  # seconds from a reset to the boot: longer than a failover may take
TIMEOUT = 200  # seconds for a drill
PAUSE = 1.5  # seconds that a real guest may pause; a failover takes much longer
LEFTOVERS = ("find /etc/kisscluster /etc/drbd.d /var/lib/kisscluster /dev/drbd/by-res /sys/class/net/ -name '*drill*'"
             " ! -name drilled; find /run/kisscluster/local -name drill -o -name leaving")
FENCES = {node: fence_device.COMMANDS["works"].format(node=node) for node in NODES}
BIOS = "/usr/share/seabios/bios-256k.bin"


def configure(pair: ContainerPair, fences: dict[str, str] | None = None, **changes: object) -> None:
    text = setup.kisscluster_conf(fences, **{**setup.SETTINGS, **changes})
    for node in NODES if fences else ():
        power_on = fence_device.POWER_ON.format(node=node)
        text = text.replace(f"[[{node}]]\n", f'[[{node}]]\n    power_on = "{power_on}"\n')
    for node in NODES:
        pair.write(node, setup.CONFIG, text)
    pair.wait(lambda: ready(pair), 30, "the pair is healthy")


@pytest.fixture
def pair(containers: ContainerPair) -> Iterator[ContainerPair]:
    """A new pair with a power strip. Its nodes need some time to boot."""
    def cut(node: str) -> bool:
        containers.power_off(node)
        return True

    def switch_on(node: str) -> None:
        if not containers.is_on(node):
            containers.power_on(node)

    make_healthy(containers)
    for node in NODES:
        containers.write(node, *setup.LOSETUP)
        containers.nodes[node].firmware = FIRMWARE * slowness()
    power = fence_device.PowerStrip(containers.net, cut, switch_on)
    yield containers
    power.close()
    containers.spoiled = True
    for node in NODES:
        containers.nodes[node].firmware = 0.0


def drill(pair: ContainerPair, options: str = "") -> subprocess.CompletedProcess[str]:
    """Run a drill of node1, and return node2's report."""
    begun = pair.run("node1", f"kc-drill --yes --no-wait {options}", timeout=TIMEOUT, check=False)
    assert begun.returncode == 0, begun.stderr
    return pair.run("node2", "kc-drill --wait", timeout=TIMEOUT, check=False)


def is_clean(pair: ContainerPair) -> bool:
    return connected(pair) and not any(pair.run(node, LEFTOVERS).stdout for node in NODES)


def empty_node1(pair: ContainerPair) -> None:
    pair.run("node1", "kc-standby on --wait", timeout=60)
    pair.wait(lambda: pair.run("node1", "kc-drill -n", check=False).returncode == 0, 20, "a drill may begin")


def add_network(pair: ContainerPair) -> None:
    """A second bridge for web1, on which the nodes have no address. It lasts until a node reboots."""
    first, second = (pair.net.prefix + node for node in NODES)
    net.ip("link", "add", "lan2", "type", "veth", "peer", "name", "lan2", "netns", second, netns=first)
    for node in NODES:
        pair.run(node, "ip link add br1 up type bridge && ip link set lan2 master br1 up")
    for node in NODES:
        pair.write(node, "/etc/kisscluster/vm/web1.conf", setup.vm_conf("web1", bridge="br0, br1"))
    for node in NODES:
        pair.run(node, "kc-quorum")
    same = "cd /run/kisscluster && cmp local/config peer/local/config"
    pair.wait(lambda: not any(pair.run(node, same, check=False).returncode for node in NODES), 20, "both know it")


def assert_guests_undisturbed(pair: ContainerPair, start: float) -> float:
    """The real guests have kept writing on node2. Returns their longest pause."""
    pause = max(pair.dots(vm).longest_pause(start) for vm in VMS)
    assert pause < PAUSE * slowness()
    for vm in VMS:
        assert_no_write_lost(pair, vm, "node2")
    return pause


@pytest.mark.rare
def test_drill_resets_one_node_reports_the_failover_time_and_leaves_the_pair_as_it_was(pair: ContainerPair) -> None:
    configure(pair, failback_after=3)
    for vm, settings in VMS.items():
        mark(pair, settings.home, vm)
    before, start = pair.boots("node1"), time.monotonic()
    done = drill(pair)
    assert done.returncode == 0, done.stderr
    pause = pair.dots("web2").longest_pause(start)
    pair.wait(lambda: is_clean(pair) and ready(pair), 60, "nothing is left, and the standby has ended")
    pair.wait(lambda: pair.dots("web1").after(time.monotonic() - 1, "node1"), 60, "web1 is at home")
    assert pair.boots("node1") == before + 1 and pause < PAUSE * slowness()
    assert all(marked(pair, settings.home, vm) for vm, settings in VMS.items())
    seconds = json.loads(pair.run("node2", "kc-drill --wait --json").stdout)["seconds"]
    for node in NODES:
        assert f"last failover: just now, {seconds} s" in pair.run(node, "kc-status").stdout.replace(
            "1 minute ago", "just now")
        assert f"kisscluster_drill_failover_seconds {seconds}\n" in pair.run(node, "kc-metrics").stdout
    benched = failover_seconds(pair, "node1")
    print(f"drill {seconds} s, bench {benched:.2f} s; web2 paused {pause:.2f} s")
    assert abs(seconds - benched) < 1.0 * slowness()


def test_drill_passes_with_fencing_and_a_second_network(pair: ContainerPair) -> None:
    configure(pair, FENCES)
    empty_node1(pair)
    add_network(pair)
    start = time.monotonic()
    done = drill(pair)
    assert done.returncode == 0, done.stderr
    pair.run("node2", "journalctl -b -t kc-failover -o cat | grep -q 'start kc-drill: .*proven off'")
    pair.wait(lambda: is_clean(pair), 60, "nothing is left")
    pair.run("node1", "kc-standby status")
    print(f"{done.stdout.strip()}; real guests paused {assert_guests_undisturbed(pair, start):.2f} s")


@pytest.mark.rare
def test_status_and_log_show_no_fault_for_a_passing_drill(pair: ContainerPair) -> None:
    since = f"@{time.time():.0f}"
    pair.run("node1", "kc-drill --yes --no-wait", timeout=TIMEOUT)
    watch = "while out=$(kc-status); test -e /run/kisscluster/local/drill; do echo \"$out\"; sleep 0.3; done"
    status = pair.run("node2", watch, TIMEOUT).stdout
    pair.run("node2", "kc-drill --wait")
    pair.wait(lambda: is_clean(pair) and ready(pair), 60, "nothing is left, and the standby has ended")
    log = "".join(pair.run(node, f"kc-log --since {since}").stdout for node in NODES)
    print(*dict.fromkeys(status.splitlines()), log, sep="\n")
    assert "the drill of node1 passed" in log and not re.search("fail(ed|s)|differs|reports:|kc-migrate", log)
    assert "the drill has reset node1" in status and not re.search("is dead|switch it on", status)
    assert set(re.findall("^    (.*)", status, re.M)) == {"kc-drill --wait"}


@pytest.mark.rare
def test_drill_waits_for_a_bridge_with_spanning_tree(pair: ContainerPair) -> None:
    """A new port forwards after 30 seconds, and so does the tap of each guest."""
    empty_node1(pair)
    for node in NODES:
        pair.run(node, "ip link set br0 type bridge forward_delay 1500 stp_state 1")
    done = drill(pair)
    assert done.returncode == 0 and "spanning tree on br0" in done.stderr, done.stderr
    assert 30 < json.loads(pair.run("node2", "kc-drill --wait --json").stdout)["seconds"] < 30 + 15 * slowness()


@pytest.mark.rare
def test_drill_is_inconclusive_if_the_reset_node_is_back_before_a_failover_is_due(pair: ContainerPair) -> None:
    pair.nodes["node1"].firmware = 0.0
    done = drill(pair)
    assert done.returncode == 112 and "was back before a failover was due" in done.stderr
    pair.wait(lambda: is_clean(pair) and ready(pair), 60, "nothing is left, and there is no alarm")


@pytest.mark.rare
@pytest.mark.parametrize(("node", "phase"), [("node1", "resets"), ("node2", "ready")])
def test_killed_drill_leaves_nothing_behind(pair: ContainerPair, node: str, phase: str) -> None:
    """In the phase `resets` the real disks are disconnected. node2 is slowed, so that it does not confirm at once."""
    before, start = pair.boots("node1"), time.monotonic()
    pair.run("node1", "kc-drill --yes --no-wait", timeout=TIMEOUT)
    if node == "node1":
        pair.run("node2", "until test -e /run/kisscluster/peer/local/leaving; do sleep 0.02; done; "
                          "systemctl kill -s STOP kc-drill.service")
    pair.run(node, f"until grep -q {phase} /run/kisscluster/local/drill; do sleep 0.02; done; "
                   "systemctl kill -s KILL kc-drill.service")
    pair.run("node2", "systemctl kill -s CONT kc-drill.service", check=False)
    pair.wait(lambda: is_clean(pair) and ready(pair), 60, "nothing is left, and there is no alarm")
    assert pair.boots("node1") == before and pair.dots("web2").longest_pause(start) < PAUSE * slowness()


class Fault(NamedTuple):
    reason: str  # what the drill reports
    node: str = "node2"
    command: str = ""
    fence: str = ""  # node1's fence command
    switch: str = ""  # a rule in the switch
    rehearsed: bool = False  # kc-rehearse sees it, too
    returns: bool = True


FAULTS = {
    "wrong fence password": Fault("fencing: the fence command on node2 ended with 1",
                                  fence="echo Unable to establish IPMI session >&2; exit 1"),
    "fence device does not answer": Fault("fencing: kc-fence.service on node2 did not start, or the fence command did",
                                          fence="sleep 600"),
    "masked kc-fence": Fault("fencing: kc-fence.service on node2 did not start", fence=FENCES["node1"],
                             command="systemctl mask kc-fence.service"),
    "blocked bridge port": Fault("network: the guest on node1 did not reach node2 through br1",
                                 command="bridge link set dev lan2 state 0"),
    "port security in the switch": Fault("network: the ping address answered the guest on node1, but not on node2",
                                         switch='iifname "node2-prod" ether saddr != 02:00:64:65:32:00 drop'),
    "missing firmware": Fault("QEMU: the guest did not start on node2", command=f"rm {BIOS}", rehearsed=True),
    "damaged firmware": Fault("disk: the guest started on node2, but completed no write",
                              command=f"rm {BIOS} && head -c 256K /dev/zero | tr '\\0' '\\364' > {BIOS}"),
    "hardened guest unit": Fault("QEMU: the guest did not start on node2",
                                 command=drop_in("kc-vm@.service", "PrivateNetwork=yes")),
    "hardened promotion unit": Fault("promotion: ",
                                     command=drop_in("kc-promote@.service", "ReadOnlyPaths=/var/lib/kisscluster")),
    "fence handler not executable": Fault("promotion: ", command="chmod -x /usr/share/kisscluster/bin/kc-fence-peer"),
    "not started at boot": Fault("return: node1 was not back ", "node1",
                                 "systemctl disable kisscluster.target", returns=False),
}


@pytest.mark.parametrize("name", sample(FAULTS, "wrong fence password", "blocked bridge port"))
def test_drill_of_a_pair_with_a_hidden_fault_fails_and_names_the_step_that_failed(
        pair: ContainerPair, name: str) -> None:
    fault = FAULTS[name]
    if fault.fence:
        configure(pair, {**FENCES, "node1": fault.fence}, fence_timeout=0)
    empty_node1(pair)
    if "lan2" in fault.command:
        add_network(pair)
    if fault.command:
        pair.run(fault.node, fault.command)
    if fault.switch:  # the real guests send no frames
        pair.net.run("nft", f"add table bridge fault; add chain bridge fault in {{ type filter hook prerouting "
                            f"priority 0; }}; add rule bridge fault in {fault.switch}")
    try:
        start = time.monotonic()
        status = json.loads(pair.run("node2", "kc-status --json", check=False).stdout)
        shown = [one["topic"] for one in status["problems"]]
        boot = pair.nodes["node1"].firmware + 15 * slowness()  # a healthy node would be back by then
        done = drill(pair, "" if fault.returns else f"--timeout {boot:.0f}")
    finally:
        with suppress(subprocess.CalledProcessError):
            pair.net.run("nft", "add table bridge fault; delete table bridge fault")
    assert done.returncode == 1 and f"the drill failed: {fault.reason}" in done.stderr, done.stderr
    pause = assert_guests_undisturbed(pair, start)
    for node in NODES if fault.returns else NODES[1:]:
        alarm = f"kc-status | grep -F 'the drill of node1 failed: {fault.reason}'"
        pair.wait(lambda: not pair.run(node, alarm, check=False).returncode, 30, f"{node} shows it")  # noqa: B023
    pair.wait(lambda: not fault.returns or is_clean(pair), 60, "nothing is left")
    rehearsed = pair.run(fault.node, "kc-rehearse web1", check=False).returncode
    assert (rehearsed, shown) == (fault.rehearsed, ["unfit"]), "kc-status showed only the standby"
    print(f"{name}: {done.stderr.strip()}; real guests paused {pause:.2f} s")


@pytest.mark.rare
def test_drill_adds_at_most_a_minute_to_the_upgrade_playbook(pair: ContainerPair, tmp_path: Path) -> None:
    """The playbook runs a drill when asked, and from then on by default."""
    control, seconds = prepare_for_upgrade(pair, tmp_path), list[float]()
    for options, drills in (([], False), (["-e", "upgrade_drill=true"], True), ([], True)):
        if seconds:
            pair.run("node2", "kc-migrate web1", timeout=60)
        control.wait_until_healthy(30)
        before, start = boots(control), time.monotonic()
        output = upgrade(control, "--limit", "node1", *options)
        seconds.append(time.monotonic() - start)
        assert boots(control) == [before[0] + 1, before[1]] and ("the drill of node1 passed" in output) == drills
        assert ("last failover" in pair.run("node1", "kc-status").stdout) == drills
    print(f"one node without the drill: {seconds[0]:.0f} s, with it: {seconds[1]:.0f} s")
    assert seconds[1] - seconds[0] < 60


@pytest.mark.rare
def test_upgrade_playbook_stops_after_a_failed_drill(pair: ContainerPair, tmp_path: Path) -> None:
    configure(pair, {**FENCES, "node1": "false"}, fence_timeout=5)
    control = prepare_for_upgrade(pair, tmp_path)
    for node in NODES:
        control.offer(node, "2")
    before = boots(control)
    output = upgrade(control, expect=2, program=DEBIAN_13, upgrade_drill=True)
    assert "the drill failed: fencing: the fence command on node2 ended with 1" in output
    assert boots(control) == [before[0] + 1, before[1]] and not recap(output)["node2"]["changed"]
    assert [version(control, node, "kc-lab") for node in NODES] == ["2", "1"]
    pair.run("node1", "kc-standby status && kc-standby off")
    pair.run("node2", "kc-drill --dismiss")
    control.wait_until_healthy(30)
