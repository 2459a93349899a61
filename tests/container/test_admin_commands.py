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
    wrote_since,
)
from tests.container.conftest import connected
from tests.container.preparation import drop_in, set_up_ssh
from tests.lab.container import ContainerPair
from tests.lab.pair import NODES


def test_guest_stopped_by_kc_vm_stop_stays_off_on_both_nodes(cluster: ContainerPair) -> None:
    done = cluster.run("node2", "kc-vm-stop web1")                   # on the node that does not run it
    assert "kc-vm-start web1" in done.stderr
    cluster.wait(lambda: "Secondary/Secondary" in state_file(cluster, "node1", "drbd/web1"), 10, "demoted")
    assert cluster.run("node1", "kc-status", check=False).returncode == 0
    start = time.monotonic()
    for node in NODES:
        run_failover_once(cluster, node)
    assert not cluster.dots("web1").after(start)
    cluster.run("node2", "kc-vm-start web1")
    cluster.wait(wrote_since(cluster, "web1", start, "node1"), 10, "web1 runs at home again")


@pytest.mark.parametrize(("node", "text"), [("node1", "its power is cut"), ("node2", "its power was probably cut")])
@pytest.mark.hours
def test_kc_vm_stop_reports_a_power_cut_on_either_node(cluster: ContainerPair, node: str, text: str) -> None:
    done = cluster.run(node, "kc-vm-stop --json web1")  # the guest ignores the power button
    (warning,) = json.loads(done.stdout)["warnings"]
    assert text in warning and "stop_timeout" in warning and warning in done.stderr
    assert "its power is cut" in cluster.run("node1", "kc-log web1").stdout
    assert "power" not in cluster.run(node, "kc-vm-start --json web1").stdout


@pytest.mark.hours  # CI has the scenario standby-of-node1, and a migration after a lost LAN in test_pair_faults
def test_standby_moves_the_guest_to_the_peer_and_it_stays_there_when_standby_ends(cluster: ContainerPair) -> None:
    start = time.monotonic()
    done = cluster.run("node1", "kc-standby on")
    assert "kc-standby off" in done.stderr
    cluster.wait(wrote_since(cluster, "web1", start, "node2"), 25, "web1 runs on node2")
    cluster.wait(lambda: state_file(cluster, "node1", "decision").startswith("none "), 10, "node1 decides none")
    cluster.wait(lambda: connected(cluster), 5, "mirrored all the time")
    cluster.run("node1", "kc-standby off")
    cluster.wait(lambda: state_file(cluster, "node1", "decision").startswith("home "), 10, "node1 may serve again")
    moment = time.monotonic()
    cluster.wait(wrote_since(cluster, "web1", moment + 1, "node2"), 5, "nothing moves by itself")


@pytest.mark.hours
def test_maintenance_mode_keeps_guests_in_place_despite_standby(cluster: ContainerPair) -> None:
    cluster.run("node2", "kc-maintenance --wait on")
    start = time.monotonic()
    cluster.run("node1", "kc-standby on")
    wait_for_decision(cluster, "hold maintenance is on")
    for node in NODES:
        run_failover_once(cluster, node)
    assert_ran_at_home(cluster, "web1", start, MAX_PAUSE)
    cluster.run("node1", "kc-standby off; kc-maintenance off")
    wait_for_decision(cluster, "home ")


def test_guest_that_powers_itself_off_stays_off(cluster: ContainerPair) -> None:
    cluster.run("node1", "kill -TERM $(cat /run/kisscluster/vm/web1/pid)")     # QEMU ends with 0, as at a poweroff
    cluster.wait(lambda: "Secondary/Secondary" in state_file(cluster, "node1", "drbd/web1"), 10, "demoted")
    start = time.monotonic()
    for node in NODES:
        run_failover_once(cluster, node)
    assert not cluster.dots("web1").after(start)
    for node in NODES:
        assert "switched itself off" in cluster.run(node, "kc-status", check=False).stdout
    cluster.run("node1", "kc-vm-start web1")
    cluster.wait(wrote_since(cluster, "web1", start, "node1"), 10, "web1 runs again")


def test_guests_unit_does_not_start_if_its_promotion_is_refused(cluster: ContainerPair) -> None:
    """web1 runs on node1, so node2 may not use its disk."""
    done = cluster.run("node2", "systemctl start kc-vm@web1", check=False)
    assert done.returncode != 0 and "dependency" in done.stderr
    run_failover_once(cluster, "node2")  # removes pending/web1


def kill_qemu(pair: ContainerPair, vm: str) -> None:
    pair.wait(lambda: pair.run("node1", f"kill -KILL $(cat /run/kisscluster/vm/{vm}/pid)", check=False).returncode == 0,
              15, "QEMU runs, and is killed")


def test_crashed_qemu_is_restarted_but_left_down_after_repeated_crashes(cluster: ContainerPair) -> None:
    start = time.monotonic()
    kill_qemu(cluster, "web1")
    cluster.wait(wrote_since(cluster, "web1", start + 0.5, "node1"), 10, "restarted")
    cluster.run("node1", "systemctl reset-failed kc-vm@web1", check=False)

    def is_left_down() -> bool:
        cluster.run("node1", "kill -KILL $(cat /run/kisscluster/vm/web1/pid)", check=False)
        return bool(cluster.run("node1", "test -e /run/kisscluster/local/failed/web1", check=False).returncode == 0)
    cluster.wait(is_left_down, 30, "left down")
    done = cluster.run("node1", "kc-status", check=False)
    assert done.returncode == 1
    assert "failed again and again" in done.stdout and "kc-vm-start web1" in done.stdout
    start = time.monotonic()
    cluster.run("node1", "kc-vm-start web1")
    cluster.wait(wrote_since(cluster, "web1", start, "node1"), 10, "web1 runs again")


@pytest.mark.hours
def test_guest_at_systemds_start_limit_is_reported_as_failed_on_a_slow_node(cluster: ContainerPair) -> None:
    """Each run of kc-vm-failed@ outlasts RestartSec=, so systemd could merge the last one with the one before."""
    cluster.spoiled = True
    cluster.run("node1", drop_in("kc-vm-failed@.service", "ExecStopPost=sleep 3"))
    cluster.run("node1", drop_in("kc-vm@.service", "ExecStart=", "ExecStart=false"))
    cluster.run("node1", "systemctl reset-failed kc-vm@web1")
    kill_qemu(cluster, "web1")
    cluster.wait(lambda: "failed again and again" in cluster.run("node1", "kc-status", check=False).stdout,
                 40, "kc-status reports the failure")


@pytest.mark.hours
def test_manual_restarts_do_not_count_against_systemds_start_limit(cluster: ContainerPair) -> None:
    for _ in range(5):
        start = time.monotonic()
        cluster.run("node1", "kc-vm-stop web1 && kc-vm-start web1", timeout=60)
        cluster.wait(wrote_since(cluster, "web1", start + 1, "node1"), 10, "web1 runs again")


def test_failover_does_not_demote_a_disk_while_an_administrator_holds_its_lock(cluster: ContainerPair) -> None:
    """The manual uses this lock to reset a guest's UEFI variables."""
    cluster.run("node1", "kc-vm-stop web1", timeout=60)
    wanted = "journalctl -q -t kc-failover --since @$since | grep -q 'demote web1'"
    script = f"drbdadm primary web1; until {wanted}; do sleep 0.2; done; drbdadm role web1; drbdadm secondary web1"
    line = 'since=$(date +%s); export since; flock /run/kisscluster/lock/web1 sh -ec "$0"'
    done = cluster.run("node1", f"sh -c {shlex.quote(line)} {shlex.quote(script)}", timeout=60)
    assert done.stdout.startswith("Primary/")
    cluster.run("node1", "kc-vm-start web1", timeout=60)
    cluster.wait(wrote_since(cluster, "web1", time.monotonic(), "node1"), 20, "web1 runs again")
    assert cluster.run("node1", "systemctl --failed --plain --no-legend").stdout == ""


def test_hundreds_of_triggers_for_the_failover_service_leave_no_systemd_unit_failed(cluster: ContainerPair) -> None:
    start = time.monotonic()
    files = "/run/kisscluster/wake/failover /run/kisscluster/wake/quorum"
    cluster.run("node1", f"for i in $(seq 300); do touch {files}; done", timeout=60)
    cluster.wait(lambda: cluster.run("node1", "ls /run/kisscluster/wake").stdout == "", 10, "all files are removed")
    assert cluster.run("node1", "systemctl --failed --plain --no-legend").stdout == ""
    assert cluster.run("node1", "systemctl is-active kc-failover.path kc-quorum.path").stdout.split() == ["active"] * 2
    assert_ran_at_home(cluster, "web1", start, MAX_PAUSE)


HOST_FINDINGS = {"kernel.panic is 0", "the clock is not synchronised",       # the host's
              "notifications cannot be sent: there is no mail server, or no hook"}


def doctor(pair: ContainerPair, node: str, user: str = "") -> tuple[int, set[str], set[str]]:
    """Return kc-doctor's exit status, its findings except those about this host, and the checks it could not make."""
    done = pair.run(node, f"{user} kc-doctor --json", check=False)
    report = json.loads(done.stdout)
    return done.returncode, {item["text"] for item in report["findings"]} - HOST_FINDINGS, set(report["unknown"])


def test_systemd_records_no_failure_when_the_kc_failover_service_is_stopped_right_after_its_start(
        cluster: ContainerPair) -> None:
    """Otherwise kc-log would report a failure at each reboot."""
    unit = "kc-failover.service"
    command = f"systemctl start --no-block {unit} && systemctl stop {unit} && systemctl show --value -P Result {unit}"
    assert {cluster.run("node1", command).stdout for _ in range(3)} == {"success\n"}


@pytest.mark.hours
def test_kc_vm_start_succeeds_only_if_qemu_starts_on_the_peer(cluster: ContainerPair) -> None:
    set_up_ssh(cluster)
    restart, file = "kc-vm-stop -q web1 && kc-vm-start web1", "/etc/kisscluster/vm/web1.conf"
    assert cluster.run("node2", restart).stderr == ""
    for node in NODES:
        cluster.run(node, f"echo 'extra = -device nosuch' >> {file}")
    done = cluster.run("node2", restart, check=False)
    for node in NODES:
        cluster.run(node, f"sed -i /nosuch/d {file}")
    assert done.returncode == 1 and "web1 ended on node1" in done.stderr, done
    cluster.run("node1", "kc-vm-start web1")


@pytest.mark.hours
def test_kc_doctor_reports_four_deliberately_broken_settings_and_nothing_else(cluster: ContainerPair) -> None:
    set_up_ssh(cluster)
    for node in NODES:
        status, found, unknown = doctor(cluster, node)
        assert (found, unknown - {"clock"}) == (set(), set()) and status in (0, 1, 112)
    status, found, unknown = doctor(cluster, "node1", "setpriv --reuid=nobody --clear-groups --")
    assert found == set() and "secret" in unknown and status in (1, 112)
    file = cluster.read("node1", "/etc/drbd.d/web1.res")
    breakages = ["sed -i s/resource-and-stonith/dont-care/ /etc/drbd.d/web1.res", "ip link set stor mtu 9000",
             "systemctl disable kisscluster.target", "chmod 0640 /etc/kisscluster/secret"]
    cluster.run("node1", " && ".join(breakages))
    _, found, _ = doctor(cluster, "node1")
    repairs = ["systemctl enable kisscluster.target", "ip link set stor mtu 1500", "chmod 0600 /etc/kisscluster/secret"]
    cluster.run("node1", " && ".join(repairs))
    cluster.write("node1", "/etc/drbd.d/web1.res", file)
    assert {text.rpartition("/")[2] for text in found} == {
        "DRBD's disk fencing is dont-care: expected resource-and-stonith", "kisscluster.target is not enabled",
        "packets of 9000 bytes, the storage interface's MTU, do not reach node2",
        "secret: mode 0640: expected 0600, nobody but root may read it"}
    assert doctor(cluster, "node1")[1] == set()
    assert doctor(cluster, "node2")[1] == set()
