"""An administrator's commands on the container pair, and a QEMU that ends by itself."""

from __future__ import annotations

import json
import shlex
import time

import pytest

from tests.container.checks import (
    MAX_PAUSE,
    assert_ran_at_home,
    run_failover_once,
    state_file,
    wait_for_decision,
    wait_until_config_is_read,
    wrote_since,
)
from tests.container.conftest import connected
from tests.container.preparation import set_up_ssh
from tests.lab import setup
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES, VMS


@pytest.fixture
def quick(cluster: ContainerPair) -> ContainerPair:
    """The test guest ignores the power button, so it gets one second to stop."""
    for node in NODES:
        for vm in VMS:
            cluster.write(node, f"/etc/kisscluster/vm/{vm}.conf", setup.vm_conf(vm, stop_timeout=1))
    wait_until_config_is_read(cluster)
    return cluster


def test_guest_stopped_by_kc_vm_stop_stays_off_on_both_nodes(quick: ContainerPair) -> None:
    done = quick.run("node2", "kc-vm-stop web1")                   # on the node that does not run it
    assert "kc-vm-start web1" in done.stderr
    quick.wait(lambda: "Secondary/Secondary" in state_file(quick, "node1", "drbd/web1"), 10, "demoted")
    assert quick.run("node1", "kc-status", check=False).returncode == 0
    start = time.monotonic()
    for node in NODES:
        run_failover_once(quick, node)
    assert not quick.dots("web1").after(start)
    quick.run("node2", "kc-vm-start web1")
    quick.wait(wrote_since(quick, "web1", start, "node1"), 10, "web1 runs at home again")


def test_standby_moves_the_guest_to_the_peer_and_its_end_does_not_move_it_back(quick: ContainerPair) -> None:
    start = time.monotonic()
    done = quick.run("node1", "kc-standby on")
    assert "kc-standby off" in done.stderr
    quick.wait(wrote_since(quick, "web1", start, "node2"), 25, "web1 runs on node2")
    quick.wait(lambda: state_file(quick, "node1", "decision").startswith("none "), 10, "node1 decides none")
    quick.wait(lambda: connected(quick), 5, "mirrored all the time")
    quick.run("node1", "kc-standby off")
    quick.wait(lambda: state_file(quick, "node1", "decision").startswith("home "), 10, "node1 may serve again")
    moment = time.monotonic()
    quick.wait(wrote_since(quick, "web1", moment + 1, "node2"), 5, "nothing moves by itself")


def test_maintenance_mode_keeps_guests_in_place_despite_standby(quick: ContainerPair) -> None:
    quick.run("node2", "kc-maintenance on")
    wait_for_decision(quick, "hold ")
    start = time.monotonic()
    quick.run("node1", "kc-standby on")
    for node in NODES:
        run_failover_once(quick, node)
    assert_ran_at_home(quick, "web1", start, MAX_PAUSE)
    quick.run("node1", "kc-standby off; kc-maintenance off")
    wait_for_decision(quick, "home ")


def test_guest_that_powers_itself_off_stays_off(quick: ContainerPair) -> None:
    quick.run("node1", "kill -TERM $(cat /run/kisscluster/vm/web1/pid)")     # QEMU ends with 0, as at a poweroff
    quick.wait(lambda: "Secondary/Secondary" in state_file(quick, "node1", "drbd/web1"), 10, "demoted")
    start = time.monotonic()
    for node in NODES:
        run_failover_once(quick, node)
    assert not quick.dots("web1").after(start)
    for node in NODES:
        assert "switched itself off" in quick.run(node, "kc-status", check=False).stdout
    quick.run("node1", "kc-vm-start web1")
    quick.wait(wrote_since(quick, "web1", start, "node1"), 10, "web1 runs again")


def kill_qemu(pair: ContainerPair, vm: str) -> None:
    pair.wait(lambda: pair.run("node1", f"kill -KILL $(cat /run/kisscluster/vm/{vm}/pid)", check=False).returncode == 0,
              15, "QEMU runs, and is killed")


def test_crashed_qemu_is_restarted_but_left_down_after_repeated_crashes(quick: ContainerPair) -> None:
    start = time.monotonic()
    kill_qemu(quick, "web1")
    quick.wait(wrote_since(quick, "web1", start + 0.5, "node1"), 10, "restarted")
    quick.run("node1", "systemctl reset-failed kc-vm@web1", check=False)

    def is_left_down() -> bool:
        quick.run("node1", "kill -KILL $(cat /run/kisscluster/vm/web1/pid)", check=False)
        return bool(quick.run("node1", "test -e /run/kisscluster/local/failed/web1", check=False).returncode == 0)
    quick.wait(is_left_down, 30, "left down")
    done = quick.run("node1", "kc-status", check=False)
    assert done.returncode == 1
    assert "failed again and again" in done.stdout and "kc-vm-start web1" in done.stdout
    start = time.monotonic()
    quick.run("node1", "kc-vm-start web1")
    quick.wait(wrote_since(quick, "web1", start, "node1"), 10, "web1 runs again")


def test_manual_restarts_do_not_count_against_the_start_limit(quick: ContainerPair) -> None:
    for _ in range(5):
        start = time.monotonic()
        quick.run("node1", "kc-vm-stop web1 && kc-vm-start web1", timeout=60)
        quick.wait(wrote_since(quick, "web1", start + 1, "node1"), 10, "web1 runs again")


def test_failover_does_not_demote_a_disk_while_an_administrator_holds_its_lock(quick: ContainerPair) -> None:
    """The manual uses this lock to reset a guest's UEFI variables."""
    quick.run("node1", "kc-vm-stop web1", timeout=60)
    wanted = "journalctl -q -t kc-failover --since @$since | grep -q 'demote web1'"
    script = f"drbdadm primary web1; until {wanted}; do sleep 0.2; done; drbdadm role web1; drbdadm secondary web1"
    line = 'since=$(date +%s); export since; flock /run/kisscluster/lock/web1 sh -ec "$0"'
    done = quick.run("node1", f"sh -c {shlex.quote(line)} {shlex.quote(script)}", timeout=60)
    assert done.stdout.startswith("Primary/")
    quick.run("node1", "kc-vm-start web1", timeout=60)
    quick.wait(wrote_since(quick, "web1", time.monotonic(), "node1"), 20, "web1 runs again")
    assert quick.run("node1", "systemctl --failed --plain --no-legend").stdout == ""


def test_burst_of_wake_up_files_leaves_no_unit_failed(quick: ContainerPair) -> None:
    start = time.monotonic()
    files = "/run/kisscluster/wake/failover /run/kisscluster/wake/quorum"
    quick.run("node1", f"for i in $(seq 300); do touch {files}; done", timeout=60)
    quick.wait(lambda: quick.run("node1", "ls /run/kisscluster/wake").stdout == "", 10, "all files are removed")
    assert quick.run("node1", "systemctl --failed --plain --no-legend").stdout == ""
    assert quick.run("node1", "systemctl is-active kc-failover.path kc-quorum.path").stdout.split() == ["active"] * 2
    assert_ran_at_home(quick, "web1", start, MAX_PAUSE)


HOST_FINDINGS = {"kernel.panic is 0", "the clock is not synchronised",       # the host's
              "notifications cannot be sent: there is no mail server"}


def doctor(pair: ContainerPair, node: str, user: str = "") -> tuple[int, set[str], set[str]]:
    """Return kc-doctor's exit status, its findings except those about this host, and the checks it could not make."""
    done = pair.run(node, f"{user} kc-doctor --json", check=False)
    report = json.loads(done.stdout)
    return done.returncode, {item["text"] for item in report["findings"]} - HOST_FINDINGS, set(report["unknown"])


def test_stopping_the_failover_unit_does_not_count_as_a_failure(quick: ContainerPair) -> None:
    """Otherwise kc-log would report a failure at each reboot."""
    unit = "kc-failover.service"
    command = f"systemctl start --no-block {unit} && systemctl stop {unit} && systemctl show --value -P Result {unit}"
    assert {quick.run("node1", command).stdout for _ in range(3)} == {"success\n"}


def test_doctor_reports_exactly_the_settings_that_were_broken(quick: ContainerPair) -> None:
    set_up_ssh(quick)
    for node in NODES:
        status, found, unknown = doctor(quick, node)
        assert (found, unknown - {"clock"}) == (set(), set()) and status in (0, 1, 112)
    status, found, unknown = doctor(quick, "node1", "setpriv --reuid=nobody --clear-groups --")
    assert found == set() and "secret" in unknown and status in (1, 112)
    file = quick.read("node1", "/etc/drbd.d/web1.res")
    breakages = ["sed -i s/resource-and-stonith/dont-care/ /etc/drbd.d/web1.res", "ip link set stor mtu 9000",
             "systemctl disable kisscluster.target", "chmod 0640 /etc/kisscluster/secret"]
    quick.run("node1", " && ".join(breakages))
    _, found, _ = doctor(quick, "node1")
    repairs = ["systemctl enable kisscluster.target", "ip link set stor mtu 1500", "chmod 0600 /etc/kisscluster/secret"]
    quick.run("node1", " && ".join(repairs))
    quick.write("node1", "/etc/drbd.d/web1.res", file)
    assert {text.rpartition("/")[2] for text in found} == {
        "DRBD's disk fencing is dont-care: expected resource-and-stonith", "kisscluster.target is not enabled",
        "packets of 9000 bytes, the storage interface's MTU, do not reach node2",
        "secret: mode 0640: expected 0600, nobody but root may read it"}
    assert doctor(quick, "node1")[1] == set()
    assert doctor(quick, "node2")[1] == set()
