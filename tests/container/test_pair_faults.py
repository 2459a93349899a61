"""The faults of the design's table, in the container pair: real systemd, real networks, real guests."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import pytest

from tests.container.checks import CALM, both_decide, both_read_it, fact, nothing_lost, since, steady
from tests.lab.container import ContainerPair
from tests.lab.net import ip, mac
from tests.lab.pair import INTERFACES, NETWORKS, NODES, PRODUCTION, VMS, other
from tests.lab.setup import vm_conf

DEADTIME = 3.0


def even(pair: ContainerPair, node: str, vm: str) -> bool:
    """Does the node know that both copies are the same, so that it could go on alone?"""
    return pair.run(node, f"test -e /run/kisscluster/even/{vm}", check=False).returncode == 0


def test_healthy(cluster: ContainerPair) -> None:
    """Every guest at home, both copies the same, nobody complains."""
    for vm, settings in VMS.items():
        nothing_lost(cluster, vm, settings.home)
        nothing_lost(cluster, vm, other(settings.home))
    both_decide(cluster, "home ")
    assert cluster.run("node1", "systemctl --failed --plain --no-legend").stdout == ""


def test_heartbeat_killed_ten_times(cluster: ContainerPair) -> None:
    """A crash of ours is no reason to touch a guest."""
    start = time.monotonic()
    for _ in range(10):
        cluster.run("node1", "systemctl kill -s KILL kc-heartbeat.service", check=False)
        time.sleep(0.25)
    for vm in VMS:
        steady(cluster, vm, start, CALM)
    both_decide(cluster, "home ")


def test_switch_dead(cluster: ContainerPair) -> None:
    """Nobody has a LAN: nothing is gained by moving."""
    start = time.monotonic()
    cluster.switch(False)
    both_decide(cluster, "home the production link is down")
    cluster.switch(True)
    both_decide(cluster, "home both nodes are healthy")
    for vm in VMS:
        steady(cluster, vm, start, CALM)


def test_ping_address_silent(cluster: ContainerPair) -> None:
    """A lost ping alone moves nothing."""
    start = time.monotonic()
    cluster.net.ping_address(False)
    both_decide(cluster, "home the ping address does not answer")
    cluster.net.ping_address(True)
    for vm in VMS:
        steady(cluster, vm, start, CALM)


def test_storage_cable_out_and_in(cluster: ContainerPair) -> None:
    """Writes freeze until the other node yields, about a second; then everything goes on at home."""
    start = time.monotonic()
    cluster.cable("node1", "storage", False)
    cluster.wait(lambda: fact(cluster, "node2", "drbd/web1").startswith("WFConnection"), 8, "DRBD notices")
    for vm, settings in VMS.items():
        cluster.wait(since(cluster, vm, time.monotonic() + 0.2, settings.home), 8, f"{vm} goes on")
    for vm in VMS:
        steady(cluster, vm, start, 6.0)
        assert cluster.run(VMS[vm].home, f"test -e /var/lib/kisscluster/ahead/{vm}", check=False).returncode == 0
    cluster.cable("node1", "storage", True)
    for vm in VMS:
        cluster.wait(lambda vm=vm: "Connected" in fact(cluster, "node1", f"drbd/{vm}")  # type: ignore[misc]
                     and fact(cluster, "node1", f"drbd/{vm}").endswith("UpToDate/UpToDate r"), 10, f"{vm} in sync")
        cluster.wait(lambda vm=vm: cluster.run(  # type: ignore[misc]
            VMS[vm].home, f"test -e /var/lib/kisscluster/ahead/{vm}", check=False).returncode, 8, "nobody is ahead")
        nothing_lost(cluster, vm, other(VMS[vm].home))


def test_disk_fails(cluster: ContainerPair) -> None:
    """The guest runs on over the network, and kc-status tells."""
    start = time.monotonic()
    cluster.run("node1", "drbdadm detach web1")  # the stand-in takes it for an error of the disk
    cluster.wait(lambda: "Diskless/UpToDate" in fact(cluster, "node1", "drbd/web1"), 5, "kc-heartbeat notices")
    cluster.wait(since(cluster, "web1", time.monotonic() + 2, "node1"), 5, "web1 goes on")
    steady(cluster, "web1", start, CALM)
    nothing_lost(cluster, "web1", "node2")
    assert "Diskless" in cluster.run("node1", "kc-status", check=False).stdout


def test_production_cable_of_the_home(cluster: ContainerPair) -> None:
    """A guest whose LAN is gone goes where there is one; the other node's guests are not touched."""
    for node in NODES:
        cluster.write(node, "/etc/kisscluster/vm/web1.conf", vm_conf("web1", stop_timeout=1))
    both_read_it(cluster)
    start = time.monotonic()
    cluster.cable("node1", "production", False)
    took = cluster.wait(since(cluster, "web1", start, "node2"), 40, "web1 runs on node2")
    print(f"production cable: first dot after {took:.2f} s")
    cluster.wait(lambda: "UpToDate/UpToDate" in fact(cluster, "node2", "drbd/web1"), 5, "mirrored all the time")
    nothing_lost(cluster, "web1", "node2")
    steady(cluster, "web2", start, CALM)


def test_power_loss_of_each_in_turn(cluster: ContainerPair, record_property: Callable[[str, object], None]) -> None:
    """The guests of a dead node boot on the other one about deadtime later; it comes back and resyncs."""
    for victim, vm in (("node1", "web1"), ("node2", "web2")):
        survivor, start = other(victim), time.monotonic()
        cluster.power_off(victim)
        cluster.wait(since(cluster, vm, start, survivor), 15, f"{vm} runs on {survivor}")
        took = cluster.dots(vm).after(start, survivor)[0].time - start
        print(f"power loss of {victim}: first dot after {took:.2f} s (deadtime {DEADTIME} s)")
        record_property(f"first_dot_after_{victim}", round(took, 2))
        for name in VMS:
            cluster.wait(since(cluster, name, time.monotonic() + 0.5, survivor), 5, f"{name} goes on running")
            nothing_lost(cluster, name, survivor)
        cluster.power_on(victim)
        for name in VMS:
            cluster.wait(lambda name=name, victim=victim: even(cluster, victim, name), 20, "resync")  # type: ignore[misc]
        moved = time.monotonic()
    for vm in VMS:
        cluster.wait(since(cluster, vm, moved + 0.5, "node1"), 5, f"{vm} stays where it is")
        nothing_lost(cluster, vm, "node2")


@contextmanager
def card_answers(pair: ContainerPair, node: str) -> Iterator[None]:
    """Another machine at the switch, with its hardware address and its IP address, as Intel AMT has both."""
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


@pytest.mark.long(minutes=1)
def test_a_card_that_answers_for_a_dead_node_holds_up_one_takeover(cluster: ContainerPair) -> None:
    """A person's word, which kc-status asks for, has node2 know the card for good."""
    kept = "/var/lib/kisscluster/card/production"
    address = mac("node1", "production")

    def is_kept(line: str) -> Callable[[], bool]:
        return lambda: cluster.run("node2", f"cat {kept}", check=False).stdout.strip() == line

    def is_named() -> bool:
        return "its network card answers" in cluster.run("node2", "kc-status", check=False).stdout
    cluster.wait(is_kept(address), 20, "node1's card is kept")
    for known in (False, True):
        start = time.monotonic()
        cluster.power_off("node1")
        with card_answers(cluster, "node1"):
            if not known:
                cluster.wait(is_named, 10, "kc-status names it")
                assert not cluster.dots("web1").after(start + 0.5, "node2")
                cluster.run("node2", "kc-fence --confirm")
            cluster.wait(since(cluster, "web1", start, "node2"), 15, "web1 runs on node2")
            cluster.wait(is_kept(f"{address} always"), 20, "the card is known")
            cluster.run("node2", "systemctl restart kc-heartbeat.service")
        cluster.power_on("node1")
        for name in VMS:
            cluster.wait(lambda name=name: even(cluster, "node1", name), 30, "resync")  # type: ignore[misc]
        cluster.run("node2", "kc-migrate web1", timeout=60)
        cluster.wait(since(cluster, "web1", time.monotonic(), "node1"), 15, "web1 is at home")


def test_nobody_can_hold_a_failover_back(cluster: ContainerPair) -> None:
    """An ordinary user locks all that he can open, and what he knows by name."""
    home, survivor = VMS["web1"].home, other(VMS["web1"].home)
    locks = "lock/{failover,quorum,fence,web1,fence-web1}"
    held = (f"cd /run/kisscluster; for file in {locks} $(find . /var/lib/kisscluster -readable ! -type l ! -type s); "
            "do flock $file sleep 300 2>/dev/null & done; wait")
    user = "setpriv --reuid=daemon --regid=daemon --clear-groups bash -c"
    cluster.run(survivor, f"systemd-run --quiet --unit=held -- {user} {shlex.quote(held.replace('$', '$$'))}")
    cluster.wait(lambda: "sleep 300" in cluster.run(survivor, "ps -u daemon -o args", check=False).stdout, 5, "he does")
    start = time.monotonic()
    cluster.power_off(home)
    cluster.wait(since(cluster, "web1", start, survivor), 8, f"web1 runs on {survivor}")
    cluster.run(survivor, "systemctl is-active held && systemctl stop held")
    cluster.power_on(home)


def test_paused_node_was_overtaken(cluster: ContainerPair) -> None:
    """Its guest already runs on the other node when it wakes: it resets itself, and nothing is lost."""
    boots, start = cluster.nodes["node1"].boots, time.monotonic()
    cluster.pause("node1")
    cluster.wait(since(cluster, "web1", start, "node2"), 15, "web1 runs on node2")
    woken = time.monotonic()
    cluster.resume("node1")
    cluster.wait(lambda: cluster.nodes["node1"].boots > boots, 20, "node1 resets itself")
    assert not cluster.dots("web1").after(woken, "node1")
    cluster.wait(since(cluster, "web1", time.monotonic(), "node2"), 5, "web1 goes on")
    nothing_lost(cluster, "web1", "node2")


def test_node_cut_off_from_everything(cluster: ContainerPair) -> None:
    """Isolated it is frozen; when it hears the other again it was overtaken."""
    boots, start = cluster.nodes["node1"].boots, time.monotonic()
    for network in NETWORKS:
        cluster.silence("node1", network, True)
    took = cluster.wait(since(cluster, "web1", start, "node2"), 15, "web1 runs on node2")
    assert not cluster.dots("web1").after(start + took, "node1"), "the isolated node still acknowledged a write"
    cluster.wait(lambda: fact(cluster, "node1", "decision").startswith("hold "), 8, "node1 knows that it is cut off")
    for network in NETWORKS:
        cluster.silence("node1", network, False)
    cluster.wait(lambda: cluster.nodes["node1"].boots > boots, 20, "node1 resets itself")
    nothing_lost(cluster, "web1", "node2")


def test_storage_cut_then_home_dies_then_both(cluster: ContainerPair) -> None:
    """The survivor's copy is stale: the guest stays down, and a human is told how to accept the loss.

    When the survivor loses power, too, and comes back alone, the guest that was ahead there starts, and only that.
    """
    cluster.cable("node1", "storage", False)
    cluster.wait(lambda: cluster.run("node1", "test -e /var/lib/kisscluster/ahead/web1", check=False).returncode == 0,
                 10, "node1 goes on alone")
    cluster.wait(lambda: "Outdated" in fact(cluster, "node2", "drbd/web1"), 10, "node2 writes down that it yielded")
    start = time.monotonic()
    cluster.power_off("node1")
    cluster.wait(lambda: fact(cluster, "node2", "decision").startswith("all "), 15, "node2 takes all")
    told = cluster.run("node2", "kc-status", check=False)
    assert "! web1: not running: " in told.stdout and "what node1 wrote last" in told.stdout
    cluster.wait(since(cluster, "web2", time.monotonic(), "node2"), 5, "web2 still runs")
    cluster.power_off("node2")
    cluster.power_on("node2")
    cluster.wait(since(cluster, "web2", time.monotonic(), "node2"), 15, "web2 runs alone")
    cluster.wait(since(cluster, "web2", time.monotonic() + 1, "node2"), 5, "web2 goes on running")
    nothing_lost(cluster, "web2", "node2")
    assert not cluster.dots("web1").after(start + 0.5)


def says(pair: ContainerPair, words: str) -> None:
    """Both nodes' kc-status tell it."""
    for node in NODES:
        pair.wait(lambda node=node: words in pair.run(node, "kc-status", check=False).stdout, 15, f"{node}: {words}")  # type: ignore[misc]


def test_a_mistake_in_one_drbd_file_costs_one_guest(cluster: ContainerPair) -> None:
    """drbdadm reads all files first; the other guest is taken over all the same, and both nodes had told."""
    cluster.run("node2", "sed -i 's/protocol C;/protocol C/' /etc/drbd.d/web2.res")
    says(cluster, "/etc/drbd.d/web2.res:3: Parse error: ';' expected")
    start = time.monotonic()
    cluster.power_off("node1")
    cluster.wait(since(cluster, "web1", start, "node2"), 15, "web1 runs on node2")
    nothing_lost(cluster, "web1", "node2")
    cluster.run("node2", "sed -i 's/protocol C$/protocol C;/' /etc/drbd.d/web2.res && kc-adjust -v web2")
    cluster.wait(since(cluster, "web2", time.monotonic(), "node2"), 8, "web2 goes on once its file is mended")


def test_a_host_name_with_its_domain_stops_no_guest(cluster: ContainerPair) -> None:
    """DRBD compares the whole name with its files: the node's own guest goes on, and the other's starts."""
    cluster.run("node1", "hostname node1.example.com")
    says(cluster, "the host name is node1.example.com")
    start = time.monotonic()
    cluster.power_off("node2")
    cluster.wait(since(cluster, "web2", start, "node1"), 15, "web2 runs on node1")
    cluster.wait(since(cluster, "web1", time.monotonic(), "node1"), 8, "web1 goes on")
    for vm in VMS:
        nothing_lost(cluster, vm, "node1")


def test_a_guest_with_several_queues_moves_while_it_runs(cluster: ContainerPair) -> None:
    """Its interface is made for them on either node."""
    file = "/etc/kisscluster/vm/web1.conf"
    before = cluster.read("node1", file)

    def restart(text: str) -> None:
        for node in NODES:
            cluster.write(node, file, text)
        cluster.run("node1", "kc-vm-stop web1 && kc-vm-start web1", timeout=60)

    restart(before.replace("cpus = 1", "cpus = 2") + "hardware = 4\n")
    for node in ("node2", "node1"):
        cluster.run(other(node), "kc-migrate web1", timeout=60)
        cluster.wait(since(cluster, "web1", time.monotonic(), node), 15, f"web1 runs on {node}")
        line = cluster.run(node, "tr '\\0' ' ' < /proc/$(systemctl show -P MainPID kc-vm@web1)/cmdline").stdout
        assert "-incoming" in line and "queues=2" in line
    restart(before)
