"""Every command of docs/replace.md is typed where the page says, and the pair is as it was."""

from __future__ import annotations

import shlex
import time
from collections.abc import Callable

import pytest

from tests.container.conftest import make_healthy, sample
from tests.container.definitions import DEFAULTS
from tests.container.notifications import HEARD, LONG_AGO, PAGER
from tests.container.preparation import ELSEWHERE, acquaint
from tests.container.repairs import LONG, SETTLES, SOON, behind, goes_on, green, new_machine, nothing_lost, screens
from tests.lab import container_root
from tests.lab.container import DISK_MEBIBYTES, ContainerPair
from tests.lab.control_machine import Site
from tests.lab.manual_steps import BY_HAND, DESK, EACH, WITH_ANSIBLE, Step
from tests.lab.pair import NODES, PRODUCTION, STORAGE, VMS, slowness

pytestmark = pytest.mark.long(minutes=1)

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
    acquaint(containers)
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
    pair.net.run("ip", "address", "add", "192.0.2.2/24", "dev", "prod")


# what is done with hands, before which block
DONE: dict[tuple[str, int], Callable[[ContainerPair], None]] = {
    ("A machine", 0): lambda pair: new_machine(pair, "/usr/local/sbin/lvcreate"),
    ("A disk", 1): new_disk, ("The switch", 0): new_switch}
# what the files say that node2's networks are configured with, from its next boot on
FILES = {"An address on the LAN": (PRODUCTION, "192.0.2.22"), "An address on the storage link": (STORAGE, "10.0.0.12")}


def type_line(pair: ContainerPair, node: str, line: str) -> None:
    """For each guest, where it names one; a reboot is over when the node is back."""
    for vm in VMS if EACH in line else ("",):
        boots = pair.boots(node)
        typed = line.replace("web1", vm or "web1").replace("enp3s0", "stor")
        pair.run(node, f"bash -c {shlex.quote(typed)}", timeout=60)
        if line == "reboot":
            pair.wait(lambda: pair.boots(node) > boots, 60, "it is back")  # noqa: B023


@pytest.fixture(scope="module")
def desk(containers: ContainerPair, tmp_path_factory: pytest.TempPathFactory) -> Site:
    """Where Ansible runs, and what the playbooks have made of the pair already."""
    return Site(containers, tmp_path_factory.mktemp("desk"), {"kisscluster_network": "leave", **ELSEWHERE})


@pytest.mark.hours
@pytest.mark.parametrize("name", WITH_ANSIBLE)
def test_with_ansible(pair: ContainerPair, desk: Site, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The same page, its other way; what it says to change in pair.yml is changed."""
    for node in NODES:
        desk.enter(node)
    define(pair)
    play(pair, name, WITH_ANSIBLE[name], monkeypatch, desk)


def define(pair: ContainerPair) -> None:
    """The guests as kc-configure knows them."""
    pair.write("node1", "/etc/kisscluster/definitions/defaults.yml", f"{DEFAULTS}disks: [{DISK_MEBIBYTES}M]\n")
    for vm, settings in VMS.items():
        pair.write("node1", f"/etc/kisscluster/definitions/vm/{vm}.yml", f"node: {settings.home}\n")
    pair.run("node1", "kc-configure", timeout=300)


@pytest.mark.parametrize("name", sample(BY_HAND, "A machine"))
def test_by_hand(pair: ContainerPair, name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    play(pair, name, BY_HAND[name], monkeypatch)


def play(pair: ContainerPair, name: str, recipe: list[Step], monkeypatch: pytest.MonkeyPatch,
         desk: Site | None = None) -> None:
    before, began = behind(pair), time.monotonic()
    if name in FILES:
        addresses, new = FILES[name]
        monkeypatch.setitem(addresses, "node2", new)
    for number, step in enumerate(recipe):
        if by_hands := DONE.get((name, number)):
            by_hands(pair)
        for node in step.where:
            for line in step.lines:
                print(f"{time.monotonic() - began:5.1f} {node}# {line}")
                if node == DESK:
                    assert desk
                    desk.type(line, SETTINGS.get(name, {}))
                else:
                    type_line(pair, node, line)
    pair.wait(lambda: green(pair), SOON, "all is well")
    goes_on(pair)
    nothing_lost(pair, before)


# What a node sees now has lasted for ten minutes
A_WHILE = "kc-notify; find /run/kisscluster/news -type f -exec touch -d '10 minutes ago' {} +; kc-notify"


def at_rest(pair: ContainerPair) -> None:
    """What kc-status shows stays the same, and was tried."""
    tried = "test -e /run/kisscluster/rehearsed && ! systemctl is-active kc-rehearse.service"
    on = list(filter(pair.is_on, NODES))
    pair.wait(lambda: not any(pair.run(node, tried, check=False).returncode for node in on), LONG, "all is tried")
    seen, since = screens(pair), time.monotonic()
    while time.monotonic() < since + SETTLES * slowness():
        if (now := screens(pair)) != seen:
            seen, since = now, time.monotonic()
        time.sleep(0.5)


def shut_down(pair: ContainerPair, name: str) -> None:
    """As a person does who wants to open the machine: it does not boot again."""
    node = pair.nodes[name]
    node.firmware = 3600.0
    pair.run(name, "systemctl poweroff", check=False)
    pair.wait(lambda: not node.process, LONG, "it is off")
    pair.power_off(name)
    node.firmware = 0.0


@pytest.mark.hours
def test_a_new_disk_is_two_messages(pair: ContainerPair, desk: Site) -> None:
    """That it has failed, and that all is well again; each step takes a person ten minutes."""
    heard: list[str] = []

    def a_while_later(what: str) -> None:
        at_rest(pair)
        for node in filter(pair.is_on, NODES):
            pair.run(node, A_WHILE, check=False, timeout=60)
            heard.extend(pair.run(node, f"cat {HEARD}; : > {HEARD}").stdout.splitlines())
            print(f"-- {what}: {node}", *heard, pair.run(node, "kc-status", check=False).stdout, sep="\n")

    for node in NODES:
        desk.enter(node)
    define(pair)
    for node in NODES:
        pair.write(node, "/etc/kisscluster/notify.d/pager", PAGER, 0o755)
        pair.run(node, f"touch {HEARD}; systemctl start kc-notify.service; {LONG_AGO}")
    a_while_later("healthy")
    assert heard == []
    for vm in VMS:
        pair.fail_disk("node2", vm, True)
    pair.wait(lambda: not green(pair), SOON, "it is told")
    a_while_later("failed")
    assert heard == ["wrong lab: critical: web1, web2: its disk on node2 has failed; all guests run"]
    standby, install, configure, back = WITH_ANSIBLE["A disk"]
    for line in standby.lines:
        type_line(pair, "node2", line)
    a_while_later("standby")
    shut_down(pair, "node2")
    a_while_later("off")
    new_disk(pair)
    a_while_later("a new disk")
    for line in install.lines:
        desk.type(line, {})
    a_while_later("installed")
    for node, step in (("node1", configure), ("node2", back)):
        for line in step.lines:
            type_line(pair, node, line)
    pair.wait(lambda: green(pair), SOON, "all is well")
    a_while_later("well")
    a_while_later("later")
    assert len(heard) == 2 and heard[1].startswith("well lab: web1, web2 recovered "), heard
