"""A pair begins with one machine, by the manual's commands: its guests, the second machine, and power losses."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

from tests.container.conftest import ready
from tests.container.definitions import DEFAULTS, DEFINITIONS
from tests.container.preparation import NOT_IN_CONTAINERS, set_up_ssh
from tests.lab import container_root, manual_steps, setup
from tests.lab.container import DISKS, ContainerPair
from tests.lab.control_machine import DEBIAN_13, ControlMachine, changed
from tests.lab.pair import NODES, PRODUCTION, STORAGE, VMS

PAGE = manual_steps.section("vmware", "Two ESXi hosts in a weekend")
INSTALL, MOVE, CHECK, INSTALL_AGAIN, MIRROR = manual_steps.steps(PAGE)
LINE = "node2 is not installed yet: nothing is mirrored"
HOOK = '#!/bin/sh\necho "$*" >> /var/tmp/alarms\n'


class Installation(ControlMachine):
    """Counts the commands that the administrator types."""

    missing = True

    def __init__(self, pair: ContainerPair, top: Path) -> None:
        settings = {"kisscluster_network": "leave", "kisscluster_backup": "/srv/backup", **NOT_IN_CONTAINERS}
        super().__init__(pair, top, settings)
        self.lab = pair
        self.typed: list[str] = []

    def inventory(self, deb: str, nodes: tuple[str, ...] = NODES, **connections: str) -> dict[str, object]:
        found: Any = super().inventory(deb, nodes, **connections)
        if self.missing:
            addresses = {"kisscluster_production": PRODUCTION["node2"], "kisscluster_storage": STORAGE["node2"]}
            found["kisscluster"]["hosts"]["node2"] = {"kisscluster_missing": True, **addresses}
        return dict(found)

    def follow(self, step: manual_steps.Step) -> str:
        output = ""
        for line in step.lines:
            for vm in VMS if manual_steps.EACH_GUEST in line else ("web1",):
                self.typed.append(typed := line.partition("#")[0].strip().replace("web1", vm))
                if step.where == [manual_steps.CONTROL_MACHINE]:
                    output += self.type(typed, {})
                else:
                    done = self.lab.run("node1", typed, timeout=600)
                    output += done.stdout + done.stderr
        print(output[-1500:])
        return output

    def wait_for_both_guests(self, node: str | None) -> None:
        now = time.monotonic()
        self.lab.wait(lambda: all(self.lab.dots(vm).after(now, node) for vm in VMS), 60, f"both guests count: {node}")

    def cut_power(self, node: str) -> dict[str, int]:
        """Return how many writes each guest had seen confirmed before."""
        confirmed = {vm: self.lab.acknowledged(vm) for vm in VMS}
        self.lab.power_off(node)
        return confirmed

    def assert_has_writes(self, node: str, confirmed: dict[str, int]) -> None:
        assert all(self.lab.counter(node, vm) >= confirmed[vm] > 0 for vm in VMS)


def proc_drbd(pair: ContainerPair, node: str) -> str:
    """Read from outside, which is quick enough to catch a resync. The link's target is a path in the node."""
    inside = pair.nodes[node].root_path
    return inside(str(inside(container_root.ENVIRONMENT["KC_PROC_DRBD"]).readlink())).read_text()


def make_blank(pair: ContainerPair, node: str) -> None:
    """Remove the disks that the laboratory gives each node, and set its variables for commands that come by ssh."""
    pair.run(node, f"rm -f {container_root.DISKS}/* && mkdir -p /srv/backup")
    lines = "".join(f"{key}={value}\n" for key, value in container_root.ENVIRONMENT.items())
    pair.write(node, "/etc/environment", lines)


@pytest.fixture
def installation(tmp_path: Path) -> Iterator[Installation]:
    """node2 is on and answers on the LAN, as ESXi would. There is no storage link."""
    with closing(ContainerPair(None)) as pair:
        for node in NODES:
            make_blank(pair, node)
        pair.cable("node1", "storage", False)
        yield Installation(pair, tmp_path)


@pytest.mark.hours
def test_pair_grows_from_one_machine_and_survives_power_losses_before_during_and_after_the_resync(
        installation: Installation) -> None:
    for stage in (first_machine, power_loss_alone, second_machine, power_loss_in_the_resync, failover):
        began = time.monotonic()
        stage(installation)
        print(f"== {stage.__name__}: {time.monotonic() - began:.0f} s")
    print("== typed:", *installation.typed, sep="\n")
    assert len(installation.typed) == 8  # seven, and kc-configure once more after the power loss


def first_machine(installation: Installation) -> None:
    pair = installation.lab
    assert changed(installation.follow(INSTALL))[1] == 0
    pair.write("node1", "/etc/kisscluster/notify.d/pager", HOOK, 0o755)
    installation.give_image("node1", "/root/guest.qcow2")
    pair.write("node1", f"{DEFINITIONS}/defaults.yml", f"{DEFAULTS}disks: [2M]\nimport: /root/guest.qcow2\n")
    for vm, settings in VMS.items():
        pair.write("node1", f"{DEFINITIONS}/vm/{vm}.yml", f"node: {settings.home}\n")
    assert "wait" not in installation.follow(MOVE)
    installation.wait_for_both_guests("node1")
    pair.wait(lambda: not pair.run("node1", "kc-status -q", check=False).returncode, 20, "node1 has no problem")
    assert installation.follow(CHECK).count(LINE) == 1
    assert len(pair.run("node1", "kc-restore").stdout.split("/srv/backup")) == 1 + len(VMS)
    doctor = json.loads(pair.run("node1", "kc-doctor --json", check=False).stdout)
    assert not {"ssh", "same", "mtu_lost"} & set(doctor["unknown"]), doctor


def power_loss_alone(installation: Installation) -> None:
    pair = installation.lab
    installation.assert_has_writes("node1", installation.cut_power("node1"))
    pair.power_on("node1")
    pair.cable("node1", "storage", False)
    installation.wait_for_both_guests("node1")
    pair.wait(lambda: not pair.run("node1", "kc-status -q", check=False).returncode, 20, "node1 has no problem")
    pair.run("node1", "kc-notify; find /run/kisscluster/news -type f -exec touch -d -10min {} +; kc-notify")
    assert "node2" not in pair.run("node1", "cat /var/tmp/alarms", check=False).stdout
    assert "sshd" not in "".join(line for line in pair.journal("node2").splitlines() if "192.0.2." in line)
    pair.run("node2", "test ! -e /etc/kisscluster/secret")


def second_machine(installation: Installation) -> None:
    pair, began = installation.lab, time.monotonic()
    pair.cable("node1", "storage", True)
    installation.missing = False
    changed(installation.follow(INSTALL_AGAIN))
    assert all("missing" not in pair.read(node, setup.CONFIG) for node in NODES)
    assert all(pair.dots(vm).longest_pause(began) < 5 for vm in VMS)

    def problems(node: str) -> list[tuple[str, str]]:
        found = json.loads(pair.run(node, "kc-status --json", check=False).stdout)["problems"]
        alarms = [one for one in found if one["topic"] not in ("card", "room", "unmovable")]  # remarks on the machines
        return [(one["text"].removesuffix("; type on node1"), one["command"]) for one in alarms]

    expected = [("node2 does not have the guests yet: nothing is mirrored", "kc-configure")]
    pair.wait(lambda: all(problems(node) == expected for node in NODES), 60, "each node shows one problem")
    installation.missing = True
    assert "Remove kisscluster_missing" in installation.play(expect=2, program=DEBIAN_13)
    installation.missing = False


def power_loss_in_the_resync(installation: Installation) -> None:
    """The stand-in's resync takes 0.4 seconds. kc-configure dies with node1."""
    pair = installation.lab
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(installation.follow, MIRROR)
        while "SyncTarget" not in proc_drbd(pair, "node2"):
            assert not running.done(), running.result()
            time.sleep(0.01)
        confirmed = installation.cut_power("node1")
        assert isinstance(running.exception(), AssertionError)
    pair.wait(lambda: "is dead" in pair.run("node2", "kc-status", check=False).stdout, 30, "node2 notices")
    assert "ds:Inconsistent/" in proc_drbd(pair, "node2") and "Primary" not in proc_drbd(pair, "node2")
    installation.assert_has_writes("node1", confirmed)
    assert not any(pair.dots(vm).after(0, "node2") for vm in VMS)
    pair.power_on("node1")
    installation.wait_for_both_guests(None)  # web2 boots on its home node if the resync has ended by then
    installation.follow(MIRROR)
    pair.wait(lambda: ready(pair), 60, "everything is mirrored")
    installation.wait_for_both_guests(None)


def failover(installation: Installation) -> None:
    confirmed, began = installation.cut_power("node1"), time.monotonic()
    installation.assert_has_writes("node2", confirmed)
    installation.wait_for_both_guests("node2")
    print(f"== both guests count on node2 after {time.monotonic() - began:.1f} s")
    installation.assert_has_writes("node2", {vm: installation.lab.acknowledged(vm) for vm in VMS})


@pytest.mark.rare
def test_pair_grows_from_one_machine_without_ansible(containers: ContainerPair) -> None:
    """docs/install-by-hand.md, "One machine first". The guests' disks hold their data already, and `missing` stays."""
    pair = containers
    pair.renew()
    pair.spoiled = True  # for the next test
    setup.write_config(pair, DISKS, setup.GUESTS, missing="node2", **setup.SETTINGS)
    set_up_ssh(pair)
    for node in NODES:
        pair.run(node, f"rm {container_root.DISKS}/*.meta")
    pair.run("node2", f"for disk in {container_root.DISKS}/*; do shred -zn0 $disk; done; rm -r /etc/kisscluster/*")
    for vm in VMS:
        pair.run("node1", f"drbdadm -- --peer-max-bio-size=1M create-md {vm} && drbdadm up {vm}")
    pair.run("node1", "systemctl enable --now kisscluster.target")
    for vm in VMS:
        pair.run("node1", f"kc-adjust --first-copy {vm}", timeout=60)
    pair.wait(lambda: all(len(pair.dots(vm)) > 3 for vm in VMS), 60, "both guests count")
    assert proc_drbd(pair, "node1").count("ds:UpToDate/Outdated") == len(VMS)
    create_and_remove_a_third_guest(pair)
    pair.run("node2", "scp -pr node1:/etc/kisscluster /etc/")
    for vm in VMS:
        pair.run("node2", f"drbdadm create-md {vm}")
    pair.run("node2", "systemctl enable --now kisscluster.target")
    pair.wait(lambda: ready(pair), 60, "everything is mirrored")
    assert "marks node2 as missing" in pair.run("node1", "kc-status").stdout
    pair.power_off("node2")
    pair.wait(lambda: "node2 is dead" in pair.run("node1", "kc-status", check=False).stdout, 30, "node1 notices")
    assert all(pair.acknowledged(vm) <= pair.counter("node1", vm) for vm in VMS)


def create_and_remove_a_third_guest(pair: ContainerPair) -> None:
    """On one node a guest is created, gets a second disk, is restored as a copy, and removed. No disk can grow."""
    def configure(text: str) -> str:
        pair.write("node1", f"{DEFINITIONS}/vm/web3.yml", text)
        return pair.run("node1", "kc-configure", timeout=600).stderr

    pair.write("node1", f"{DEFINITIONS}/defaults.yml", DEFAULTS)
    configure("node: node2\ndisks: [2M]\n")
    pair.run("node1", "kc-vm-start web3 && kc-vm-stop web3", timeout=120)
    configure("node: node2\ndisks: [2M, 1M]\n")
    assert "it can grow only when in sync" in configure("node: node2\ndisks: [4M, 1M]\n")
    pair.run("node1", "mkdir /srv/backup && kc-vm-start web3 && kc-backup web3 /srv/backup", timeout=120)
    pair.run("node1", "kc-restore /srv/backup/web3_* --as web4 && kc-vm-start web4", timeout=600)
    pair.run("node1", "kc-vm-stop web3 && kc-vm-stop web4", timeout=120)
    pair.write("node1", f"{DEFINITIONS}/vm/web4.yml", "state: absent\nremove_disks: true\n")
    configure("state: absent\nremove_disks: true\n")
    assert pair.run("node1", "ls /etc/kisscluster/vm /var/lib/kisscluster/ahead").stdout.count("web") == 2 * len(VMS)


@pytest.mark.rare
def test_kc_configure_repeats_a_failed_disk_import_once_the_guests_home_node_joins_the_pair(
        containers: ContainerPair) -> None:
    pair = containers
    pair.renew()
    pair.spoiled = True  # for the next test
    setup.write_config(pair, {}, missing="node2", **setup.SETTINGS)
    set_up_ssh(pair)
    for node in NODES:
        pair.run(node, f"mv {DISKS['web2']} /root/web2.raw")
        make_blank(pair, node)
    pair.write("node1", f"{DEFINITIONS}/vm/web2.yml", f"{DEFAULTS}node: node2\ndisks: [2M]\nimport: /root/web2.raw\n")
    fails = '#!/bin/sh\ntest "$1" != convert && exec /usr/bin/qemu-img "$@"\n'
    pair.write("node1", "/usr/local/bin/qemu-img", fails, 0o755)
    pair.run("node1", "systemctl enable --now kisscluster.target")
    assert pair.run("node1", "kc-configure", timeout=600, check=False).returncode == 1
    pair.run("node1", "cd /var/lib/kisscluster && test -e import.web2 && test -e ahead/web2")
    pair.run("node2", "systemctl enable --now kisscluster.target")
    pair.wait(lambda: "node2 is alive" in pair.run("node1", "kc-status", check=False).stdout, 30, "node2 is heard")
    pair.run("node1", "kc-configure", timeout=600)
    pair.wait(lambda: pair.counter("node1", "web2") > 3, 60, "the whole image runs, and is mirrored")
    assert_no_second_import(pair)


def assert_no_second_import(pair: ContainerPair) -> None:
    """An old import flag must not overwrite the guest: neither on a node that lacks it, nor under its new name."""
    records, text = "/var/lib/kisscluster/import.", f"{DEFAULTS}node: node2\ndisks: [2M]\nimport: /root/web2.raw\n"
    pair.run("node1", "kc-vm-stop web2", timeout=60)
    pair.write("node2", "/usr/local/bin/qemu-img", '#!/bin/sh\nexit 1\n', 0o755)  # any copy would fail the run
    pair.run("node2", f"touch {records}web2 {records}shop && rm /etc/kisscluster/vm/web2.conf")
    pair.run("node1", "kc-configure", timeout=600)
    pair.run("node1", f"rm {DEFINITIONS}/vm/web2.yml")
    pair.write("node1", f"{DEFINITIONS}/vm/shop.yml", f"{text}was: web2\n")
    pair.run("node1", "kc-configure", timeout=600)
    pair.run("node2", f"test -e /etc/kisscluster/vm/shop.conf && ! ls {records}*")
