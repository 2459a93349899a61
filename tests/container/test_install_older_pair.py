"""The playbooks refuse a running pair before 0.10, and `install` upgrades it once it is stopped."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import closing

import pytest

from kisscluster import VERSION
from tests.container.checks import MAX_PAUSE, assert_no_write_lost, assert_ran_at_home, stored_files
from tests.container.conftest import make_healthy
from tests.container.preparation import NOT_IN_CONTAINERS
from tests.container.upgrades import prepare_for_upgrade, version
from tests.lab import package
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_12, DEBIAN_13, ControlMachine, recap
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other

pytestmark = pytest.mark.hours

RELEASES = [pytest.param("ef8c5f74", id="0.8"), pytest.param(package.RELEASED[0], id="0.1", marks=pytest.mark.rare)]
FILES = "find /etc /usr /var/cache /var/lib/dpkg -type f -printf '%p %s %T@\\n' | sort | cksum"
HEARTBEAT = "systemctl show -P InvocationID kc-heartbeat"
PATIENCE = 60  # seconds


@pytest.fixture(params=RELEASES)
def control(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlMachine]:
    with closing(ContainerPair(package.released(request.param))) as pair:
        make_healthy(pair)
        control = prepare_for_upgrade(pair, tmp_path_factory.mktemp("older"))
        control.settings = {"kisscluster_network": "leave", **NOT_IN_CONTAINERS}
        yield control


def assert_refused(control: ControlMachine, playbook: str, *options: str, program: str = DEBIAN_12,
                   **variables: object) -> None:
    old = version(control, "node1", "kisscluster")
    output = control.play(*options, playbook=playbook, variables=variables, expect=2, program=program)
    assert f"has KISScluster {old}, and these playbooks need 0.10 or later." in output
    assert "apt install kisscluster=0.10" in output and "Or stop all guests and kisscluster.target" in output
    assert not any(row["changed"] for row in recap(output).values())


def test_playbooks_refuse_a_running_older_pair_change_nothing_and_disturb_no_guest(control: ControlMachine) -> None:
    pair = control.pair
    assert isinstance(pair, ContainerPair)
    for vm, settings in VMS.items():
        mark(pair, settings.home, vm)
    (control.top / "definitions/vm").mkdir(parents=True)
    before, start = [pair.run(node, f"{FILES}; {HEARTBEAT}").stdout for node in NODES], time.monotonic()
    assert_refused(control, "upgrade")
    assert_refused(control, "upgrade", "--limit", "node2", program=DEBIAN_13)
    assert_refused(control, "install")
    assert_refused(control, "install", "--check", program=DEBIAN_13)
    assert_refused(control, "vms", vms_definitions=f"{control.top}/definitions")
    assert [pair.run(node, f"{FILES}; {HEARTBEAT}").stdout for node in NODES] == before
    for vm, settings in VMS.items():
        assert_ran_at_home(pair, vm, start, MAX_PAUSE)
        assert marked(pair, settings.home, vm), f"{vm} has booted"


def test_install_playbook_upgrades_an_older_pair_once_both_nodes_are_stopped(control: ControlMachine) -> None:
    pair = control.pair
    assert isinstance(pair, ContainerPair)
    for vm, settings in VMS.items():
        pair.run(settings.home, f"kc-vm-stop {vm}", PATIENCE)
    pair.run("node1", "systemctl stop kisscluster.target", PATIENCE)
    assert_refused(control, "install")
    pair.run("node2", "systemctl stop kisscluster.target", PATIENCE)
    assert_refused(control, "install", kisscluster_deb="")  # that run would upgrade nothing
    files = [stored_files(pair, node) for node in NODES]
    control.play("--check", program=DEBIAN_13)
    control.play()
    for node, before in zip(NODES, files, strict=True):
        assert version(control, node, "kisscluster") == VERSION
        guests = {path: line for path, line in before.items() if any(vm in path for vm in VMS)}
        assert guests and guests.items() <= stored_files(pair, node).items()
    for node in NODES:
        boots = pair.boots(node)
        pair.run(node, "systemctl reboot", check=False)
        pair.wait(lambda node=node, boots=boots: pair.boots(node) > boots, PATIENCE, f"{node} has booted")
        control.wait_until_healthy(PATIENCE)
    for vm, settings in VMS.items():
        pair.run(settings.home, f"kc-vm-start {vm}", PATIENCE)
        control.wait_for_writes(vm, settings.home, PATIENCE)
        assert_no_write_lost(pair, vm, other(settings.home))
