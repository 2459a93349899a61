"""Power, network and disk faults on the container pair, with real systemd, networks and guests."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from kisscluster.base.decision_reasons import ALONE
from tests.container.checks import (
    MAX_PAUSE,
    assert_no_write_lost,
    assert_ran_at_home,
    state_file,
    wait_for_decision,
    wrote_since,
)
from tests.container.conftest import make_healthy
from tests.lab.container import ContainerPair
from tests.lab.net import ip, mac
from tests.lab.pair import INTERFACES, NETWORKS, NODES, PRODUCTION, VMS, other

DEADTIME = 3.0
CHAIN = {"kc-heartbeat": "the peer is silent\n", "kc-quorum": "kc-quorum: decision: all: ",
         "kc-failover": "kc-failover: start {vm}: ", "kc-promote": "kc-promote: {vm}: ",
         "kc-vm-start": "kc-vm-start: {vm}: "}
QUORUM = "/run/systemd/system/kc-quorum.service"


def is_even(pair: ContainerPair, node: str, vm: str) -> bool:
    """Does the node know that both copies are equal, so that it could run the guest alone?"""
    return pair.run(node, f"test -e /run/kisscluster/even/{vm}", check=False).returncode == 0


def test_healthy_pair_runs_and_mirrors_each_guest_at_home(cluster: ContainerPair) -> None:
    for vm, settings in VMS.items():
        assert_no_write_lost(cluster, vm, settings.home)
        assert_no_write_lost(cluster, vm, other(settings.home))
    wait_for_decision(cluster, "home ")
    assert cluster.run("node1", "systemctl --failed --plain --no-legend").stdout == ""


def test_killing_the_heartbeat_ten_times_disturbs_no_guest(cluster: ContainerPair) -> None:
    start = time.monotonic()
    for _ in range(10):
        cluster.run("node1", "systemctl kill -s KILL kc-heartbeat.service", check=False)
        time.sleep(0.25)
    cluster.wait(lambda: cluster.run("node1", "systemctl is-active kc-heartbeat", check=False).returncode == 0,
                 10, "kc-heartbeat is restarted")
    for vm in VMS:
        assert_ran_at_home(cluster, vm, start, MAX_PAUSE)
    wait_for_decision(cluster, "home ")


@pytest.mark.hours  # CI has the scenario switch-dead, and a lost LAN below
def test_failure_of_the_lan_switch_moves_no_guest(cluster: ContainerPair) -> None:
    """Neither node has a LAN, so a migration would gain nothing."""
    start = time.monotonic()
    cluster.switch(False)
    wait_for_decision(cluster, "home the LAN between the nodes is down")
    cluster.switch(True)
    wait_for_decision(cluster, "home both nodes are healthy")
    for vm in VMS:
        assert_ran_at_home(cluster, vm, start, MAX_PAUSE)


@pytest.mark.hours  # CI has this in the simulator
def test_ping_address_that_stops_answering_moves_no_guest(cluster: ContainerPair) -> None:
    start = time.monotonic()
    cluster.net.ping_address(False)
    wait_for_decision(cluster, "home the ping address does not answer")
    cluster.net.ping_address(True)
    for vm in VMS:
        assert_ran_at_home(cluster, vm, start, MAX_PAUSE)


def test_guests_stay_at_home_without_the_storage_link_and_resync_afterwards(cluster: ContainerPair) -> None:
    """Writes freeze for about a second, until the peer yields."""
    start = time.monotonic()
    cluster.cable("node1", "storage", False)
    cluster.wait(lambda: state_file(cluster, "node2", "drbd/web1").startswith("WFConnection"), 8, "DRBD notices")
    for vm, settings in VMS.items():
        cluster.wait(wrote_since(cluster, vm, time.monotonic() + 0.2, settings.home), 8, f"{vm} continues")
    for vm in VMS:
        assert_ran_at_home(cluster, vm, start, 6.0)
        assert cluster.run(VMS[vm].home, f"test -e /var/lib/kisscluster/ahead/{vm}", check=False).returncode == 0
    cluster.cable("node1", "storage", True)
    for vm in VMS:
        cluster.wait(lambda vm=vm: "Connected" in state_file(cluster, "node1", f"drbd/{vm}")
                     and state_file(cluster, "node1", f"drbd/{vm}").endswith("UpToDate/UpToDate r"),
                     10, f"{vm} in sync")
        cluster.wait(lambda vm=vm: cluster.run(
            VMS[vm].home, f"test -e /var/lib/kisscluster/ahead/{vm}", check=False).returncode, 8, "no copy is ahead")
        assert_no_write_lost(cluster, vm, other(VMS[vm].home))


def test_guest_keeps_running_on_the_peers_copy_when_its_disk_fails(cluster: ContainerPair) -> None:
    """kc-status reports the disk. Without maintenance, the guest could have migrated within a second."""
    cluster.run("node1", "kc-maintenance on")
    start = time.monotonic()
    cluster.run("node1", "drbdadm detach web1")  # the stand-in takes it for an error of the disk
    cluster.wait(lambda: "Diskless/UpToDate" in state_file(cluster, "node1", "drbd/web1"), 5, "kc-heartbeat notices")
    cluster.wait(wrote_since(cluster, "web1", time.monotonic() + 2, "node1"), 5, "web1 continues")
    assert_ran_at_home(cluster, "web1", start, MAX_PAUSE)
    assert_no_write_lost(cluster, "web1", "node2")
    assert "Diskless" in cluster.run("node1", "kc-status", check=False).stdout
    cluster.run("node1", "kc-maintenance off")


def test_guest_moves_to_the_peer_when_its_node_loses_the_lan(cluster: ContainerPair) -> None:
    """The peer's own guest is not disturbed."""
    start = time.monotonic()
    cluster.cable("node1", "production", False)
    took = cluster.wait(wrote_since(cluster, "web1", start, "node2"), 40, "web1 runs on node2")
    print(f"LAN cable: first dot after {took:.2f} s")
    cluster.wait(lambda: "UpToDate/UpToDate" in state_file(cluster, "node2", "drbd/web1"), 5, "mirrored all the time")
    assert_no_write_lost(cluster, "web1", "node2")
    assert_ran_at_home(cluster, "web2", start, MAX_PAUSE)


def break_quorum(pair: ContainerPair, node: str, how: str) -> None:
    """systemd sends only SIGCONT to the unkillable one, and tries that after two seconds."""
    hanging = "ExecStart=\nExecStart=/usr/bin/flock /run/kisscluster/lock/_quorum sleep 100\n"
    settings = {"failing": "ExecStart=\nExecStart=/usr/bin/false\n", "hanging": hanging,
                "unkillable": f"{hanging}RuntimeMaxSec=2s\nKillSignal=SIGCONT\nFinalKillSignal=SIGCONT\n"}
    if how == "masked":
        pair.run(node, "systemctl mask --runtime kc-quorum.service")
    else:
        pair.write(node, f"{QUORUM}.d/broken.conf", f"[Service]\n{settings[how]}")
        pair.run(node, "systemctl daemon-reload")


def mend_quorum(pair: ContainerPair, node: str) -> None:
    pair.run(node, f"rm -rf {QUORUM} {QUORUM}.d; systemctl daemon-reload; systemctl restart kc-quorum.service")


def wait_for_lull(pair: ContainerPair, node: str) -> None:
    """Wait for the end of a periodic run. One that is under way at the peer's death may act before the count."""
    last = "cd /run/kisscluster; find links peer drbd -follow -newermt '-3 seconds'; cat last/kc-failover"
    seen = [pair.run(node, last, check=False).stdout.split()]

    def has_run_calmly() -> bool:
        seen.append(pair.run(node, last, check=False).stdout.split())
        return len(seen[-1]) == 1 and seen[-1] != seen[-2][-1:]
    pair.wait(has_run_calmly, 30, f"{node} is calm")


@pytest.mark.hours  # CI has one that hangs in the next test, and a masked one in the simulator
@pytest.mark.parametrize("how", ["masked", "failing", "unkillable"])
def test_guests_fail_over_with_a_broken_kc_quorum(cluster: ContainerPair, how: str) -> None:
    cluster.spoiled = True
    break_quorum(cluster, "node2", how)
    cluster.run("node2", "systemctl start kc-failover.service")
    start = time.monotonic()
    cluster.power_off("node1")
    cluster.wait(wrote_since(cluster, "web1", start, "node2"), 15, "web1 runs on node2")
    print(f"{how}: first dot after {cluster.dots('web1').after(start, 'node2')[0].time - start:.2f} s")
    assert_no_write_lost(cluster, "web1", "node2")


def chain_in_journal(pair: ContainerPair, node: str, vm: str, since: float) -> list[str]:
    """The programs that have logged their part in the guest's failover, in the order of their first such line."""
    log = pair.run(node, f"journalctl --sync; journalctl -q -o cat --since @{since:.3f}").stdout
    places = {program: log.find(line.format(vm=vm)) for program, line in CHAIN.items()}
    return sorted((program for program in CHAIN if places[program] >= 0), key=places.__getitem__)


def test_guests_fail_over_when_either_node_loses_power(
        cluster: ContainerPair, record_property: Callable[[str, object], None]) -> None:
    """They boot on the peer after about `deadtime`. The node then returns and resyncs.

    During the second failover kc-quorum hangs.
    """
    for victim, vm in (("node1", "web1"), ("node2", "web2")):
        survivor, hangs = other(victim), victim == "node2"
        if hangs:
            break_quorum(cluster, survivor, "hanging")
        else:
            wait_for_lull(cluster, survivor)
        start, since = time.monotonic(), time.time()
        cluster.power_off(victim)
        cluster.wait(wrote_since(cluster, vm, start, survivor), 15, f"{vm} runs on {survivor}")
        took = cluster.dots(vm).after(start, survivor)[0].time - start
        print(f"power loss of {victim}: first dot after {took:.2f} s (deadtime {DEADTIME} s)")
        record_property(f"first_dot_after_{victim}", round(took, 2))
        expected = [program for program in CHAIN if not (hangs and program == "kc-quorum")]
        assert chain_in_journal(cluster, survivor, vm, since) == expected
        mend_quorum(cluster, survivor)
        for name in VMS:
            cluster.wait(wrote_since(cluster, name, time.monotonic() + 0.5, survivor), 5, f"{name} keeps running")
            assert_no_write_lost(cluster, name, survivor)
        cluster.power_on(victim)
        for name in VMS:
            cluster.wait(lambda name=name, victim=victim: is_even(cluster, victim, name), 20, "resync")
        moved = time.monotonic()
    for vm in VMS:
        cluster.wait(wrote_since(cluster, vm, moved + 0.5, "node1"), 5, f"{vm} stays where it is")
        assert_no_write_lost(cluster, vm, "node2")


@contextmanager
def card_answers(pair: ContainerPair, node: str) -> Iterator[None]:
    """Plug in another machine with the node's MAC and IP address, as Intel AMT has them."""
    netns, port = f"{pair.net.prefix}card", "card"
    ip("netns", "add", netns)
    try:
        ip("link", "add", port, "type", "veth", "peer", "name", "eth", "netns", netns, netns=pair.net.netns)
        ip("link", "set", port, "master", INTERFACES["production"], "up", netns=pair.net.netns)
        ip("link", "set", "eth", "address", mac(node, "production"), "up", netns=netns)
        ip("address", "add", f"{PRODUCTION[node]}/24", "dev", "eth", netns=netns)
        yield
    finally:
        ip("netns", "delete", netns)


@pytest.mark.hours
def test_network_card_that_answers_for_a_dead_node_blocks_only_the_first_failover(cluster: ContainerPair) -> None:
    """kc-status asks for a confirmation. After that, node2 remembers that this card always answers."""
    kept = "/var/lib/kisscluster/card/production"
    address = mac("node1", "production")

    def is_kept(line: str) -> Callable[[], bool]:
        return lambda: cluster.run("node2", f"cat {kept}", check=False).stdout.strip() == line

    def is_named() -> bool:
        return "node1 may be off: a network card" in cluster.run("node2", "kc-status", check=False).stdout
    cluster.wait(is_kept(address), 20, "node1's card is kept")
    for known in (False, True):
        start = time.monotonic()
        cluster.power_off("node1")
        with card_answers(cluster, "node1"):
            if not known:
                cluster.wait(is_named, 10, "kc-status names it")
                assert not cluster.dots("web1").after(start + 0.5, "node2")
                cluster.run("node2", "kc-fence --confirm")
            cluster.wait(wrote_since(cluster, "web1", start, "node2"), 15, "web1 runs on node2")
            cluster.wait(is_kept(f"{address} always"), 20, "the card is known")
            cluster.run("node2", "systemctl restart kc-heartbeat.service")
        cluster.power_on("node1")
        for name in VMS:
            cluster.wait(lambda name=name: is_even(cluster, "node1", name), 30, "resync")
        cluster.run("node2", "kc-migrate web1", timeout=60)
        cluster.wait(wrote_since(cluster, "web1", time.monotonic(), "node1"), 15, "web1 is at home")


def test_unprivileged_user_cannot_block_a_failover_with_locks(cluster: ContainerPair) -> None:
    """The user locks every readable state file, and tries the lock files by name."""
    home, survivor = VMS["web1"].home, other(VMS["web1"].home)
    locks = "lock/{_failover,_quorum,_fence,web1,fence-web1}"
    held = (f"cd /run/kisscluster; for file in {locks} $(find . /var/lib/kisscluster -readable ! -type l ! -type s); "
            "do flock $file sleep 300 2>/dev/null & done; wait")
    user = "setpriv --reuid=daemon --regid=daemon --clear-groups bash -c"
    cluster.run(survivor, f"systemd-run --quiet --unit=held -- {user} {shlex.quote(held.replace('$', '$$'))}")
    cluster.wait(lambda: "sleep 300" in cluster.run(survivor, "ps -u daemon -o args", check=False).stdout, 5, "locks")
    start = time.monotonic()
    cluster.power_off(home)
    cluster.wait(wrote_since(cluster, "web1", start, survivor), 8, f"web1 runs on {survivor}")
    cluster.run(survivor, "systemctl is-active held && systemctl stop held")
    cluster.power_on(home)


def test_hung_node_resets_itself_when_it_wakes_after_a_failover(containers: ContainerPair) -> None:
    """Its guest already runs on the peer, and no write is lost."""
    cluster = containers
    make_healthy(cluster)  # an earlier test's power loss can leave a write without its dot
    boots, start = cluster.nodes["node1"].boots, time.monotonic()
    cluster.pause("node1")
    cluster.wait(lambda: not cluster.dots("web1").after(time.monotonic() - 1, "node1"), 5, "the last dot has arrived")
    # the pause may fall between a mirrored write and its dot, which then comes after the wake
    owed = 1 if len(cluster.dots("web1")) < cluster.counter("node2", "web1") else 0
    cluster.wait(wrote_since(cluster, "web1", start, "node2"), 15, "web1 runs on node2")
    woken = time.monotonic()
    cluster.resume("node1")
    cluster.wait(lambda: cluster.nodes["node1"].boots > boots, 20, "node1 resets itself")
    assert len(cluster.dots("web1").after(woken, "node1")) <= owed
    cluster.wait(wrote_since(cluster, "web1", time.monotonic(), "node2"), 5, "web1 continues")
    assert_no_write_lost(cluster, "web1", "node2")


@pytest.mark.hours  # CI has the reset above, the isolation in net/test_heartbeat, and both in the simulator
def test_isolated_node_freezes_its_guest_and_resets_itself_on_reconnection(cluster: ContainerPair) -> None:
    boots, start = cluster.nodes["node1"].boots, time.monotonic()
    for network in NETWORKS:
        cluster.silence("node1", network, True)
    took = cluster.wait(wrote_since(cluster, "web1", start, "node2"), 15, "web1 runs on node2")
    assert not cluster.dots("web1").after(start + took, "node1"), "the isolated node still acknowledged a write"
    cluster.wait(lambda: state_file(cluster, "node1", "decision") == f"hold {ALONE}", 15, "node1 decides hold")
    for network in NETWORKS:
        cluster.silence("node1", network, False)
    cluster.wait(lambda: cluster.nodes["node1"].boots > boots, 20, "node1 resets itself")
    assert_no_write_lost(cluster, "web1", "node2")


@pytest.mark.hours  # CI has the scenario a-stale-copy-is-accepted-by-a-human, and the lost storage link above
def test_stale_copy_is_not_started_after_the_node_with_the_newer_one_dies(cluster: ContainerPair) -> None:
    """kc-status explains how to accept the loss.

    When the survivor also loses power and returns alone, it starts only the guest whose newer copy it has.
    """
    cluster.cable("node1", "storage", False)
    cluster.wait(lambda: cluster.run("node1", "test -e /var/lib/kisscluster/ahead/web1", check=False).returncode == 0,
                 10, "node1 continues alone")
    cluster.wait(lambda: "Outdated" in state_file(cluster, "node2", "drbd/web1"), 10, "node2's copy is outdated")
    start = time.monotonic()
    cluster.power_off("node1")
    cluster.wait(lambda: state_file(cluster, "node2", "decision").startswith("all "), 15, "node2 takes all")
    status = cluster.run("node2", "kc-status", check=False)
    assert "! web1: may run on node1" in status.stdout and "were last in sync" in status.stdout
    cluster.wait(wrote_since(cluster, "web2", time.monotonic(), "node2"), 5, "web2 still runs")
    cluster.power_off("node2")
    cluster.power_on("node2")
    cluster.wait(wrote_since(cluster, "web2", time.monotonic(), "node2"), 15, "web2 runs alone")
    cluster.wait(wrote_since(cluster, "web2", time.monotonic() + 1, "node2"), 5, "web2 keeps running")
    assert_no_write_lost(cluster, "web2", "node2")
    assert not cluster.dots("web1").after(start + 0.5)


def wait_for_status(pair: ContainerPair, text: str) -> None:
    """Wait until kc-status prints that text on both nodes."""
    for node in NODES:
        pair.wait(lambda node=node: text in pair.run(node, "kc-status", check=False).stdout, 15, f"{node}: {text}")


@pytest.mark.hours
def test_syntax_error_in_one_drbd_file_does_not_block_the_failover_of_other_guests(cluster: ContainerPair) -> None:
    """drbdadm reads all files before it acts. Both nodes report the error beforehand."""
    cluster.run("node2", "sed -i 's/protocol C;/protocol C/' /etc/drbd.d/web2.res")
    wait_for_status(cluster, "/etc/drbd.d/web2.res:3: Parse error: ';' expected")
    start = time.monotonic()
    cluster.power_off("node1")
    cluster.wait(wrote_since(cluster, "web1", start, "node2"), 15, "web1 runs on node2")
    assert_no_write_lost(cluster, "web1", "node2")
    cluster.run("node2", "sed -i 's/protocol C$/protocol C;/' /etc/drbd.d/web2.res && kc-adjust -v web2")
    cluster.wait(wrote_since(cluster, "web2", time.monotonic(), "node2"), 8, "web2 runs once its file is fixed")


@pytest.mark.hours  # CI has the test above, and this name in lab/test_drbd_standin
def test_host_name_with_a_domain_does_not_block_a_failover(cluster: ContainerPair) -> None:
    """DRBD compares the whole host name with the names in its files."""
    cluster.run("node1", "hostname node1.example.com")
    wait_for_status(cluster, "the host name is node1.example.com")
    start = time.monotonic()
    cluster.power_off("node2")
    cluster.wait(wrote_since(cluster, "web2", start, "node1"), 15, "web2 runs on node1")
    cluster.wait(wrote_since(cluster, "web1", time.monotonic(), "node1"), 8, "web1 continues")
    for vm in VMS:
        assert_no_write_lost(cluster, vm, "node1")


@pytest.mark.hours  # unit/hypervisor checks the taps and the command line
def test_guest_with_several_network_queues_migrates_live(cluster: ContainerPair) -> None:
    """Each node must create its tap device with those queues."""
    file = "/etc/kisscluster/vm/web1.conf"
    before = cluster.read("node1", file)

    def restart(text: str) -> None:
        for node in NODES:
            cluster.write(node, file, text)
        cluster.run("node1", "kc-vm-stop web1 && kc-vm-start web1", timeout=60)

    restart(before.replace("cpus = 1", "cpus = 2") + "hardware = 4\n")
    for node in ("node2", "node1"):
        cluster.run(other(node), "kc-migrate web1", timeout=60)
        cluster.wait(wrote_since(cluster, "web1", time.monotonic(), node), 15, f"web1 runs on {node}")
        line = cluster.run(node, "tr '\\0' ' ' < /proc/$(systemctl show -P MainPID kc-vm@web1)/cmdline").stdout
        assert "-incoming" in line and "queues=2" in line
    restart(before)
