"""The playbook `vms` on two nodes, with each kind of change."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from tests.container.conftest import connected
from tests.lab import container_root, setup
from tests.lab.ansible_by_nsenter import Ansible, changes
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES

pytestmark = pytest.mark.hours

# the containers have no qemu-img; the guest of one sector is raw
QEMU_IMG = """#!/bin/sh
case $1 in
    info) shift $(($# - 1)) && echo "{\\"virtual-size\\": $(stat -c %s "$1"), \\"format\\": \\"raw\\"}" ;;
    convert) shift $(($# - 2)) && exec dd if="$1" of="$2" bs=4096 conv=notrunc status=none ;;
esac
"""
IMAGE = "/root/guest.raw"
Play = Callable[..., CompletedProcess[str]]


@pytest.fixture
def play(cluster: ContainerPair, definitions: Path, tmp_path: Path) -> Iterator[Play]:
    ansible = Ansible(cluster, tmp_path)
    write(definitions, "web1", "node: node1\ndisks: [1M]\n")

    def run(*options: str, **more: object) -> CompletedProcess[str]:
        return ansible.play("vms", *options, vms_definitions=str(definitions), **more)

    yield run


def write(definitions: Path, vm: str, text: str) -> None:
    (definitions / f"vm/{vm}.yml").write_text(text)


def assert_succeeded(done: CompletedProcess[str], **expected: int) -> None:
    """`expected`: the number of changes on each node, if that matters."""
    assert done.returncode == 0, done.stdout + done.stderr
    assert not expected or changes(done) == expected, done.stdout


def counter(pair: ContainerPair, node: str, vm: str) -> int:
    disk = pair.nodes[node].root / f"{container_root.DISKS}/{vm}".lstrip("/")
    with disk.open("rb") as stream:
        return setup.count_on(stream.read(1024))


def size_seen(pair: ContainerPair, node: str, vm: str) -> int:
    """The disk size that QEMU shows to the guest."""
    nodes = json.loads(pair.run(node, f"kc-monitor {vm} qmp query-named-block-nodes").stdout)
    return next(int(node["image"]["virtual-size"]) for node in nodes if node.get("node-name") == "disk0")


@pytest.mark.rare  # the next test adopts web1 too
def test_vms_playbook_adopts_a_hand_configured_guest_without_moving_it(
        cluster: ContainerPair, play: Play, definitions: Path) -> None:
    start = time.monotonic()
    write(definitions, "web5", "node: node2\ndisks: [1M]\n")
    assert_succeeded(play("--check", "--diff"))
    assert not (definitions / "numbers.yml").exists()
    cluster.run("node1", f"test ! -e /etc/drbd.d/web5.res && test ! -e {container_root.DISKS}/web5")
    (definitions / "vm/web5.yml").unlink()
    done = play(program="/usr/bin/ansible-playbook")  # Debian 12's; the others are by that of Debian 13
    assert_succeeded(done)
    assert "web2 has no definition, and is left as it is" in done.stdout
    assert "minor: 10" in (definitions / "numbers.yml").read_text()
    assert_succeeded(play(program="/usr/bin/ansible-playbook"), node1=0, node2=0)
    assert {dot.node for dot in cluster.dots("web1").after(start)} == {"node1"}


def test_vms_playbook_imports_enlarges_renames_and_removes_a_guest(
        cluster: ContainerPair, play: Play, definitions: Path) -> None:
    for node in NODES:
        cluster.write(node, "/usr/local/bin/qemu-img", QEMU_IMG, mode=0o755)
    write(definitions, "web3", f"node: node1\ndisks: [2M]\nimport: {IMAGE}\n")
    cluster.nodes["node1"].root.joinpath(IMAGE.lstrip("/")).write_bytes(setup.guest_disk(1))
    assert_succeeded(play())
    for node in NODES:
        cluster.wait(lambda node=node: counter(cluster, node, "web3") > 5, 20, f"web3 counts on {node}")
    grow_guest(cluster, play, definitions)
    rename_guest(cluster, play, definitions)
    remove_guest(cluster, play, definitions)


def grow_guest(cluster: ContainerPair, play: Play, definitions: Path) -> None:
    """The disk grows while the guest writes. More memory applies at the next start, as the output reports."""
    write(definitions, "web3", f"node: node1\ndisks: [5M]\nmemory: 33\nimport: {IMAGE}\n")
    done = play()
    assert_succeeded(done)
    assert "\nweb3: disk 0 grown to 5M, memory 32M -> 33M (waiting for the next start: memory)\n" in done.stdout
    assert size_seen(cluster, "node1", "web3") >= 5 << 20
    before = counter(cluster, "node2", "web3")
    cluster.wait(lambda: counter(cluster, "node2", "web3") > before, 5, "web3 keeps writing")


def hardware(cluster: ContainerPair, node: str, vm: str) -> list[str]:
    """The UUID and the MAC address that the guest sees."""
    line = cluster.run(node, f"tr '\\0' ' ' < /proc/$(systemctl show -P MainPID kc-vm@{vm})/cmdline").stdout
    return re.findall(r"-uuid (\S+)|mac=([0-9a-f:]+)", line)


def rename_guest(cluster: ContainerPair, play: Play, definitions: Path) -> None:
    """The new name has capitals and a dot. The guest keeps its disk and its hardware."""
    before, count = hardware(cluster, "node1", "web3"), counter(cluster, "node1", "web3")
    (definitions / "vm/web3.yml").unlink()
    write(definitions, "Web-03.example", "node: node1\ndisks: [5M]\nidentity: web3\n")
    refused = play()
    assert refused.returncode == 2 and "web3 has no definition: if you renamed it" in refused.stdout
    write(definitions, "Web-03.example", "node: node1\ndisks: [5M]\nwas: web3\n")
    cluster.run("node2", "kc-vm-stop web3")
    cluster.wait(lambda: "Secondary/" in cluster.run("node1", "drbdadm role web3").stdout, 10, "web3 is stopped")
    ids, restored = "/var/lib/kisscluster/words/generation", "yes 1 324e6eaf-d1d1-4bf6-bf41-b9bb6c91fb87"
    for node in NODES:
        cluster.run(node, f"mkdir -p {ids} && echo {restored} > {ids}/web3")
    assert_succeeded(play())
    cluster.run("node1", "test ! -e /run/kisscluster/local/running/Web-03.example && kc-vm-start Web-03.example", 60)
    cluster.wait(lambda: counter(cluster, "node2", "web3") > count, 30, "it runs under its new name")
    assert restored.split()[2] in cluster.run("node1", "kc-monitor Web-03.example qmp query-vm-generation-id").stdout
    assert len(before) == 2 and hardware(cluster, "node1", "Web-03.example") == before
    for node in NODES:
        cluster.run(node, "test ! -e /etc/drbd.d/web3.res && test ! -e /etc/kisscluster/vm/web3.conf")
    cluster.run("node1", "kc-vm-stop Web-03.example")
    (definitions / "vm/Web-03.example.yml").unlink()
    write(definitions, "shop", "node: node1\ndisks: [5M]\nwas: Web-03.example\n")
    assert_succeeded(play())
    cluster.run("node1", "kc-vm-start shop", 60)
    cluster.wait(lambda: hardware(cluster, "node1", "shop") == before, 30, "it has another name again")


def remove_guest(cluster: ContainerPair, play: Play, definitions: Path) -> None:
    """Removal needs `state: absent` and a stopped guest. The disks stay unless `remove_disks` is set."""
    write(definitions, "shop", "state: absent\n")
    refused = play()
    assert refused.returncode == 2 and "kc-vm-stop shop" in refused.stdout
    cluster.run("node2", "kc-vm-stop shop")
    cluster.wait(lambda: "Secondary/" in cluster.run("node1", "drbdadm role shop").stdout, 10, "shop is stopped")
    assert_succeeded(play())
    for node in NODES:
        cluster.run(node, f"test ! -e /etc/kisscluster/vm/shop.conf && test -e {container_root.DISKS}/web3")
    write(definitions, "shop", "state: absent\nremove_disks: true\n")
    assert_succeeded(play())
    for node in NODES:
        cluster.run(node, f"test ! -e {container_root.DISKS}/web3")


@pytest.mark.rare  # test_one_machine_first runs the playbook on one node too
def test_vms_playbook_postpones_a_new_guest_but_applies_changes_while_the_peer_is_off(
        cluster: ContainerPair, play: Play, definitions: Path) -> None:
    cluster.power_off("node2")
    write(definitions, "web4", "node: node1\ndisks: [1M]\n")
    write(definitions, "web1", "node: node1\ndisks: [1M]\nmemory: 33\n")
    assert_succeeded(play(nodes=("node1",)))
    cluster.run("node1", "grep -q 33 /etc/kisscluster/vm/web1.conf && test ! -e /etc/kisscluster/vm/web4.conf")
    cluster.power_on("node2")
    cluster.wait(lambda: connected(cluster), 60, "the copies are connected")
    assert_succeeded(play())
    cluster.run("node2", "grep -q 33 /etc/kisscluster/vm/web1.conf && test -e /etc/kisscluster/vm/web4.conf")
    assert "UpToDate/UpToDate" in cluster.run("node2", "drbdadm dstate web4").stdout


def test_replacement_machine_gets_the_disks_while_the_guests_keep_running(
        cluster: ContainerPair, play: Play, definitions: Path) -> None:
    files = {name: cluster.read("node1", name) for name in (setup.CONFIG, setup.SECRET)}
    cluster.power_off("node2")
    cluster.wait(lambda: cluster.dots("web2").after(time.monotonic() - 1, "node1"), 60, "web2 runs on node1")
    cluster.nodes["node2"].renew()
    cluster.power_on("node2")
    for name, text in files.items():
        cluster.write("node2", name, text, mode=0o600 if name == setup.SECRET else 0o644)
    cluster.run("node2", f"mkdir {container_root.DISKS} && systemctl enable --now kisscluster.target")
    for vm, home in (("web1", "node1"), ("web2", "node2")):
        write(definitions, vm, f"node: {home}\ndisks: [2M]\n")
    started = cluster.run("node1", "systemctl show -P MainPID kc-vm@web1 kc-vm@web2").stdout
    assert_succeeded(play())
    for vm in ("web1", "web2"):
        count = counter(cluster, "node1", vm)
        cluster.wait(lambda vm=vm, count=count: counter(cluster, "node2", vm) > count, 60, f"{vm} is mirrored")
    assert cluster.run("node1", "systemctl show -P MainPID kc-vm@web1 kc-vm@web2").stdout == started
