"""kc-vm-start as the administrator types it: it asks systemd, and waits for the guest."""

from pathlib import Path

import pytest

from tests.cli.node import LOG_IN, FakeNode, put, until, wait_for_polls


def test_vm_start_clears_the_stopped_and_failed_flags_and_starts_the_guests_systemd_unit(node: FakeNode) -> None:
    with node.qemu():
        done = node.call("kc-vm-start", "web1")
    assert (done.returncode, node.called()[:2]) == (0, ["systemctl --no-block reset-failed kc-vm@web1.service",
                                                       "systemctl start kc-vm@web1.service"])
    node.facts({"local/stopped/web1": "yes 3", "local/failed/web1": ""})
    with node.qemu():
        done = node.call("kc-vm-start", "web1")
    assert done.returncode == 0
    assert node.called()[:2] == ["systemctl --no-block reset-failed kc-vm@web1.service",
                                 "systemctl start kc-vm@web1.service"]
    assert (node.run / "local/stopped/web1").read_text() == "no 4\n"
    assert not (node.run / "local/failed/web1").exists()


def test_successful_vm_start_clears_failure_flags_that_were_set_during_the_start(node: FakeNode) -> None:
    marks = [node.run / f"local/{name}/web1" for name in ("failed", "unready")]
    node.answer("systemctl", "start", "; ".join(f"mkdir -p {mark.parent}; touch {mark}" for mark in marks))
    with node.qemu():
        assert node.call("kc-vm-start", "web1").returncode == 0
    assert not [mark for mark in marks if mark.exists()]


def test_vm_start_does_not_take_the_peers_old_instance_for_the_guest(node: FakeNode) -> None:
    """The peer has just woken from a hang, and is about to reset itself."""
    node.drbd("web1", "StandAlone Secondary/Unknown UpToDate/Outdated r")
    node.facts({"peer/local/running/web1": ""})
    put(node.lib / "ahead/web1", "")
    done = node.call("kc-vm-start", "web1")
    assert done.returncode == 75 and "is frozen, and only" in done.stderr


def test_vm_start_that_waits_for_the_peer_does_not_take_a_later_report_of_its_old_instance(node: FakeNode) -> None:
    node.drbd("web2", "StandAlone Secondary/Unknown UpToDate/Outdated r")
    with node.started("kc-vm-start", "web2") as process:
        wait_for_polls(process.pid)
        put(node.lib / "ahead/web2", "")
        node.facts({"peer/local/running/web2": ""})
        assert process.wait(60) == 75


def test_vm_start_names_the_split_brain_of_a_guest_of_the_peer_at_once(node: FakeNode) -> None:
    node.drbd("web2", "StandAlone Secondary/Unknown UpToDate/DUnknown r")
    put(node.lib / "split-brain/web2", "")
    done = node.call("kc-vm-start", "--timeout", "5", "web2")
    assert done.returncode == 75 and "web2: it waits until you choose a copy: kc-resolve web2" in done.stderr
    node.facts({"peer/local/off/web2": ""})  # only the peer can clear that
    assert "ssh -t node2 kc-vm-start" in node.call("kc-vm-start", "web2").stderr
    node.facts({"peer/local/running/web2": ""})
    assert node.call("kc-vm-start", "web2").stdout == "vm=web2 running=node2\n"


def test_failed_vm_start_prints_qemus_error_message(node: FakeNode) -> None:
    """systemd keeps restarting the guest, which is no success."""
    node.answer("systemctl", "is-active", "echo failed; exit 3")
    error = "qemu-system-x86_64: -device nosuch: 'nosuch' is not a valid device model name"
    node.answer("journalctl", "-q", f"""echo started; echo "{error}"; echo 'kc-vm-stop: tidied up'""")
    done = node.call("kc-vm-start", "web1")
    assert (done.returncode, done.stdout) == (69, "vm=web1 running=no\n")
    assert done.stderr == "kc-vm-start: web1: -device nosuch: 'nosuch' is not a valid device model name\n"


def test_vm_start_waits_for_the_peer_to_start_a_guest_that_belongs_there(node: FakeNode) -> None:
    done = node.call("kc-vm-start", "--timeout", "0.3", "web2")
    assert (done.returncode, node.called()) == (124, ["systemctl --no-block reset-failed kc-vm@web2.service"])
    node.facts({"peer/local/running/web2": ""})
    assert node.call("kc-vm-start", "web2").stdout == "vm=web2 running=node2\n"


def launched_on_peer(node: FakeNode, ssh: str) -> None:
    node.facts({"peer/local/running/web2": ""})
    (node.base / "bin/ssh").write_text(f"#!/bin/sh\ncd {node.run}\n{ssh}\n")


@pytest.mark.parametrize("status", [1, 69])
def test_vm_start_waits_until_qemu_answers_on_the_peer(node: FakeNode, status: int) -> None:
    launched_on_peer(node, f"{LOG_IN}; echo >> asked; test $(wc -l < asked) = 3 || exit {status}")
    done = node.call("kc-vm-start", "web2")
    assert (done.returncode, done.stdout, done.stderr) == (0, "vm=web2 running=node2\n", "")
    assert (node.run / "asked").read_text() == "\n" * 3


@pytest.mark.parametrize("ssh", [f"{LOG_IN}; exit 69", "exit 255"], ids=["with ssh", "without ssh"])
def test_vm_start_fails_if_qemu_ends_on_the_peer_before_it_answers(node: FakeNode, ssh: str) -> None:
    launched_on_peer(node, f"cd peer/local; mkdir -p failed; mv running/web2 failed; {ssh}")
    done = node.call("kc-vm-start", "web2")
    assert done.returncode == 1 and "web2 ended on node2" in done.stderr


@pytest.mark.parametrize("ssh", [
    pytest.param(f"{LOG_IN}; exit 69", id="the monitor fails"),
    pytest.param(f"{LOG_IN}; exec sleep 3600", id="the monitor hangs", marks=pytest.mark.long),
    pytest.param("exec sleep 3600", id="the first login hangs", marks=pytest.mark.long),
])
def test_vm_start_times_out_if_qemu_never_answers_on_the_peer(node: FakeNode, ssh: str) -> None:
    launched_on_peer(node, ssh)
    done = node.call("kc-vm-start", "--timeout", "0.3", "web2")
    assert done.returncode == 124 and "web2 does not answer on node2" in done.stderr


@pytest.mark.parametrize("status", [255, 1], ids=["no key", "expired password"])
def test_vm_start_succeeds_with_a_warning_if_ssh_to_the_peer_fails(node: FakeNode, status: int) -> None:
    launched_on_peer(node, f"echo Permission denied >&2; exit {status}")
    done = node.call("kc-vm-start", "web2")
    assert (done.returncode, done.stdout) == (0, "vm=web2 running=node2\n")
    assert "warning: web2: node2 has launched it, but the check by ssh failed (Permission denied)" in done.stderr


@pytest.mark.long
def test_vm_start_succeeds_if_the_login_is_refused_and_hangs_at_another_address(node: FakeNode) -> None:
    launched_on_peer(node, "case $* in *root@node2*) exec sleep 3600 ;; esac; echo Permission denied >&2; exit 255")
    with node.beating():
        done = node.call("kc-vm-start", "--timeout", "3", "web2")
    assert done.returncode == 0 and "failed (Permission denied; no answer from node2)" in done.stderr, done


@pytest.mark.parametrize("mark", ["failed", "off"])
def test_vm_start_fails_with_an_ssh_command_if_the_guest_failed_or_powered_off_on_the_peer(
        node: FakeNode, mark: str) -> None:
    node.facts({f"peer/local/{mark}/web2": ""})
    done = node.call("kc-vm-start", "web2")
    assert (done.returncode, node.called()) == (1, ["systemctl --no-block reset-failed kc-vm@web2.service"])
    assert "ssh -t node2 kc-vm-start " in done.stderr


def test_peers_guest_starts_here_if_only_this_node_has_an_up_to_date_disk(node: FakeNode) -> None:
    node.drbd("web2", "SyncSource Secondary/Secondary UpToDate/Inconsistent r")
    with node.qemu(vm="web2"):
        assert node.call("kc-vm-start", "web2").returncode == 0
    assert "systemctl start kc-vm@web2.service" in node.called()


def resync_ends_during_a_failing_start(node: FakeNode, roles: str) -> Path:
    """Return a file that vanishes then."""
    node.drbd("web2", f"Connected {roles} UpToDate/UpToDate r")
    later = (node.base / "proc").rename(node.base / "later")
    line = (node.run / "drbd/web2").rename(node.base / "line")
    node.drbd("web2", "SyncSource Secondary/Secondary UpToDate/Inconsistent r")
    node.answer("systemctl", "start", f"mv {line} {node.run}/drbd/web2; mv {later} {node.base}/proc; exit 1")
    return later


def test_vm_start_waits_for_the_peer_that_wins_the_disk_at_the_end_of_a_resync(node: FakeNode) -> None:
    later = resync_ends_during_a_failing_start(node, "Secondary/Primary")
    with node.started("kc-vm-start", "web2") as process:
        until(lambda: not later.exists())
        wait_for_polls(process.pid)
        node.facts({"peer/local/running/web2": ""})
        assert process.wait(60) == 0


def test_vm_start_that_waits_for_the_peer_succeeds_if_the_guest_starts_here_after_a_resync(node: FakeNode) -> None:
    node.drbd("web1", "SyncTarget Secondary/Secondary Inconsistent/UpToDate r")
    with node.qemu(), node.started("kc-vm-start", "web1") as process:
        until(node.log.exists)
        wait_for_polls(process.pid, 10)
        assert "systemctl start kc-vm@web1.service" not in node.called()
        node.drbd("web1", "Connected Primary/Secondary UpToDate/UpToDate r")
        node.facts({"local/running/web1": ""})
        assert process.wait(60) == 0


def test_vm_start_succeeds_if_the_guest_starts_here_after_the_peer_had_won_the_disk(node: FakeNode) -> None:
    later = resync_ends_during_a_failing_start(node, "Secondary/Primary")
    with node.qemu(vm="web2"), node.started("kc-vm-start", "web2") as process:
        until(lambda: not later.exists())
        wait_for_polls(process.pid)
        node.answer("systemctl", "start", "exit 0")
        node.drbd("web2", "Connected Primary/Secondary UpToDate/UpToDate r")
        node.facts({"local/running/web2": ""})
        assert process.wait(60) == 0


@pytest.mark.parametrize(("disk", "unit", "status", "reason"), [
    ("StandAlone Secondary/Unknown UpToDate/DUnknown r", "loaded", 75, "the disks are not connected"),
    ("Connected Secondary/Primary UpToDate/UpToDate r", "loaded", 69, "node2 uses its disk"),
    ("StandAlone Secondary/Unknown UpToDate/DUnknown r", "masked", 69, "systemd's error"),
])
def test_vm_start_names_a_refused_promotion_that_left_no_reason_in_a_file(
        node: FakeNode, disk: str, unit: str, status: int, reason: str) -> None:
    node.drbd("web1", disk)
    node.answer("systemctl", "start", """echo "systemd's error" >&2; exit 1""")
    node.answer("systemctl", "show", f"echo {unit}")
    with node.beating():
        done = node.call("kc-vm-start", "web1")
    assert (done.returncode, done.stdout) == (status, "vm=web1 running=no\n")
    assert done.stderr.startswith(f"kc-vm-start: web1: {reason}")


def test_vm_start_reports_its_own_failure_if_the_peer_has_not_taken_the_disk(node: FakeNode) -> None:
    resync_ends_during_a_failing_start(node, "Secondary/Secondary")
    with node.beating():
        done = node.call("kc-vm-start", "web2")
    assert (done.returncode, done.stdout) == (69, "vm=web2 running=no\n")


@pytest.mark.parametrize(("running", "warns"), [([], False), (["web2"], True), (["web1", "web2"], False)])
def test_vm_start_warns_if_it_passes_the_memory_limit(node: FakeNode, running: list[str], warns: bool) -> None:
    conf, meminfo = node.etc / "kisscluster.conf", node.base / "meminfo"
    conf.write_text(f"reserve = 800\n{conf.read_text()}")
    meminfo.write_text("MemTotal: 1024000 kB\n")
    node.facts({f"local/running/{vm}": "" for vm in running})
    with node.qemu():
        done = node.call("kc-vm-start", "web1", KC_MEMINFO=str(meminfo))
    assert (done.returncode, "warning: web1: starting it although node1 has no memory" in done.stderr) == (0, warns)
