"""Every procedure of docs/replace.md, typed where the page prescribes, leaves a healthy pair."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable

import pytest

from tests.container.conftest import make_healthy, sample
from tests.container.definitions import DEFAULTS
from tests.container.notifications import HOOK, NOTIFY_LATER, RECEIVED
from tests.container.preparation import NOT_IN_CONTAINERS, set_up_ssh
from tests.container.repairs import (
    REPAIR_TIME,
    REPORT_TIME,
    SETTLE_TIME,
    assert_no_further_loss,
    has_no_problem,
    missing_writes,
    read_status,
    replace_node2,
    wait_for_mirrored_writes,
)
from tests.lab import container_root
from tests.lab.container import DISK_MEBIBYTES, ContainerPair
from tests.lab.control_machine import ControlMachine
from tests.lab.manual_steps import BY_HAND, CONTROL_MACHINE, EACH_GUEST, WITH_ANSIBLE, Step
from tests.lab.pair import NODES, PRODUCTION, STORAGE, VMS, slowness

pytestmark = pytest.mark.hours

# This kernel has no LVM; tests/virtual/test_lvm_instructions.py does the same with a real one
LVM = {
    "vgcreate": "exit 0",
    "lvcreate": f'truncate -s ${{3%B}} {container_root.DISKS}/$5',
    "lvs": f"""case "$*" in *lv_path*) exit ;; esac  # Ansible finds no volumes
cd {container_root.DISKS} && find . -type f ! -name '*.meta' -printf '  %P %sB\\n'""",
}
SETTINGS = {"The switch": {"kisscluster_ping": "192.0.2.2"}}  # what is changed in pair.yml, beside addresses


@pytest.fixture
def pair(containers: ContainerPair) -> ContainerPair:
    make_healthy(containers)
    set_up_ssh(containers)
    for name, script in LVM.items():
        for node in NODES:
            containers.write(node, f"/usr/local/sbin/{name}", f"#!/bin/sh\n{script}\n", 0o755)
    return containers


def new_disk(pair: ContainerPair) -> None:
    pair.power_off("node2")
    for file in (pair.nodes["node2"].root / container_root.DISKS.lstrip("/")).iterdir():
        file.unlink()
    pair.power_on("node2")


def new_switch(pair: ContainerPair) -> None:
    pair.net.run("ip", "address", "replace", "192.0.2.2/24", "dev", "prod")  # two tests share the switch


# Physical work, by the section and the number of the block that follows it
MANUAL_WORK: dict[tuple[str, int], Callable[[ContainerPair], None]] = {
    ("A machine", 0): lambda pair: replace_node2(pair, "/usr/local/sbin/lvcreate"),
    ("A disk", 2): new_disk, ("The switch", 0): new_switch}
# node2's addresses from its next boot on
NEW_ADDRESSES = {"An address on the LAN": (PRODUCTION, "192.0.2.22"),
                 "An address on the storage link": (STORAGE, "10.0.0.12")}


def type_line(pair: ContainerPair, node: str, line: str) -> None:
    """Type a line, once for each guest if it asks for that. After `reboot`, wait until the node is back."""
    if line == "poweroff":
        shut_down(pair, node)
        return
    for vm in VMS if EACH_GUEST in line else ("",):
        boots = pair.boots(node)
        typed = line.replace("web1", vm or "web1").replace("enp3s0", "stor")
        pair.run(node, f"bash -c {shlex.quote(typed)}", timeout=60)
        if line == "reboot":
            pair.wait(lambda: pair.boots(node) > boots, 60, "it is back")  # noqa: B023


@pytest.fixture(scope="module")
def control(containers: ContainerPair, tmp_path_factory: pytest.TempPathFactory) -> ControlMachine:
    settings = {"kisscluster_network": "leave", **NOT_IN_CONTAINERS}
    return ControlMachine(containers, tmp_path_factory.mktemp("control"), settings)


@pytest.mark.parametrize("name", sample(WITH_ANSIBLE, "A machine", hours=["A disk"]))
def test_manuals_procedures_for_replacing_hardware_with_ansible_leave_a_healthy_pair(
        pair: ContainerPair, control: ControlMachine, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """pair.yml is changed as the page prescribes."""
    for node in NODES:
        control.authorise_key(node)
    define(pair)
    play(pair, name, WITH_ANSIBLE[name], monkeypatch, control)


def define(pair: ContainerPair) -> None:
    """Define the existing guests for kc-configure."""
    pair.write("node1", "/etc/kisscluster/definitions/defaults.yml", f"{DEFAULTS}disks: [{DISK_MEBIBYTES}M]\n")
    for vm, settings in VMS.items():
        pair.write("node1", f"/etc/kisscluster/definitions/vm/{vm}.yml", f"node: {settings.home}\n")
    pair.run("node1", "kc-configure", timeout=300)


@pytest.mark.parametrize("name", sample(BY_HAND, "A machine", hours=["A disk"]))
def test_manuals_procedures_for_replacing_hardware_by_hand_leave_a_healthy_pair(
        pair: ContainerPair, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    play(pair, name, BY_HAND[name], monkeypatch)


def play(pair: ContainerPair, name: str, recipe: list[Step], monkeypatch: pytest.MonkeyPatch,
         control: ControlMachine | None = None) -> None:
    before, began = missing_writes(pair), time.monotonic()
    if name in NEW_ADDRESSES:
        addresses, new = NEW_ADDRESSES[name]
        monkeypatch.setitem(addresses, "node2", new)
    for number, step in enumerate(recipe):
        if work := MANUAL_WORK.get((name, number)):
            work(pair)
        for node in step.where:
            for line in step.lines:
                print(f"{time.monotonic() - began:5.1f} {node}# {line}")
                if node == CONTROL_MACHINE:
                    assert control
                    control.type(line, SETTINGS.get(name, {}))
                else:
                    type_line(pair, node, line)
    pair.wait(lambda: has_no_problem(pair), REPORT_TIME, "the pair is healthy")
    wait_for_mirrored_writes(pair)
    assert_no_further_loss(pair, before)


def wait_for_stable_status(pair: ContainerPair) -> None:
    """Wait until the rehearsals have ended, and kc-status no longer changes."""
    tried = "test -e /run/kisscluster/rehearsed && ! systemctl is-active kc-rehearse.service"
    on = list(filter(pair.is_on, NODES))
    pair.wait(lambda: not any(pair.run(node, tried, check=False).returncode for node in on), REPAIR_TIME, "rehearsed")
    seen, since = read_status(pair), time.monotonic()
    while time.monotonic() < since + SETTLE_TIME * slowness():
        if (now := read_status(pair)) != seen:
            seen, since = now, time.monotonic()
        time.sleep(0.5)


def shut_down(pair: ContainerPair, name: str) -> None:
    """Power the node off for good. A container would otherwise boot again."""
    node = pair.nodes[name]
    node.firmware = 3600.0
    pair.run(name, "systemctl poweroff", check=False)
    pair.wait(lambda: not node.process, REPAIR_TIME, "it is off")
    pair.power_off(name)
    node.firmware = 0.0


@pytest.mark.rare
def test_disk_failure_and_replacement_send_one_alarm_and_one_recovery_notification(pair: ContainerPair) -> None:
    """Each node reports the failure and the recovery. Each step takes the administrator ten minutes."""
    notifications: list[str] = []

    def ten_minutes_later(what: str) -> None:
        wait_for_stable_status(pair)
        for node in filter(pair.is_on, NODES):
            pair.run(node, NOTIFY_LATER, check=False, timeout=60)
            notifications.extend(pair.run(node, f"cat {RECEIVED}; : > {RECEIVED}").stdout.splitlines())
            print(f"-- {what}: {node}", *notifications, pair.run(node, "kc-status", check=False).stdout, sep="\n")

    define(pair)
    for node in NODES:
        pair.write(node, "/etc/kisscluster/notify.d/pager", HOOK, 0o755)
        pair.run(node, f"touch {RECEIVED}; systemctl start kc-notify.service")
    ten_minutes_later("healthy")
    assert notifications == []
    for vm in VMS:
        pair.fail_disk("node2", vm, True)
    pair.wait(lambda: not has_no_problem(pair), REPORT_TIME, "kc-status reports it")
    ten_minutes_later("failed")
    assert notifications == ["wrong lab: critical: web1, web2: its disk on node2 has failed; all guests run"] * 2
    standby, _, new_group, configure, back = WITH_ANSIBLE["A disk"]
    for line in standby.lines:
        type_line(pair, "node2", line)
    ten_minutes_later("standby")
    shut_down(pair, "node2")
    ten_minutes_later("off")
    new_disk(pair)
    ten_minutes_later("a new disk")
    for line in new_group.lines:
        type_line(pair, "node2", line)
    ten_minutes_later("a volume group")
    for node, step in (("node1", configure), ("node2", back)):
        for line in step.lines:
            type_line(pair, node, line)
    pair.wait(lambda: has_no_problem(pair), REPORT_TIME, "the pair is healthy")
    ten_minutes_later("repaired")
    ten_minutes_later("later")
    assert [line.partition(" recovered ")[0] for line in notifications[2:]] == ["well lab: web1, web2"] * 2
