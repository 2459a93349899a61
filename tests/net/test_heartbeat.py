"""What kc-heartbeat reports about its links and its peer, on real network interfaces."""

import socket
import subprocess
import sys
import time

import pytest

from kisscluster.cluster.heartbeat.ethernet import ARP_PACKET, REQUEST
from tests.lab.pair import NODES, PRODUCTION, STORAGE, slowness, wait
from tests.net.heartbeat_pair import DEAD, DISCONNECTED, HeartbeatPair, cut_off
from tests.net.raw_socket import packet_socket


@pytest.fixture
def healthy(heartbeats: HeartbeatPair) -> HeartbeatPair:
    heartbeats.start()
    heartbeats.settled()
    return heartbeats


def await_fact(heartbeats: HeartbeatPair, node: str, name: str, value: str) -> None:
    wait(lambda: heartbeats.fact(node, name) == value, 5, f"{name}={value} on {node}")


def test_heartbeats_of_a_healthy_pair_report_both_disk_copies_as_in_sync(healthy: HeartbeatPair) -> None:
    for node in NODES:
        wait(lambda: all(healthy.path(node, "even/web1").exists() for node in NODES), 5, "even on both")
        assert healthy.read(node, "drbd/web1") == "Connected Secondary/Secondary UpToDate/UpToDate r"
        wait(lambda: all(healthy.path(node, "peer/drbd/web1").exists() for node in NODES), 5, "peer/drbd on both")


def test_one_way_link_counts_as_down_on_both_nodes(healthy: HeartbeatPair) -> None:
    healthy.net.silence("node1", "storage", True, "in")
    for node in NODES:
        await_fact(healthy, node, "storage", "down")
        assert healthy.fact(node, "production") == "up"
    healthy.net.silence("node1", "storage", False)
    for node in NODES:
        await_fact(healthy, node, "storage", "up")


def test_pings_pass_a_switch_that_has_room_only_for_network_control(heartbeats: HeartbeatPair) -> None:
    rule = "type filter hook input priority 0; icmp type echo-request ip dscp != cs6 drop;"
    heartbeats.net.run("nft", f"table ip busy {{ chain in {{ {rule} }}; }}")
    try:
        heartbeats.start()
        await_fact(heartbeats, "node1", "ping", "up")
    finally:
        heartbeats.net.run("nft", "delete table ip busy")


def test_silent_peer_counts_as_dead_after_deadtime(healthy: HeartbeatPair) -> None:
    wait(lambda: healthy.read("node2", "even/web1") is not None, 5, "even")
    cut_off(healthy, "node1")
    cut = time.monotonic()
    wait(lambda: (healthy.read("node2", "links") or "").startswith(DEAD), 4, "dead")
    assert 1.0 <= time.monotonic() - cut <= 1.8 * slowness()
    assert healthy.read("node2", "even/web1") is not None
    assert healthy.run("node2", "kc-quorum").stdout.startswith("decision=all")
    # the isolated one has no quorum, and knows that it may have missed something
    wait(lambda: healthy.fact("node1", "ping") == "down", 4, "isolated")
    assert healthy.fact("node1", "unbroken") == "no"
    done = healthy.run("node1", "kc-quorum")
    assert (done.returncode, done.stdout.split()[0]) == (106, "decision=hold")


def test_peer_without_heartbeats_is_not_declared_dead_while_drbd_is_connected(healthy: HeartbeatPair) -> None:
    for network in ("production", "storage"):
        healthy.net.silence("node1", network, True)
    await_fact(healthy, "node2", "production", "down")
    await_fact(healthy, "node2", "ping", "up")
    assert healthy.fact("node2", "trace") == "up"


def test_node_with_a_killed_heartbeat_still_counts_as_alive(healthy: HeartbeatPair) -> None:
    """Its kernel answers ARP, even if it ignores pings."""
    ignore = "sysctl -qw net.ipv4.icmp_echo_ignore_all="
    healthy.inside("node1", f"{ignore}1", f"{ignore}0")
    healthy.drbd("node2", DISCONNECTED)
    healthy.kill("node1")
    await_fact(healthy, "node2", "storage", "down")
    await_fact(healthy, "node2", "production", "down")
    assert healthy.fact("node2", "trace") == "up"
    assert healthy.run("node2", "kc-quorum").stdout.startswith("decision=home")


def test_heartbeat_resumed_after_a_pause_goes_through_its_start_up_phase_again(healthy: HeartbeatPair) -> None:
    daemon = healthy.daemons["node1"]
    daemon.send_signal(19)
    wait(lambda: healthy.fact("node2", "production") == "down", 4, "silent")
    daemon.send_signal(18)
    wait(lambda: healthy.fact("node1", "starting") == "yes", 2, "a standstill is a start")
    healthy.settled()


def test_restarted_peer_is_heard_again(healthy: HeartbeatPair) -> None:
    boot = healthy.read("node2", "peer/boot")
    healthy.kill("node1")
    healthy.start("node1")
    wait(lambda: healthy.read("node2", "peer/boot") not in (None, boot), 5, "new start heard")
    healthy.settled()


def test_peer_still_counts_as_alive_while_its_heartbeat_is_restarted_ten_times(healthy: HeartbeatPair) -> None:
    for _ in range(10):
        healthy.kill("node1")
        healthy.start("node1")
        assert healthy.fact("node2", "trace") == "up"
    done = healthy.run("node2", "kc-quorum")
    assert done.stdout.startswith("decision=home"), done.stdout
    healthy.settled()


def ip(heartbeats: HeartbeatPair, node: str, *arguments: str) -> None:
    subprocess.run(["ip", "-n", node, *arguments], check=True)


def test_heartbeats_continue_on_an_interface_without_an_ip_address(heartbeats: HeartbeatPair) -> None:
    ip(heartbeats, "node1", "address", "del", f"{PRODUCTION['node1']}/24", "dev", "br0")
    ip(heartbeats, "node1", "address", "del", f"{STORAGE['node1']}/24", "dev", "stor")
    try:
        heartbeats.start()
        for network in ("storage", "production"):
            await_fact(heartbeats, "node1", network, "up")             # it sends where the peer's frames arrive
            assert heartbeats.fact("node1", f"{network}_ip") == "down"
        ip(heartbeats, "node1", "address", "add", f"{STORAGE['node1']}/24", "dev", "stor")
        await_fact(heartbeats, "node1", "storage_ip", "up")
    finally:
        ip(heartbeats, "node1", "address", "replace", f"{STORAGE['node1']}/24", "dev", "stor")
        ip(heartbeats, "node1", "address", "replace", f"{PRODUCTION['node1']}/24", "dev", "br0")
    heartbeats.settled()
    ip(heartbeats, "node1", "address", "del", f"{PRODUCTION['node1']}/24", "dev", "br0")
    try:
        await_fact(heartbeats, "node1", "production_ip", "down")
        await_fact(heartbeats, "node1", "ping", "down")
        assert heartbeats.fact("node1", "production") == heartbeats.fact("node2", "production") == "up"
    finally:
        ip(heartbeats, "node1", "address", "add", f"{PRODUCTION['node1']}/24", "dev", "br0")
    heartbeats.settled()


def test_flood_of_garbage_packets_does_not_break_the_link(healthy: HeartbeatPair) -> None:
    """It comes from the peer's own address and port for three seconds. The kernel drops other senders."""
    flood = (
        "import os,socket,sys,time\n"
        "s=socket.socket(socket.AF_INET,socket.SOCK_DGRAM)\n"
        "s.setsockopt(socket.SOL_IP,19,1); s.bind((sys.argv[2],5324))\n"  # IP_TRANSPARENT: an address of another's
        "end=time.monotonic()+3\n"
        "junk=[b'KCH1'+os.urandom(n) for n in (0,1,40,200,1400)]\n"
        "while time.monotonic()<end:\n"
        "  for j in junk: s.sendto(j,(sys.argv[1],5324))\n")
    ends = PRODUCTION["node1"], PRODUCTION["node2"]
    command = ["nsenter", "--net=/run/netns/switch", sys.executable, "-c", flood, *ends]
    flooding = subprocess.Popen(command)
    while flooding.poll() is None:
        assert healthy.fact("node1", "production") == "up"
        assert healthy.fact("node2", "production") == "up"
        time.sleep(0.05)
    assert flooding.wait() == 0
    assert b"dropped datagrams" in healthy.kill("node1")


def test_replayed_heartbeats_do_not_keep_a_dead_peer_alive(healthy: HeartbeatPair) -> None:
    record = (
        "import select,socket\n"
        "s=socket.socket(socket.AF_PACKET,socket.SOCK_RAW,socket.htons(3)); s.bind(('node2-stor',0)); s.settimeout(2)\n"
        "frames=[]\n"
        "while len(frames)<9:\n"
        "  f,a=s.recvfrom(9000)\n"
        "  if b'KCH2' in f and a[2]==4: frames.append(f)\n"
        # the sender's card would have finished UDP's checksum; 0 stands for none
        "frames=[f[:40]+bytes(2)+f[42:] if f[12:14]==b'\\x08\\0' else f for f in frames]\n"
        "print(flush=True); input()\n"
        "while not select.select([0],[],[],0.02)[0]:\n"
        "  for f in frames: s.send(f)\n")
    recorder = subprocess.Popen(["nsenter", "--net=/run/netns/switch", sys.executable, "-c", record],
                                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert recorder.stdout is not None and recorder.stdin is not None
    assert recorder.stdout.readline()
    cut_off(healthy, "node1")
    recorder.stdin.write("\n")
    recorder.stdin.flush()
    wait(lambda: healthy.fact("node2", "storage") == "down", 2, "the replay is ignored")
    assert recorder.poll() is None
    recorder.communicate("\n")
    assert recorder.returncode == 0
    assert healthy.fact("node2", "storage") == "down"
    assert b"dropped datagrams" in healthy.kill("node2")           # they did arrive


FIREWALL = "nft 'table inet f {{ chain i {{ type filter hook input priority 0; ip saddr {{ {} }} drop; }}; }}'"


@pytest.mark.parametrize("nodes", [["node1"], ["node1", "node2"]], ids=["one node", "both"])
def test_heartbeats_pass_a_firewall_that_drops_all_ip_from_the_peer(healthy: HeartbeatPair, nodes: list[str]) -> None:
    for node in nodes:
        peer = NODES[1 - NODES.index(node)]
        healthy.inside(node, FIREWALL.format(f"{STORAGE[peer]}, {PRODUCTION[peer]}"), "nft delete table inet f")
    for node in NODES:
        await_fact(healthy, node, "storage_ip", "down")
        await_fact(healthy, node, "production_ip", "down")
        assert [healthy.fact(node, name) for name in ("storage", "production", "ping", "unbroken")] == [
            "up", "up", "up", "yes"]


def test_dead_node_counts_as_dead_although_another_machine_has_its_ip_address(healthy: HeartbeatPair) -> None:
    address = f"{PRODUCTION['node1']}/24"
    healthy.net.run("ip", "address", "add", address, "dev", "prod")
    try:
        cut_off(healthy, "node1")
        wait(lambda: (healthy.read("node2", "links") or "").startswith(DEAD), 4, "dead")
    finally:
        healthy.net.run("ip", "address", "delete", address, "dev", "prod")


def test_other_machine_with_a_dead_nodes_address_is_still_ignored_after_a_heartbeat_restart(
        healthy: HeartbeatPair) -> None:
    """kc-housekeeping saves the peer's MAC address."""
    kept, address = healthy.base / "node2/lib/card/production", f"{PRODUCTION['node1']}/24"
    wait(lambda: healthy.run("node2", "../libexec/kc-housekeeping") and kept.exists(), 10, "it is kept")
    healthy.net.run("ip", "address", "add", address, "dev", "prod")
    try:
        cut_off(healthy, "node1")
        healthy.kill("node2")
        healthy.start("node2")
        wait(lambda: healthy.fact("node2", "starting") == "no", 6, "it has listened")
        await_fact(healthy, "node2", "trace", "down")
    finally:
        healthy.net.run("ip", "address", "delete", address, "dev", "prod")


def test_arp_probes_do_not_look_like_an_address_conflict_to_a_booting_peer(healthy: HeartbeatPair) -> None:
    """A booting node1 asks whether its address is taken (RFC 5227). node2's requests must not look like that."""
    healthy.kill("node1")
    with packet_socket("/run/netns/node1", "br0") as port:
        asked: list[str] = []
        while asked.count(PRODUCTION["node2"]) < 5:
            frame = port.recv(2048)
            *_, kind, _, sender, _, target = ARP_PACKET.unpack(frame[14:].ljust(ARP_PACKET.size)[:ARP_PACKET.size])
            if frame[12:14] == b"\x08\x06" and (kind, target) == (REQUEST, socket.inet_aton(PRODUCTION["node1"])):
                asked.append(socket.inet_ntoa(sender))
    assert not {"0.0.0.0", PRODUCTION["node1"]}.intersection(asked)


def test_heartbeat_keeps_sending_while_its_run_directory_is_full(healthy: HeartbeatPair) -> None:
    """It writes its state files again once there is room."""
    run = healthy.path("node1", "")
    healthy.kill("node1")
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=256k", "none", str(run)], check=True)
    try:
        filler = run / "filler"
        with open(filler, "wb", buffering=0) as stream:
            try:
                while stream.write(b"x" * 4096):
                    pass
            except OSError:
                pass
        healthy.start("node1")
        wait(lambda: healthy.fact("node2", "production") == "up", 6, "it sends though it cannot write")
        assert healthy.run("node1", "kc-promote", "web1").returncode == 69 or not healthy.read("node1", "alive")
        filler.unlink()
        wait(lambda: healthy.fact("node1", "production") == "up", 6, "it writes again")
    finally:
        healthy.kill("node1")
        subprocess.run(["umount", str(run)], check=True)
