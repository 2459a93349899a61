"""A guest's QEMU is confined, and no guest is less available for that."""

import pytest

from tests.container.conftest import ready, runs
from tests.container.inside_guest import EVERYTHING, as_qemu, reached
from tests.container.preparation import drop_in
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

pytestmark = pytest.mark.hours

FOLDER = "/run/kisscluster/vm/web1"


def restart(pair: ContainerPair) -> None:
    pair.run("node1", "kc-vm-stop web1 && kc-vm-start web1", timeout=60)
    pair.wait(lambda: runs(pair, "web1", "node1"), 30, "web1 runs")


def fail_over(pair: ContainerPair) -> None:
    pair.spoiled = True
    pair.power_off("node2")
    pair.wait(lambda: runs(pair, "web2", "node1") and runs(pair, "web1", "node1"), 30, "both run on node1")


def remarks(pair: ContainerPair) -> str:
    return pair.run("node1", "kc-doctor", check=False).stderr


def test_guest_that_fills_its_folder_does_not_keep_another_from_failing_over(cluster: ContainerPair) -> None:
    fill = f"cd {FOLDER} && head -c 300M /dev/zero > big; touch $(seq 1000); ls | wc -l"
    filled = as_qemu(cluster, "node1", "web1", fill)
    assert "No space left" in filled.stderr
    fail_over(cluster)
    assert int(filled.stdout) < 100
    elsewhere = "find /run /tmp /var/tmp /dev/shm -type d -writable"
    assert set(as_qemu(cluster, "node1", "web1", elsewhere).stdout.split()) == {FOLDER, "/run/kisscluster/console"}
    assert not reached(cluster, "node1", "web2")
    assert as_qemu(cluster, "node1", "web2", "ls -d /proc/1 /proc/self").stdout == "/proc/self\n"
    restart(cluster)
    cluster.run("node1", f"test ! -e {FOLDER}/big")


@pytest.mark.rare
def test_guest_arrives_from_another_address_of_the_peer_and_then_has_no_network(cluster: ContainerPair) -> None:
    cluster.spoiled = True
    cluster.run("node1", "ip address add 10.0.0.11/24 dev stor && ip route add 10.0.0.2 dev stor src 10.0.0.11")
    cluster.wait(lambda: ready(cluster), 60, "both nodes are ready")
    cluster.run("node1", "kc-migrate web1", timeout=60)
    cluster.wait(lambda: runs(cluster, "web1", "node2"), 30, "web1 has arrived")
    assert not reached(cluster, "node2", "web1")


@pytest.mark.rare
def test_tcp_display_and_extra_keep_the_network_until_they_are_removed(cluster: ContainerPair) -> None:
    cluster.spoiled, file = True, "/etc/kisscluster/vm/web1.conf"
    plain = cluster.read("node1", file)
    for line, reason in (("vnc = 127.0.0.1:1", "`vnc`"), ("", ""), ("extra = -vnc 127.0.0.1:1", "`extra`")):
        for node in NODES:
            cluster.write(node, file, f"{plain}\n{line}\n")
        cluster.wait(lambda: ready(cluster), 60, "the nodes agree")
        restart(cluster)
        assert ("the node's networks" in remarks(cluster)) == bool(line) and reason in remarks(cluster)
        if line:
            assert cluster.run("node1", "socat -u TCP:127.0.0.1:5901,readbytes=3,retry=20 -").stdout == "RFB"
        else:
            assert not reached(cluster, "node1", "web1")


@pytest.mark.parametrize("answer", ["exit 0", "exec sleep 600"], ids=["no effect", "hangs"])
def test_guest_that_cannot_be_confined_fails_over_and_is_named(cluster: ContainerPair, answer: str) -> None:
    stub = f'#!/bin/sh\n[ "$1" != set-property ] || {answer}\nexec /usr/bin/systemctl "$@"\n'
    cluster.write("node1", "/usr/local/bin/systemctl", stub, 0o755)
    cluster.run("node1", "rm -rf /run/systemd/system.control/kc-vm@web2*; umount /run/kisscluster/vm/web2 || true")
    cluster.run("node1", drop_in("kc-vm@.service", "CapabilityBoundingSet=~CAP_SYS_ADMIN"))
    fail_over(cluster)
    assert reached(cluster, "node1", "web2") == EVERYTHING
    text = remarks(cluster)
    for what in ("all space", "the node's public sockets", "the node's networks"):
        assert f"kc-doctor: web2: QEMU can use {what}" in text
