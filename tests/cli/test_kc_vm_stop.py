"""kc-vm-stop, as the administrator types it and as the guest's unit runs it."""

import json
import os
import re
import signal
import socket
import subprocess
import threading
import time
from pathlib import Path

import pytest

from kisscluster.cluster.commands import kc_vm_stop
from kisscluster.hypervisor.qemu import is_qemu
from tests.cli.drbd_states import DISCONNECTED, PRIMARY, SECONDARY
from tests.cli.fake_qemu import fake_qemu
from tests.cli.migration import receiver
from tests.cli.node import DEAD, HEALTHY, FakeNode, put, until, wait_for_polls

SILENT = DEAD.replace("trace=down", "trace=up")


def test_vm_stop_does_not_wait_for_a_dead_peer(node: FakeNode) -> None:
    node.links(DEAD)
    node.drbd("web1", DISCONNECTED)
    node.facts({"peer/local/running/web1": ""})
    done = node.call("kc-vm-stop", "web1")
    assert (done.returncode, done.stdout) == (0, "vm=web1 running=no\n")


@pytest.mark.parametrize(("disk", "marker"), [("UpToDate", "yields"), ("Diskless", "peer/local/running")])
def test_vm_stop_fails_if_the_guest_may_run_alone_on_a_peer_that_is_cut_off(node: FakeNode, disk, marker) -> None:
    node.links(DEAD)
    node.drbd("web1", DISCONNECTED.replace("UpToDate", disk))
    node.facts({f"{marker}/web1": ""})
    done = node.call("kc-vm-stop", "web1")
    assert (done.returncode, done.stdout) == (124, "")
    assert "web1 may still run on node2" in done.stderr
    assert (node.lib / "words/stopped/web1").read_text() == "yes 1\n"
    node.facts({"local/proven": "ab" * 16})
    assert node.call("kc-vm-stop", "web1").returncode == 0


def test_vm_stop_waits_for_a_silent_peer_that_may_still_run_the_guest(node: FakeNode) -> None:
    node.links(SILENT)
    node.drbd("web1", DISCONNECTED)
    node.facts({"peer/local/running/web1": ""})
    with node.started("kc-vm-stop", "web1") as process:
        until((node.run / "local/stopped/web1").exists)
        wait_for_polls(process.pid)
        assert process.poll() is None
        node.links(HEALTHY)
        node.facts({"peer/local/running/web1": None})
        assert process.wait(60) == 0


def test_vm_stop_after_a_boot_waits_for_the_first_report_of_the_peer(node: FakeNode) -> None:
    node.links(SILENT)
    node.drbd("web1", DISCONNECTED)
    node.facts({"peer/boot": None})
    with node.started("kc-vm-stop", "web1") as process:
        until((node.run / "local/stopped/web1").exists)
        wait_for_polls(process.pid)
        assert process.poll() is None
        node.links(DEAD)
        assert process.wait(60) == 0


@pytest.mark.parametrize("links", [SILENT, DEAD.replace("starting=no", "starting=yes")], ids=["silent", "starting"])
def test_vm_stop_gives_up_if_the_peer_stays_unheard_after_a_boot(node: FakeNode, monkeypatch, links: str) -> None:
    monkeypatch.setattr(kc_vm_stop, "stop_duration", lambda _: 0.0)
    node.links(links)
    node.drbd("web1", DISCONNECTED)
    node.facts({"peer/boot": None})
    done = node.call("kc-vm-stop", "--timeout", "0.1", "web1")
    assert (done.returncode, done.stdout) == (124, "") and "has not heard yet" in done.stderr
    assert (node.lib / "words/stopped/web1").read_text() == "yes 1\n"


@pytest.mark.needs("libraries")
def test_stop_now_kills_a_guest_whose_normal_shutdown_is_still_waiting(node: FakeNode) -> None:
    (node.run / "vm/web1").mkdir(parents=True)
    (node.base / "kc-web1").symlink_to("/bin/sleep")
    with subprocess.Popen([str(node.base / "kc-web1"), "300"]) as process:
        put(node.run / "vm/web1/pid", str(process.pid))
        node.facts({"local/running/web1": ""})
        node.answer("systemctl", "stop", f"rm -f {node.run}/local/running/web1")
        with node.started("kc-vm-stop", "--direct", "web1") as unit:
            until((node.run / "local/stopping/web1").exists)
            assert node.call("kc-vm-stop", "--now", "web1").returncode == 0
            assert process.wait(0) == -signal.SIGKILL
            assert unit.wait(60) == 0
    assert (node.lib / "words/stopped/web1").read_text() == "yes 1\n"
    assert node.called()[-2] == "systemctl stop kc-vm@web1.service"


def test_vm_stop_now_does_not_mark_a_guest_that_is_off_as_shutting_down(node: FakeNode) -> None:
    """With that file, the guest could not migrate later, and would restart after it powers itself off."""
    assert node.call("kc-vm-stop", "--now", "web1").returncode == 0
    assert not (node.run / "local/stopping/web1").exists()


def test_stop_now_is_refused_if_the_guest_runs_on_the_peer(node: FakeNode) -> None:
    node.drbd("web1", SECONDARY)
    node.facts({"peer/local/running/web1": ""})
    done = node.call("kc-vm-stop", "--now", "web1")
    assert (done.returncode, node.called()) == (1, [])
    assert re.search(r"web1 runs on node2: ssh -t node2 kc-vm-stop .*--now web1$", done.stderr)
    assert not (node.run / "local/stopped").exists()


def test_stop_does_not_wait_if_drbd_shows_that_the_peer_does_not_use_the_disk(node: FakeNode) -> None:
    """The peer's last report, that the guest runs, is then out of date."""
    node.links(SILENT)
    node.facts({"peer/local/running/web1": ""})
    assert node.call("kc-vm-stop", "web1").returncode == 0


def test_stop_works_for_a_guest_with_a_broken_configuration(node: FakeNode) -> None:
    (node.etc / "vm/web1.conf").write_text("nonsense")
    node.facts({"local/running/web1": ""})
    assert node.call("kc-vm-stop", "--direct", "web1").returncode == 0
    assert node.call("kc-vm-stop", "--ended", "web1", SERVICE_RESULT="success").returncode == 0
    assert not (node.run / "local/running/web1").exists()


def test_guest_stopped_by_kc_vm_stop_is_not_started_by_kc_failover(node: FakeNode) -> None:
    node.facts({"local/running/web1": ""})
    node.answer("systemctl", "stop", f"rm {node.run}/local/running/web1")
    done = node.call("kc-vm-stop", "web1")
    assert (done.returncode, node.called()[:2]) == (0, ["systemctl stop kc-vm@web1.service",
                                                       "systemctl --no-block reset-failed kc-vm@web1.service"])
    assert "kc-vm-start web1" in done.stderr
    assert (node.lib / "words/stopped/web1").read_text() == "yes 1\n"
    assert node.call("kc-failover").returncode == 0
    assert "kc-vm@web1" not in " ".join(node.called())


def test_guest_that_powered_itself_off_stays_off_until_it_is_started(node: FakeNode) -> None:
    node.facts({"local/running/web1": ""})
    ended = {"SERVICE_RESULT": "success", "EXIT_CODE": "exited", "EXIT_STATUS": "0"}
    assert node.call("kc-vm-stop", "--direct", "web1", **ended).returncode == 0  # systemd's ExecStop=
    assert node.call("kc-vm-stop", "--ended", "web1", **ended).returncode == 0
    assert not (node.run / "local/running/web1").exists()
    node.call("kc-failover")
    assert "kc-vm@web1" not in " ".join(node.called())
    with node.qemu():
        node.call("kc-vm-start", "web1")
    assert "systemctl start kc-vm@web1.service" in node.called()


@pytest.mark.parametrize(("state", "running", "code", "is_written"), [
    ("Connected Primary/Secondary UpToDate/UpToDate r", "", "exited", True),
    ("Connected Primary/Primary UpToDate/UpToDate r", "", "exited", False),
    ("WFConnection Primary/Unknown UpToDate/DUnknown s", "", "exited", False),
    ("Connected Primary/Secondary UpToDate/UpToDate r", None, "exited", False),
    ("Connected Primary/Secondary UpToDate/UpToDate r", "", "", False),
], ids=["mirrored", "migrated", "frozen", "it never ran", "QEMU has not ended"])
def test_stop_ends_with_a_write_that_awaits_the_peers_flush(node, state, running, code, is_written) -> None:
    node.drbd("web1", state)
    node.facts({"local/running/web1": running})
    device = node.base / "drbd11"
    (link := node.base / "by-res/web1/0").unlink()
    link.symlink_to(device)
    device.write_bytes(data := os.urandom(8192))
    os.utime(device, (0, 0))
    assert node.call("kc-vm-stop", "--ended", "web1", SERVICE_RESULT="success", EXIT_CODE=code).returncode == 0
    assert (device.stat().st_mtime > 0, device.read_bytes()) == (is_written, data)


def test_crashed_guest_still_counts_as_running_after_kc_vm_stop_ended(node: FakeNode) -> None:
    node.facts({"local/running/web1": ""})
    assert node.call("kc-vm-stop", "--ended", "web1", SERVICE_RESULT="signal").returncode == 0
    assert (node.run / "local/running/web1").exists()


def test_vm_stop_reports_a_qemu_that_sends_malformed_answers_and_kills_it_without_failing(node: FakeNode) -> None:
    """If the command crashed instead, systemd would kill QEMU at once."""
    (node.run / "vm/web1").mkdir(parents=True)
    (node.etc / "vm/web1.conf").write_text((node.etc / "vm/web1.conf").read_text() + "stop_timeout = 1\n")
    (node.base / "kc-web1").symlink_to("/bin/sleep")
    process = subprocess.Popen([str(node.base / "kc-web1"), "60"])
    (node.run / "vm/web1/pid").write_text(f"{process.pid}\n")
    with socket.create_server(str(node.run / "vm/web1/qmp"), family=socket.AF_UNIX) as listener:
        def serve() -> None:
            for _ in range(3):  # for its agent, for the power button, and to quit
                with listener.accept()[0] as client:
                    client.sendall(b'{"QMP": {}}\n{')
        threading.Thread(target=serve, daemon=True).start()
        done = node.call("kc-vm-stop", "--direct", "web1")
    assert process.wait(0) == -signal.SIGKILL
    assert done.returncode == 0
    assert done.stderr.count("does not answer") == 2 and "so its power is cut" in done.stderr


@pytest.mark.parametrize(("status", "text", "temporary"), [
    ("1", "qemu-system-x86_64: cannot set up guest memory 'ram': Cannot allocate memory", True),
    ("1", "qemu-system-x86_64: cannot create PID file: No space left on device", True),
    ("127", "setpriv: failed to execute qemu-system-x86_64: No such file or directory", True),
    ("69", "kc-vm-start: ip: web1's interfaces: 1: Cannot find device br0", True), ("226", "", True),
    ("1", "qemu-system-x86_64: -device nosuch: 'nosuch' is not a valid device model name", False), ("9", "", False),
])
def test_qemu_failure_caused_by_the_node_is_recorded_as_temporary(
        node: FakeNode, status: str, text: str, temporary: bool) -> None:
    """kc-rehearse removes `failed` if `unready` gives a reason and the rehearsal succeeds."""
    node.answer("journalctl", "-q", f"echo \"{text}\"")
    put(node.run / "local/running/web1", "")
    done = node.call("kc-vm-stop", "--failed", "web1", MONITOR_EXIT_STATUS=status)
    assert done.returncode == 0
    assert (node.run / "local/failed/web1").exists() and not (node.run / "local/running/web1").exists()
    assert (node.run / "local/unready/web1").exists() == temporary
    assert ("kc-vm-start web1" in done.stderr) != temporary


@pytest.mark.parametrize(("is_stopping", "result", "is_forgotten"), [
    (True, "signal", True), (False, "signal", False), (True, "timeout", False)])
def test_killed_qemu_counts_as_a_failure_unless_its_stop_has_killed_it(
        node: FakeNode, is_stopping: bool, result: str, is_forgotten: bool) -> None:
    if is_stopping:
        put(node.run / "local/stopping/web1", "")
    assert node.call("kc-vm-stop", "--ended", "web1", SERVICE_RESULT=result).returncode == 0
    assert ("systemctl --no-block reset-failed kc-vm@web1.service" in node.called()) == is_forgotten


def call_on_full_disk(node: FakeNode, command: str, *arguments: str, **environment: str) -> int:
    """Run a command that cannot write a byte to any file, as on a full disk."""
    argv = ["/bin/sh", "-c", 'ulimit -f 0; exec "$@"', "sh", *node.argv(command, *arguments)]
    with node.beating():
        return subprocess.run(argv, env=node.environment() | environment, capture_output=True, check=False).returncode


@pytest.mark.parametrize(("status", "stays_down"), [("9", True), ("69", False)])
def test_failed_guest_stops_counting_as_running_even_if_the_run_file_system_is_full(
        node: FakeNode, status: str, stays_down: bool) -> None:
    """A guest that failed by itself stays down. One that this node could not start does not."""
    put(node.run / "local/running/web1", "")
    (node.run / "local/failed").mkdir()
    call_on_full_disk(node, "kc-vm-stop", "--failed", "web1", MONITOR_EXIT_STATUS=status)
    assert not (node.run / "local/running/web1").exists()
    assert (node.run / "local/failed/web1").exists() == stays_down


def test_vm_stop_succeeds_even_if_the_run_file_system_is_full(node: FakeNode) -> None:
    """If ExecStop= fails, systemd kills QEMU at once."""
    assert call_on_full_disk(node, "kc-vm-stop", "--direct", "web1") == 0
    assert (node.run / "local/stopping/web1").exists()


def test_qemu_process_is_identified_by_the_full_guest_name(tmp_path: Path) -> None:
    """A stale pid file may name another guest's QEMU, and the kernel keeps only 15 characters of a name."""
    long = "customer-web-"
    for name, others in (("web1", ["web", "web11", "eb1"]), (f"{long}1", [long, f"{long}2", "customer-web"])):
        program = tmp_path / f"kc-{name}"
        program.symlink_to("/bin/sh")
        command = [str(program), "-c", "echo; read x", f"{name},process=kc-{name}"]
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
            assert process.stdout and process.stdout.readline()
            assert is_qemu(process.pid, name)
            assert not [other for other in others if is_qemu(process.pid, other)]


def test_vm_stop_kills_a_qemu_that_waits_for_an_incoming_migration(node: FakeNode) -> None:
    """Its disk may be frozen, so QEMU must get no command."""
    node.facts({"local/incoming/web1": "16010 ready"})
    with fake_qemu(node, receiver) as fake:
        assert node.call("kc-vm-stop", "--direct", "web1").returncode == 0
        assert fake.process.wait(60) == -9 and fake.asked == []


@pytest.mark.parametrize("digits", [30, 1 << 20])
def test_huge_number_in_qemus_pid_file_counts_as_no_process(node: FakeNode, digits: int) -> None:
    put(node.run / "vm/web1/pid", "9" * digits)
    assert node.call("kc-vm-stop", "--direct", "web1").returncode == 0


@pytest.mark.parametrize(("where", "seconds", "journal", "warning"), [
    ("local", 121, "kc-vm-stop: web1: did not shut down within 120 s, so its power is cut", "its power is cut"),
    ("local", 121, "", "its power was probably cut"),
    ("peer/local", 121, "", "its power was probably cut"),
    ("local", 60, "kc-vm@web1.service: a warning of systemd", ""),
    ("peer/local", 60, "", ""),
])
def test_stop_warns_only_if_the_power_was_cut(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch, where: str, seconds: int, journal: str, warning: str) -> None:
    def stop(*_: object) -> bool:
        os.utime(node.run / "local/stopped/web1", (time.time() - seconds,) * 2)
        node.facts({f"{where}/running/web1": None})
        return True

    monkeypatch.setattr(kc_vm_stop, "wait_until_stopped", stop)
    node.drbd("web1", PRIMARY if where == "local" else SECONDARY)
    node.facts({f"{where}/running/web1": "", "peer/local/stopped/web1": "yes 1", "local/stopped/web1": "yes 1"})
    node.answer("journalctl", "-q", f"echo {journal}")
    done = node.call("kc-vm-stop", "--json", "web1")
    assert done.returncode == 0 and warning in done.stderr
    assert [warning in line for line in json.loads(done.stdout).get("warnings", [])] == ([True] if warning else [])
    assert "warning" not in node.call("kc-vm-stop", "web1").stderr, "it was down already"
