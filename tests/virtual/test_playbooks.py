"""The playbooks make a pair with three guests of two bare machines, on the real LVM and DRBD."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from tests.lab import package, virtual
from tests.lab.control_machine import DEBIAN_13, ControlMachine, changed
from tests.lab.manual_steps import BY_HAND, EACH_GUEST, WITH_ANSIBLE, Step
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, other
from tests.lab.virtual_bare import BarePair

SETTINGS = {"kisscluster_network": "networkd", "kisscluster_disks": ["/dev/vdb"]}
HOSTS = {"kisscluster_production_interface": "eth0", "kisscluster_storage_interface": "eth1"}
DEFAULTS = "bridge: br0\nmemory: 32\ncpus: 1\ndisk: ide\nstop_timeout: 1\nimport: /root/guest.qcow2\n"
HOMES = {"web1": "node1", "web2": "node2", "web3": "node1"}
NEWER = "99.0"
MINUTES = 60.0
PATIENCE = 5 * MINUTES  # for what a node does by itself; an emulated boot takes two, and twice that on a slow machine
TIMEOUT = 50 * MINUTES  # a playbook; an emulated upgrade takes a third of that


@pytest.fixture(scope="module")
def control(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlMachine]:
    top = tmp_path_factory.mktemp("install")
    pair = BarePair(virtual.clock_factor())
    try:
        yield ControlMachine(pair, top, SETTINGS, HOSTS)
    finally:
        pair.close()


@pytest.fixture(scope="module")
def installed(control: ControlMachine) -> str:
    """The output of the first installation."""
    output = play(control, "--diff")
    control.wait_until_healthy(2 * PATIENCE)
    return output


@pytest.fixture(scope="module")
def definitions(control: ControlMachine, installed: str) -> Path:
    """Three guests run, whose first disks were imported from an image."""
    folder = control.top / "definitions"
    (folder / "vm").mkdir(parents=True)
    (folder / "defaults.yml").write_text(DEFAULTS)
    for vm in HOMES:
        define(folder, vm)
    for node in NODES:
        control.give_image(node, "/root/guest.qcow2", virtual.TICKS)
    play_vms(control, folder)
    for vm, node in HOMES.items():
        control.wait_for_writes(vm, node, PATIENCE)
    return folder


def define(folder: Path, vm: str, sizes: str = "4M", more: str = "") -> None:
    (folder / f"vm/{vm}.yml").write_text(f"node: {HOMES[vm]}\ndisks: [{sizes}]\n{more}")


def play_vms(control: ControlMachine, folder: Path, *nodes: str) -> str:
    return play(control, playbook="vms", nodes=nodes or NODES, variables={"vms_definitions": str(folder)})


def play(control: ControlMachine, *options: str, playbook: str = "install", nodes: tuple[str, ...] = NODES,
         variables: Mapping[str, object] | None = None) -> str:
    return control.play(*options, playbook=playbook, nodes=nodes, variables=variables, program=DEBIAN_13,
                        timeout=TIMEOUT)


def stop(control: ControlMachine, vm: str) -> None:
    control.pair.run("node2", f"kc-vm-stop {vm}", timeout=60)
    role = f"drbdadm role {vm}"
    control.pair.wait(lambda: set(control.pair.run("node2", role).stdout.split()) == {"Secondary/Secondary"},
                      60, "stopped")


def size_of(control: ControlMachine, vm: str, disk: str) -> int:
    """The disk size in bytes that the guest on node1 sees."""
    nodes = json.loads(control.pair.run("node1", f"kc-monitor {vm} qmp query-named-block-nodes").stdout)
    return next(int(node["image"]["virtual-size"]) for node in nodes if node.get("node-name") == disk)


def test_install_turns_two_bare_machines_into_a_pair(control: ControlMachine, installed: str) -> None:
    for node in NODES:
        assert control.pair.read(node, "/etc/kisscluster/secret").strip() not in installed
        control.pair.run(node, "vgs vg0 && lsmod | grep -q ^drbd && ip -br address show br0 | grep -q 192.0.2.1")


@pytest.mark.usefixtures("installed")
def test_second_install_changes_nothing(control: ControlMachine) -> None:
    assert changed(play(control)) == [0, 0]


def test_three_guests_imported_by_the_playbook_boot_and_a_second_run_changes_nothing(
        control: ControlMachine, definitions: Path) -> None:
    assert changed(play_vms(control, definitions)) == [0, 0]
    control.wait_until_healthy(2 * PATIENCE)


@pytest.mark.parametrize(("node", "recipe"), [("node2", BY_HAND["A disk"]), ("node1", WITH_ANSIBLE["A disk"])],
                         ids=["by hand", "with Ansible"])
def test_replaced_disk_is_mirrored_again(
        control: ControlMachine, definitions: Path, node: str, recipe: list[Step]) -> None:
    """It follows docs/replace.md, with the real LVM commands."""
    pair = control.pair
    assert isinstance(pair, BarePair)
    for step in recipe:
        for line in step.lines:
            if line == "poweroff":
                pair.new_disk(node)
            elif line == "kc-configure":
                play_vms(control, definitions)
            else:
                for vm in HOMES if EACH_GUEST in line else ["web1"]:
                    typed = line.replace("web1", vm).replace("/dev/disk/by-id/NEW_DISK", "/dev/vdb")
                    pair.run(node, typed, timeout=10 * PATIENCE)
    control.wait_until_healthy(4 * PATIENCE)
    assert pair.run(node, "drbdadm dstate all").stdout.split() == ["UpToDate/UpToDate"] * len(HOMES)
    for vm, home in HOMES.items():
        if home == node:  # failback_after is not over, and the next tests need the guests at home
            pair.run(other(node), f"kc-migrate {vm}", timeout=10 * PATIENCE)
            control.wait_for_writes(vm, node, PATIENCE)


def test_disk_grows_while_its_guest_runs(control: ControlMachine, definitions: Path) -> None:
    since = len(control.pair.dots("web1"))
    define(definitions, "web1", "9M")
    play_vms(control, definitions)
    assert size_of(control, "web1", "disk0") >= 9 << 20
    control.wait_for_writes("web1", "node1", PATIENCE)
    assert [dot.node for dot in control.pair.dots("web1").all()[since:]].count("node2") == 0
    assert changed(play_vms(control, definitions)) == [0, 0]


@pytest.mark.hours
@pytest.mark.usefixtures("definitions")
def test_upgrade_reboots_both_nodes_without_restarting_a_guest(control: ControlMachine) -> None:
    pair, before = control.pair, [control.pair.boots(node) for node in NODES]
    control.wait_until_healthy(2 * PATIENCE)
    for node in NODES:
        control.offer(node, "1")
        pair.run(node, "dpkg -i /srv/debs/kc-lab.deb", timeout=60)
        control.offer(node, "2")
    for vm, node in HOMES.items():
        mark(pair, node, vm)
    deb = str(package.newer(control.top, NEWER))
    output = play(control, playbook="upgrade", variables={"upgrade_deb": deb})
    assert min(changed(output)) > 5
    assert [pair.boots(node) for node in NODES] == [count + 1 for count in before]
    for node in NODES:
        versions = pair.run(node, "dpkg-query -W -f '${Package} ${Version}\n' kc-lab kisscluster").stdout
        assert versions.split() == ["kc-lab", "2", "kisscluster", NEWER]
    for vm in HOMES:  # node2 was emptied last, and failback_after is not over
        control.wait_for_writes(vm, "node1", PATIENCE)
        assert marked(pair, "node1", vm), f"{vm} has booted"
    control.wait_until_healthy(2 * PATIENCE)


def test_guest_change_applied_while_a_node_is_off_reaches_it_with_the_next_playbook_run(
        control: ControlMachine, definitions: Path) -> None:
    control.pair.power_off("node1")
    for vm in HOMES:
        control.wait_for_writes(vm, "node2", PATIENCE)
    define(definitions, "web3", more="memory: 33\n")
    assert "memory = 33" not in control.pair.read("node2", "/etc/kisscluster/vm/web3.conf")
    play_vms(control, definitions, "node2")
    control.pair.power_on("node1")
    control.pair.run("node1", "systemctl is-system-running --wait", PATIENCE, check=False)
    play_vms(control, definitions)
    for node in NODES:
        assert "memory = 33" in control.pair.read(node, "/etc/kisscluster/vm/web3.conf")
    control.wait_until_healthy(2 * PATIENCE)  # not before: the nodes' files differed


def test_added_disk_is_mirrored_at_once_and_the_guest_still_boots(control: ControlMachine, definitions: Path) -> None:
    stop(control, "web3")
    define(definitions, "web3", "4M, 5M", "memory: 33\n")
    play_vms(control, definitions)
    for node in NODES:
        assert control.pair.run(node, "drbdadm dstate web3").stdout.split() == ["UpToDate/UpToDate"] * 2
    assert changed(play_vms(control, definitions)) == [0, 0]
    control.pair.run("node1", f"kc-vm-start --timeout {PATIENCE} web3", timeout=2 * PATIENCE)
    control.wait_for_writes("web3", "node1", PATIENCE)
    assert size_of(control, "web3", "disk1") >= 5 << 20


def test_removed_guest_leaves_no_configuration_or_volume(control: ControlMachine, definitions: Path) -> None:
    (definitions / "vm/web3.yml").write_text("state: absent\nremove_disks: true\n")
    stop(control, "web3")
    play_vms(control, definitions)
    for node in NODES:
        control.pair.run(node, "! test -e /etc/kisscluster/vm/web3.conf && ! ls /dev/vg0/web3*")
    control.wait_until_healthy(2 * PATIENCE)
