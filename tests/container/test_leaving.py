"""A guest that must leave its node is not restarted for something that passes."""

from __future__ import annotations

import time
from contextlib import closing

import pytest

from tests.container.checks import assert_no_write_lost
from tests.container.conftest import make_healthy, ready, runs
from tests.container.preparation import copy_package
from tests.lab import migration, package, setup
from tests.lab.container import ContainerPair
from tests.lab.held_disk import PATIENCE, VM, assert_guest_waits_for_its_disk, assert_runs_with_its_memory, hold_disk
from tests.lab.memory_mark import mark, marked, monitor
from tests.lab.pair import NODES, VMS, other

pytestmark = pytest.mark.hours


def wait_for_file(pair, name, text=""):
    found = f"grep -q '{text}' /run/kisscluster/{name}"
    pair.wait(lambda: not pair.run("node1", found, check=False).returncode, PATIENCE, f"{name}: {text}")


def begin_slow_migration(pair, command):
    pair.spoiled = True
    mark(pair, "node1", VM)
    migration.fill(pair, "node1", VM, 32, migration.RANDOM)
    migration.narrow(pair, 8)
    pair.run("node1", command, check=False)
    wait_for_file(pair, f"migration/{VM}", "^moving")


def test_reboot_waits_for_the_peers_lan_while_root_can_log_in_and_restarts_no_guest(cluster):
    cluster.run("node1", "ssh-keygen -A && systemctl unmask ssh && systemctl start ssh")
    cluster.run("node1", "mkdir -p /root/.ssh; cd /root/.ssh && ssh-keygen -N '' -f own && cp own.pub authorized_keys")
    begin_slow_migration(cluster, "systemctl reboot")
    cluster.cable("node2", "production", False)
    wait_for_file(cluster, "peer/local/lan", "gone")
    wait_for_file(cluster, f"migration/{VM}", "^failed")
    login = "ssh -n -i /root/.ssh/own -o StrictHostKeyChecking=no 127.0.0.1 journalctl -t kc-leave"
    cluster.wait(lambda: "the shutdown waits for" in cluster.run("node1", login).stdout, 30, "root sees the reason")
    cluster.run("node1", f"drbdadm disconnect {VM}")  # DRBD does that itself after some broken migrations
    migration.narrow(cluster, 0)
    cluster.cable("node2", "production", True)
    assert_runs_with_its_memory(cluster, "node2")


@pytest.mark.rare
def test_reboot_starts_its_killed_heartbeat_again_and_restarts_no_guest(cluster):
    boots = cluster.boots("node1")
    begin_slow_migration(cluster, "systemctl reboot")
    stop_waits = "systemctl is-active kc-heartbeat && systemctl list-jobs kc-heartbeat.service | grep 'stop *waiting'"
    for count in (1, 2):
        cluster.run("node1", "systemctl kill --signal=KILL kc-heartbeat")
        again = f"test $(journalctl -b -t kc-leave | grep -c 'starting it again') = {count} && {stop_waits}"
        cluster.wait(lambda again=again: not cluster.run("node1", again, check=False).returncode, 30, "it runs again")
    migration.narrow(cluster, 0)
    assert_runs_with_its_memory(cluster, "node2")
    cluster.wait(lambda: cluster.boots("node1") > boots, PATIENCE, "node1 has booted")


def test_guest_that_crashes_during_a_reboot_boots_on_the_peer_while_another_still_migrates(cluster):
    cluster.run("node2", "kc-migrate web2", PATIENCE)
    migration.fill(cluster, "node1", "web2", 32, migration.RANDOM)
    begin_slow_migration(cluster, "systemctl reboot")
    cluster.run("node1", "systemctl kill --signal=KILL kc-vm@web2")
    cluster.wait(lambda: runs(cluster, "web2", "node2"), PATIENCE, "web2 has booted on node2")
    assert runs(cluster, VM, "node1")


def test_reboot_ends_a_qemu_that_hangs_and_its_guest_boots_on_the_peer(cluster):
    cluster.spoiled, boots = True, cluster.boots("node1")
    cluster.run("node1", f"systemctl kill --signal=STOP kc-vm@{VM}")
    cluster.run("node1", "systemctl reboot", check=False)
    cluster.wait(lambda: runs(cluster, VM, "node2"), 150, f"{VM} has booted on node2")
    cluster.wait(lambda: cluster.boots("node1") > boots, PATIENCE, "node1 has booted")
    assert_no_write_lost(cluster, VM, "node2")


@pytest.mark.rare
def test_node_fences_a_peer_that_dies_during_its_shutdown_after_the_time_of_a_boot(containers):
    pair = containers
    make_healthy(pair, {**setup.GUESTS, "stop_timeout": 10})
    for node in NODES:
        fences = dict.fromkeys(NODES, "touch /root/fenced")
        pair.write(node, setup.CONFIG, setup.kisscluster_conf(fences, **setup.SETTINGS))
    pair.wait(lambda: ready(pair), PATIENCE, "the nodes agree")
    begin_slow_migration(pair, "systemctl reboot")
    pair.power_off("node2")
    died = time.monotonic()
    pair.wait((pair.nodes["node1"].root / "root/fenced").exists, 900 + PATIENCE, "node1 has run the fence command")
    fenced = time.monotonic()
    assert fenced - died > 890
    pair.wait(lambda: pair.dots(VM).after(fenced, "node1"), PATIENCE, f"{VM} writes again")


@pytest.mark.rare
def test_guest_keeps_running_while_another_program_holds_its_disk_open(cluster):
    cluster.spoiled = True
    assert_guest_waits_for_its_disk(cluster)


@pytest.mark.rare
def test_guest_stays_if_its_disk_is_opened_during_the_migration_and_migrates_afterwards(cluster):
    begin_slow_migration(cluster, "kc-standby on")
    hold_disk(cluster)
    migration.narrow(cluster, 0)
    wait_for_file(cluster, f"migration/{VM}", "held open by sleep")
    assert_runs_with_its_memory(cluster, "node1")
    cluster.run("node1", "systemctl stop reader")
    assert_runs_with_its_memory(cluster, "node2")


def test_paused_guest_stays_paused_on_its_way_there_and_back(cluster):
    mark(cluster, "node1", VM)
    monitor(cluster, "node1", VM, "stop")
    for node in NODES:
        cluster.run(node, f"kc-migrate {VM}", PATIENCE)
        assert "paused" in monitor(cluster, other(node), VM, "info status")
    monitor(cluster, "node1", VM, "cont")
    assert_runs_with_its_memory(cluster, "node1")


@pytest.mark.rare
def test_restart_of_a_guest_that_cannot_migrate_ends_with_the_standby_and_continues_with_the_next(containers):
    pair = containers
    make_healthy(pair, {**setup.GUESTS, "stop_timeout": 15, "extra": '"-device nvme,serial=1"'})
    pair.spoiled = True
    wait_for_file(pair, f"local/unmovable/{VM}")
    mark(pair, "node1", VM)
    pair.run("node1", "kc-standby on")
    wait_for_file(pair, f"pressed/{VM}")
    pair.run("node1", "kc-standby off")
    pair.wait(lambda: "would not help" in pair.run("node1", "journalctl -t kc-migrate").stdout, PATIENCE, "it stays")
    assert_runs_with_its_memory(pair, "node1")
    pair.run("node1", "kc-standby on")
    pair.wait(lambda: runs(pair, VM, "node2"), PATIENCE, "it has booted on node2")


def test_pair_of_the_last_release_and_this_version_reboots_either_node_without_a_restart():
    with closing(ContainerPair(package.released(package.RELEASED[-1]))) as pair:
        make_healthy(pair)
        copy_package(pair, "node1", path="/root/new.deb")
        pair.run("node1", "dpkg -i /root/new.deb </dev/null", PATIENCE)
        for vm in VMS:
            mark(pair, VMS[vm].home, vm)
        for node in NODES:
            pair.wait(lambda: ready(pair), PATIENCE, "both nodes are ready")
            boots = pair.boots(node)
            pair.run(node, "systemctl reboot", check=False)
            pair.wait(lambda node=node, boots=boots: pair.boots(node) > boots, PATIENCE, f"{node} has booted")
            assert all(marked(pair, other(node), vm) for vm in VMS), "a guest has booted"
