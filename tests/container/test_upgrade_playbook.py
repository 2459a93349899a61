"""The playbook `upgrade` reboots one node after the other, while all guests keep running."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from kisscluster import VERSION
from kisscluster.cluster.decide import drbd_config
from tests.container.checks import assert_no_write_lost, stored_files
from tests.container.conftest import make_healthy
from tests.container.upgrades import boots, prepare_for_upgrade, upgrade, version
from tests.lab import drbd_common, package, setup
from tests.lab.container import ContainerPair
from tests.lab.control_machine import DEBIAN_12, DEBIAN_13, ControlMachine, changed, recap
from tests.lab.memory_mark import mark, marked
from tests.lab.pair import NODES, VMS, other

NEWER = "99.0"
HEALTH_TIME, WRITE_TIME = 30, 10  # seconds


@pytest.fixture(scope="module")
def control(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlMachine]:
    pair = ContainerPair(package.deb())
    try:
        make_healthy(pair)
        yield prepare_for_upgrade(pair, tmp_path_factory.mktemp("upgrade"))
    finally:
        pair.close()


ADD_FENCE_COMMANDS = f"""sed -i 's|^    storage = .*|&\\n    fence = "touch /root/fenced; false"|' {setup.CONFIG}"""


def test_upgrade_from_the_last_release_keeps_guests_and_configuration(tmp_path: Path) -> None:
    """No configuration file changes, and a fence command without `fence_timeout` must still succeed.

    Only DRBD's common options change: they gain those for speed, unless the administrator has set them.
    """
    pair = ContainerPair(package.released(package.RELEASED[-1]))
    try:
        make_healthy(pair)
        for node in NODES:
            pair.run(node, f"{ADD_FENCE_COMMANDS} && systemctl restart kc-heartbeat")
            pair.run(node, f"sed -i 's/# c-plan-ahead .*/c-fill-target 1M;/' {drbd_common.PATH}")
            pair.write(node, "/usr/local/sbin/lsblk", "#!/bin/sh\necho 0\n", 0o755)  # it reports SSDs
        pair.run("node2", f"sed -i 's/# disk-drain .*/al-extents 3389;/' {drbd_common.PATH}")
        control = prepare_for_upgrade(pair, tmp_path)
        control.wait_until_healthy(HEALTH_TIME)
        files = {node: stored_files(pair, node) for node in NODES}
        common = {node: drbd_config.options(pair.read(node, drbd_common.PATH)) for node in NODES}
        for vm, settings in VMS.items():
            mark(pair, settings.home, vm)
        assert "no drill is possible" in upgrade(control, upgrade_deb=str(package.deb()), upgrade_drill=True,
                                                 kisscluster_resync_checksums="always")
        for node, extents in zip(NODES, ("6433", "3389"), strict=True):
            speed = {"common disk al-extents": extents, "common net max-buffers": "6400",
                     "common net csums-alg": "sha256", "common disk c-fill-target": "160k",
                     "common disk c-plan-ahead": "2", "common disk resync-rate": "30M"}
            assert drbd_config.options(pair.read(node, drbd_common.PATH)) == common[node] | speed
            del files[node][drbd_common.PATH[1:]]
            assert version(control, node, "kisscluster") == VERSION
            assert files[node].items() <= stored_files(pair, node).items()
            assert "no line fence_timeout" in pair.run(node, "kc-status && test ! -e /root/fenced").stdout
        pair.run("node1", "kc-migrate web2", timeout=60)
        for vm, settings in VMS.items():
            control.wait_for_writes(vm, settings.home, WRITE_TIME)
            assert marked(pair, settings.home, vm), f"{vm} has booted"
            assert_no_write_lost(pair, vm, other(settings.home))
    finally:
        pair.close()


@pytest.fixture(scope="module")
def old_control(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ControlMachine]:
    """Both nodes run the last release."""
    with closing(ContainerPair(package.released(package.RELEASED[-1]))) as pair:
        make_healthy(pair)
        yield prepare_for_upgrade(pair, tmp_path_factory.mktemp("old"))


@pytest.mark.rare
def test_dry_run_of_the_upgrade_plans_no_drill_for_a_pair_that_never_passed_one(old_control: ControlMachine) -> None:
    assert upgrade(old_control, "--check", program=DEBIAN_13).count("Would run no drill") == 2


@pytest.mark.rare
def test_upgrade_that_would_invalidate_a_guests_snapshot_is_refused_before_any_guest_moves(
        old_control: ControlMachine) -> None:
    control, pair, deb = old_control, old_control.pair, str(package.deb())
    pair.run("node2", "kc-snapshot web2", timeout=60)
    before, start, old = boots(control), time.monotonic(), version(control, "node1", "kisscluster")
    for program, reboot in ((DEBIAN_12, "always"), (DEBIAN_13, "always"), (DEBIAN_13, "needed")):
        output = upgrade(control, expect=2, program=program, upgrade_deb=deb, upgrade_reboot=reboot)
        assert '"The upgrade of node2 would void the snapshot of web2.",\n' in output
        assert '"    kc-snapshot --delete web2"\n' in output and max(map(len, output.splitlines())) < 400
    assert changed(upgrade(control, upgrade_reboot="needed")) == [0, 0], "with nothing to upgrade, no node is emptied"
    assert boots(control) == before and [version(control, node, "kisscluster") for node in NODES] == [old, old]
    for vm, settings in VMS.items():
        assert {dot.node for dot in pair.dots(vm).after(start)} == {settings.home}
    pair.run("node2", "kc-rollback --yes web2", timeout=120)


@pytest.mark.hours
def test_dry_run_of_the_upgrade_changes_nothing_and_lists_its_steps(control: ControlMachine) -> None:
    before, start = boots(control), time.monotonic()
    for node in NODES:
        control.offer(node, "2")
        control.pair.run(node, "apt-get -q update", timeout=60)
    output = upgrade(control, "--check", "--diff")
    for step in ("Would migrate the guests of node1 to node2", "Would upgrade: kc-lab", "Would reboot"):
        assert step in output
    assert boots(control) == before and all(version(control, node, "kc-lab") == "1" for node in NODES)
    for vm, settings in VMS.items():
        assert {dot.node for dot in control.pair.dots(vm).after(start)} == {settings.home}


@pytest.mark.hours
def test_upgrade_reboots_both_nodes_in_turn_without_restarting_a_guest(control: ControlMachine) -> None:
    before = boots(control)
    for vm, settings in VMS.items():
        mark(control.pair, settings.home, vm)
    output = upgrade(control, upgrade_deb=str(package.newer(control.top, NEWER)))
    assert min(changed(output)) > 5
    assert boots(control) == [count + 1 for count in before]
    for node in NODES:
        assert version(control, node, "kc-lab") == "2" and version(control, node, "kisscluster") == NEWER
        assert control.pair.run(node, "kc-status -q && ! kc-standby status", check=False).returncode == 0
    for vm in VMS:  # node2 was emptied last, and failback_after is not over
        assert marked(control.pair, "node1", vm), f"{vm} has booted"
    control.wait_for_writes("web2", "node1", WRITE_TIME)


@pytest.mark.hours
def test_failed_migration_stops_the_upgrade_and_moves_the_already_migrated_guest_back(control: ControlMachine) -> None:
    """Both guests run on node1. The first migrates, the second cannot, and the first returns."""
    pair, before = control.pair, boots(control)
    pair.run("node2", "test ! -e /run/kisscluster/local/running/web2 || kc-migrate web2", timeout=60)
    control.wait_until_healthy(HEALTH_TIME)
    for vm in VMS:
        mark(pair, "node1", vm)
    # it answers, so that kc-status sees no closed port, and takes no data
    rule = f"tcp dport {16000 + VMS['web2'].minor} meta length > 1000 reject with tcp reset"
    pair.run("node2", f"nft 'add table inet lab; add chain inet lab in {{ type filter hook input priority 0; }}; "
                      f"add rule inet lab in {rule}'")
    output = upgrade(control, expect=2)
    pair.run("node2", "nft delete table inet lab")
    assert "node1 cannot be emptied" in output and "kc-migrate: web2: migration failed: " in output
    assert recap(output)["node2"]["changed"] == 0 and boots(control) == before
    for vm in VMS:
        control.wait_for_writes(vm, "node1", WRITE_TIME)
        assert marked(pair, "node1", vm), f"{vm} has booted"
    pair.run("node1", "kc-migrate web2", timeout=60)
    control.wait_until_healthy(HEALTH_TIME)


@pytest.mark.rare
def test_node_that_reboots_for_an_upgrade_is_not_fenced_by_its_peer(control: ControlMachine) -> None:
    """It is silent for minutes. No guest waits for it, so its peer must not switch it off."""
    pair, before = control.pair, boots(control)
    fenced = setup.kisscluster_conf(dict.fromkeys(NODES, "touch /root/fenced; false"), **setup.SETTINGS)
    for node in NODES:
        pair.write(node, setup.CONFIG, fenced)
    control.wait_until_healthy(HEALTH_TIME)
    assert isinstance(pair, ContainerPair)
    pair.nodes["node2"].firmware = 10.0
    try:
        upgrade(control, "--limit", "node2")
    finally:
        pair.nodes["node2"].firmware = 0.0
    assert boots(control) == [before[0], before[1] + 1]
    silent = "journalctl -b -t kc-quorum -o cat | grep -q 'the peer seems dead'"
    pair.run("node1", f"{silent} && ! test -e /root/fenced")
    for node in NODES:
        pair.write(node, setup.CONFIG, setup.kisscluster_conf(**setup.SETTINGS))
    control.wait_until_healthy(HEALTH_TIME)


@pytest.mark.hours
@pytest.mark.parametrize(("command", "undo"),
                         [("kc-standby", "kc-standby off"), ("kc-maintenance", "kc-maintenance off")])
def test_upgrade_is_refused_during_standby_or_maintenance(control: ControlMachine, command: str, undo: str) -> None:
    """An interrupted run may have left that flag, so the playbook prints the command that clears it."""
    control.pair.run("node2", f"{command} on --wait")
    before = boots(control)
    output = upgrade(control, expect=2)
    assert f'"    {undo}"' in output and "kc-status lists problems on node2" in output
    assert max(row["changed"] for row in recap(output).values()) == 0 and boots(control) == before
    control.pair.run("node2", undo)
    control.wait_until_healthy(HEALTH_TIME)


@pytest.mark.rare
def test_upgrade_set_to_reboot_if_needed_reboots_only_the_node_that_requires_it(control: ControlMachine) -> None:
    """Neither node has a package to upgrade."""
    before = boots(control)
    assert changed(upgrade(control, upgrade_reboot="needed")) == [0, 0]
    control.pair.run("node2", "touch /run/reboot-required")
    assert changed(upgrade(control, upgrade_reboot="needed", program=DEBIAN_13))[0] == 0
    assert boots(control) == [before[0], before[1] + 1]


@pytest.mark.rare
def test_upgrade_stops_if_a_node_does_not_return(control: ControlMachine) -> None:
    """That node stays in standby, and its peer is not touched. After a repair the next run continues."""
    pair, before = control.pair, boots(control)
    for node in NODES:
        control.offer(node, "3")
    old = version(control, "node2", "kc-lab")
    pair.run("node1", "systemctl disable kisscluster.target")
    output = upgrade(control, upgrade_boot_seconds=30, upgrade_drill=True, expect=2, program=DEBIAN_13)
    assert "The upgrade of node1 has stopped" in output and "node1 was not back 30 s after" in output
    assert boots(control) == [before[0] + 1, before[1]] and version(control, "node2", "kc-lab") == old
    assert pair.run("node1", "kc-standby status", check=False).returncode == 0
    for vm in VMS:
        control.wait_for_writes(vm, "node2", WRITE_TIME)
    pair.run("node1", "systemctl enable --now kisscluster.target && kc-standby off")
    pair.run("node2", "kc-drill --dismiss")
    control.wait_until_healthy(HEALTH_TIME)
    assert changed(upgrade(control, "--limit", "node2", program=DEBIAN_13), ("node2",))[0] > 5
    assert version(control, "node2", "kc-lab") == "3"


@pytest.mark.rare
def test_upgrade_of_the_node_that_runs_ansible_is_refused(control: ControlMachine) -> None:
    inventory = control.inventory("", node1="local", node2="local")
    control.pair.write("node1", "/root/pair.json", json.dumps(inventory))
    play = "ansible-playbook -i /root/pair.json kisscluster.pair.upgrade"
    done = control.pair.run("node1", play, timeout=100, check=False)
    output = " ".join(done.stdout.split())
    assert done.returncode == 2 and "Upgrade the other node from here, with --limit node2" in output
