"""docs/weekend.md, typed as it stands: one machine, its guests, the second machine, and a power loss at each stage."""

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
from tests.container.preparation import ELSEWHERE, acquaint
from tests.lab import build, container_root, manual_steps, setup
from tests.lab.container import DISKS, ContainerPair
from tests.lab.control_machine import DEBIAN_13, Site, changed, kept_process
from tests.lab.pair import NODES, PRODUCTION, STORAGE, VMS

PAGE = (build.CHECKOUT / "docs/weekend.md").read_text()
INSTALL, MOVE, CHECK, INSTALL_AGAIN, MIRROR = manual_steps.steps(PAGE)
LINE = "node2 is not installed yet: nothing is mirrored"
PAGER = '#!/bin/sh\necho "$*" >> /var/tmp/alarms\n'


class Weekend(Site):
    """Counts what a person types."""

    missing = True

    def __init__(self, pair: ContainerPair, top: Path) -> None:
        settings = {"kisscluster_network": "leave", "kisscluster_backup": "/srv/backup", **ELSEWHERE}
        super().__init__(pair, top, settings, environment=kept_process())
        self.lab = pair
        self.typed: list[str] = []

    def inventory(self, deb: str, nodes: tuple[str, ...] = NODES, **connections: str) -> dict[str, object]:
        found: Any = super().inventory(deb, nodes, **connections)
        if self.missing:
            addresses = {"kisscluster_production": PRODUCTION["node2"], "kisscluster_storage": STORAGE["node2"]}
            found["kisscluster"]["hosts"]["node2"] = {"kisscluster_missing": True, **addresses}
        return dict(found)

    def follow(self, step: manual_steps.Step) -> str:
        said = ""
        for line in step.lines:
            for vm in VMS if manual_steps.EACH in line else ("web1",):
                self.typed.append(typed := line.partition("#")[0].strip().replace("web1", vm))
                if step.where == [manual_steps.DESK]:
                    said += self.type(typed, {})
                else:
                    done = self.lab.run("node1", typed, timeout=600)
                    said += done.stdout + done.stderr
        print(said[-1500:])
        return said

    def all_count(self, node: str | None) -> None:
        now = time.monotonic()
        self.lab.wait(lambda: all(self.lab.dots(vm).after(now, node) for vm in VMS), 60, f"both guests count: {node}")

    def cut_power(self, node: str) -> dict[str, int]:
        """Return how many writes each guest had seen confirmed before."""
        confirmed = {vm: self.lab.acknowledged(vm) for vm in VMS}
        self.lab.power_off(node)
        return confirmed

    def has_all(self, node: str, confirmed: dict[str, int]) -> None:
        assert all(self.lab.counter(node, vm) >= confirmed[vm] > 0 for vm in VMS)


def proc_drbd(pair: ContainerPair, node: str) -> str:
    """Read from outside, which is quick enough to catch a resync. The link's target is a path in the node."""
    inside = pair.nodes[node].root_path
    return inside(str(inside(container_root.ENVIRONMENT["KC_PROC_DRBD"]).readlink())).read_text()


def make_blank(pair: ContainerPair, node: str) -> None:
    """The laboratory gives a new machine the guests' disks. Commands by ssh need its stand-ins."""
    pair.run(node, f"rm -f {container_root.DISKS}/* && mkdir -p /srv/backup")
    lines = "".join(f"{key}={value}\n" for key, value in container_root.ENVIRONMENT.items())
    pair.write(node, "/etc/environment", lines)


@pytest.fixture
def weekend(tmp_path: Path) -> Iterator[Weekend]:
    """node2 is on and answers on the LAN, as ESXi would. There is no storage cable."""
    with closing(ContainerPair(None)) as pair:
        for node in NODES:
            make_blank(pair, node)
        pair.cable("node1", "storage", False)
        yield Weekend(pair, tmp_path)


@pytest.mark.long(minutes=9)
def test_the_weekend(weekend: Weekend) -> None:
    for stage in (first_machine, power_loss_alone, second_machine, power_loss_in_the_resync, failover):
        began = time.monotonic()
        stage(weekend)
        print(f"== {stage.__name__}: {time.monotonic() - began:.0f} s")
    print("== typed:", *weekend.typed, sep="\n")
    assert len(weekend.typed) == 8  # seven, and kc-configure once more after the power loss


def first_machine(site: Weekend) -> None:
    pair = site.lab
    assert changed(site.follow(INSTALL))[1] == 0
    pair.write("node1", "/etc/kisscluster/notify.d/pager", PAGER, 0o755)
    site.give_image("node1", "/root/guest.qcow2")
    pair.write("node1", f"{DEFINITIONS}/defaults.yml", f"{DEFAULTS}disks: [2M]\nimport: /root/guest.qcow2\n")
    for vm, settings in VMS.items():
        pair.write("node1", f"{DEFINITIONS}/vm/{vm}.yml", f"node: {settings.home}\n")
    assert "wait" not in site.follow(MOVE)
    site.all_count("node1")
    pair.wait(lambda: not pair.run("node1", "kc-status -q", check=False).returncode, 20, "node1 has no problem")
    assert site.follow(CHECK).count(LINE) == 1
    assert len(pair.run("node1", "kc-restore").stdout.split("/srv/backup")) == 1 + len(VMS)
    doctor = json.loads(pair.run("node1", "kc-doctor --json", check=False).stdout)
    assert not {"ssh", "same", "mtu_lost"} & set(doctor["unknown"]), doctor


def power_loss_alone(site: Weekend) -> None:
    pair = site.lab
    site.has_all("node1", site.cut_power("node1"))
    pair.power_on("node1")
    pair.cable("node1", "storage", False)
    site.all_count("node1")
    pair.wait(lambda: not pair.run("node1", "kc-status -q", check=False).returncode, 20, "node1 has no problem")
    pair.run("node1", "kc-notify; find /run/kisscluster/news -type f -exec touch -d -10min {} +; kc-notify")
    assert "node2" not in pair.run("node1", "cat /var/tmp/alarms", check=False).stdout
    assert "sshd" not in "".join(line for line in pair.journal("node2").splitlines() if "192.0.2." in line)
    pair.run("node2", "test ! -e /etc/kisscluster/secret")


def second_machine(site: Weekend) -> None:
    pair, began = site.lab, time.monotonic()
    pair.cable("node1", "storage", True)
    site.missing = False
    changed(site.follow(INSTALL_AGAIN))
    assert all("missing" not in pair.read(node, setup.CONFIG) for node in NODES)
    assert all(pair.dots(vm).longest_pause(began) < 5 for vm in VMS)

    def problems(node: str) -> list[tuple[str, str]]:
        found = json.loads(pair.run(node, "kc-status --json", check=False).stdout)["problems"]
        alarms = [one for one in found if one["topic"] not in ("card", "room", "unmovable")]  # remarks on the machines
        return [(one["text"].removesuffix("; type on node1"), one["command"]) for one in alarms]

    expected = [("node2 does not have the guests yet: nothing is mirrored", "kc-configure")]
    pair.wait(lambda: all(problems(node) == expected for node in NODES), 60, "each node shows one problem")
    site.missing = True
    assert "Remove kisscluster_missing" in site.play(expect=2, program=DEBIAN_13)
    site.missing = False


def power_loss_in_the_resync(site: Weekend) -> None:
    """The stand-in's resync takes 0.4 seconds. kc-configure dies with node1."""
    pair = site.lab
    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(site.follow, MIRROR)
        while "SyncTarget" not in proc_drbd(pair, "node2"):
            assert not running.done(), running.result()
            time.sleep(0.01)
        confirmed = site.cut_power("node1")
        assert isinstance(running.exception(), AssertionError)
    pair.wait(lambda: "is dead" in pair.run("node2", "kc-status", check=False).stdout, 30, "node2 notices")
    assert "ds:Inconsistent/" in proc_drbd(pair, "node2") and "Primary" not in proc_drbd(pair, "node2")
    site.has_all("node1", confirmed)
    assert not any(pair.dots(vm).after(0, "node2") for vm in VMS)
    pair.power_on("node1")
    site.all_count(None)  # web2 boots on its home node if the resync has ended by then
    site.follow(MIRROR)
    pair.wait(lambda: ready(pair), 60, "everything is mirrored")
    site.all_count(None)


def failover(site: Weekend) -> None:
    confirmed, began = site.cut_power("node1"), time.monotonic()
    site.has_all("node2", confirmed)
    site.all_count("node2")
    print(f"== both guests count on node2 after {time.monotonic() - began:.1f} s")
    site.has_all("node2", {vm: site.lab.acknowledged(vm) for vm in VMS})


@pytest.mark.hours
def test_by_hand(containers: ContainerPair) -> None:
    """docs/install-by-hand.md, "One machine first". The guests' disks hold their data already, and `missing` stays."""
    pair = containers
    pair.renew()
    pair.spoiled = True  # for the next test
    setup.write_config(pair, DISKS, setup.GUESTS, missing="node2", **setup.SETTINGS)
    acquaint(pair)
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
    third_guest_comes_and_goes(pair)
    pair.run("node2", "scp -pr node1:/etc/kisscluster /etc/")
    for vm in VMS:
        pair.run("node2", f"drbdadm create-md {vm}")
    pair.run("node2", "systemctl enable --now kisscluster.target")
    pair.wait(lambda: ready(pair), 60, "everything is mirrored")
    assert "marks node2 as missing" in pair.run("node1", "kc-status").stdout
    pair.power_off("node2")
    pair.wait(lambda: "node2 is dead" in pair.run("node1", "kc-status", check=False).stdout, 30, "node1 notices")
    assert all(pair.acknowledged(vm) <= pair.counter("node1", vm) for vm in VMS)


def third_guest_comes_and_goes(pair: ContainerPair) -> None:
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


@pytest.mark.hours
def test_an_interrupted_import_is_repeated_when_the_home_node_arrives(containers: ContainerPair) -> None:
    pair = containers
    pair.renew()
    pair.spoiled = True  # for the next test
    setup.write_config(pair, {}, missing="node2", **setup.SETTINGS)
    acquaint(pair)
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
    no_image_overwrites_the_guest(pair)


def no_image_overwrites_the_guest(pair: ContainerPair) -> None:
    """Neither if its record has come back on a node that lacks the guest, nor if its new name has an old record."""
    records, text = "/var/lib/kisscluster/import.", f"{DEFAULTS}node: node2\ndisks: [2M]\nimport: /root/web2.raw\n"
    pair.run("node1", "kc-vm-stop web2", timeout=60)
    pair.write("node2", "/usr/local/bin/qemu-img", '#!/bin/sh\nexit 1\n', 0o755)  # any copy would fail the run
    pair.run("node2", f"touch {records}web2 {records}shop && rm /etc/kisscluster/vm/web2.conf")
    pair.run("node1", "kc-configure", timeout=600)
    pair.run("node1", f"rm {DEFINITIONS}/vm/web2.yml")
    pair.write("node1", f"{DEFINITIONS}/vm/shop.yml", f"{text}was: web2\n")
    pair.run("node1", "kc-configure", timeout=600)
    pair.run("node2", f"test -e /etc/kisscluster/vm/shop.conf && ! ls {records}*")
