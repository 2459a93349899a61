"""What kc-housekeeping checks and repairs for each running guest."""

import os
import socket
import subprocess
from unittest.mock import patch

import pytest

from kisscluster.cluster.housekeeping import running_guests
from tests.cli.node import FakeNode, put
from tests.cli.situations import make_old


def test_periodic_check_reports_a_paused_guest_and_puts_its_tap_back_into_the_bridge(node: FakeNode) -> None:
    """A backup script left it paused, and `systemctl restart networking` recreated its bridge."""
    interfaces = node.base / "root/sys/class/net"
    for folder in ("br0/bridge", "web1.0/tun_flags", "other/tun_flags"):
        (interfaces / folder).mkdir(parents=True)
    node.facts({"local/running/web1": ""})
    node.call("kc-housekeeping")
    node.called()
    put_back = "ip link set dev web1.0 master br0 up"
    with node.qemu(status="prelaunch"):
        node.call("kc-housekeeping")
    assert "QEMU reports prelaunch [halted]" in node.call("kc-status").stdout, "it was reset while it was paused"
    node.called()
    with node.qemu(status="paused"):
        node.call("kc-housekeeping")
    assert [line for line in node.called() if line.startswith("ip ")] == [put_back]
    output = node.call("kc-status").stdout
    assert "! web1: the guest is halted, QEMU reports paused [halted]\n    kc-monitor web1 qmp cont\n" in output
    (interfaces / "web1.0/master").mkdir()
    node.facts({"peer/local/halted/web2": "io-error"})
    with node.qemu():
        node.call("kc-housekeeping")
    assert put_back not in node.called()
    output = node.call("kc-status").stdout
    assert "web1: the guest is halted" not in output
    first = "a disk gave an error, or is full: fix that first"
    assert f"QEMU reports io-error; {first}; type on node2 [halted]\n    kc-monitor web2 " in output


def test_periodic_check_brings_a_guests_interface_up_again_except_in_maintenance(node: FakeNode) -> None:
    """The guest does not notice `ip link set web1.0 down`."""
    interfaces = node.base / "root/sys/class/net"
    for folder in ("br0/bridge", "web1.0/tun_flags", "web1.0/master", "other/tun_flags"):
        (interfaces / folder).mkdir(parents=True)
    (interfaces / "other/flags").write_text("0x1002\n")
    node.facts({"local/running/web1": "", "local/maintenance": "yes 1"})

    def called(flags: str) -> list[str]:
        (interfaces / "web1.0/flags").write_text(f"{flags}\n")
        with node.qemu():
            node.call("kc-housekeeping")
        return [line for line in node.called() if line.startswith("ip ")]
    called("0x1002")
    assert called("0x1002") == []
    node.facts({"local/maintenance": "no 2"})
    called("0x1002")
    assert called("0x1002") == ["ip link set dev web1.0 up"]
    assert called("0x1003") == []


def test_periodic_check_reports_a_qemu_that_has_long_stopped_answering(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """It may hang on a dead device."""
    monkeypatch.setattr(running_guests, "TOTAL_TIMEOUT", 60)  # or a busy machine may not ask it
    (node.run / "vm/web1").mkdir(parents=True)
    (node.base / "kc-web1").symlink_to("/bin/sleep")
    node.facts({"local/running/web1": ""})
    with socket.socket(socket.AF_UNIX) as listener, subprocess.Popen([node.base / "kc-web1", "300"]) as process:
        put(node.run / "vm/web1/pid", str(process.pid))
        listener.bind(str(node.run / "vm/web1/qmp"))
        listener.listen()
        node.call("kc-housekeeping")
        node.call("kc-housekeeping")
        assert "hangs" not in node.call("kc-status").stdout, "it may be busy"
        make_old(node.run / "silent/web1")
        node.call("kc-housekeeping")
        process.kill()
    output = node.call("kc-status").stdout
    again = "kc-vm-stop --now web1 && kc-vm-start web1"
    assert f"! web1: its QEMU hangs; the command cuts its power [halted]\n    {again}" in output
    (node.run / "vm/web1/qmp").unlink()
    with node.qemu():
        node.call("kc-housekeeping")
    assert "hangs" not in node.call("kc-status").stdout


def test_qemu_that_only_answers_slowly_is_not_reported_as_hung(node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """The alarm advises cutting the guest's power."""
    connect, usual = running_guests.qemu.connect, running_guests.QMP_TIMEOUT

    def answers_after_a_second(root: str, name: str, timeout: float):
        return connect(root, name if timeout > 1 else "nobody", 60)
    monkeypatch.setattr(running_guests.qemu, "connect", answers_after_a_second)
    monkeypatch.setattr(running_guests.qemu.Process, "gone", lambda *_: False)
    node.settle()
    node.facts({"local/running/web1": ""})
    with node.qemu(), patch.object(running_guests, "QMP_TIMEOUT", usual):
        node.call("kc-housekeeping")
        make_old(node.run / "silent/web1")
        node.call("kc-housekeeping")
    assert "hangs" not in node.call("kc-status").stdout and not (node.run / "silent/web1").exists()


def test_periodic_check_reports_virtio_queues_that_the_peers_qemu_would_refuse(node: FakeNode) -> None:
    """QEMU 10.0.13 creates queues that QEMU 11 refuses. The running QEMU counts, not the installed one."""
    node.facts({"local/running/web1": "", "peer/local/qemu": "11.1.2"})

    def is_reported(size: int) -> bool:
        with node.qemu(x_query_virtio=[{"path": "/machine/a"}, {"path": "/machine/b"}],
                       qom_get="virtio-blk-device", x_query_virtio_queue_status={"vring-num": size}):
            node.call("kc-housekeeping")
        line = "! web1: cannot migrate live, so a planned move restarts it: QEMU 11.1.2 on node2 "
        return f"{line}refuses" in node.call("kc-status").stdout

    node.call("kc-housekeeping")
    assert is_reported(1024) and not is_reported(256)
    node.facts({"peer/local/qemu": "7.2.22"})
    assert not is_reported(1024)
    node.facts({"peer/local/qemu": "11.1.2"})
    assert is_reported(1024)
    assert "web1 cannot be live-migrated" in node.call("kc-standby", "on").stderr


def test_periodic_check_gives_a_tap_the_mtu_of_its_recreated_bridge(node: FakeNode) -> None:
    interfaces = node.base / "root/sys/class/net"
    for folder in ("br0/bridge", "web1.0/tun_flags"):
        (interfaces / folder).mkdir(parents=True)
    put(interfaces / "br0/mtu", "9000")
    node.facts({"local/running/web1": ""})
    with node.qemu():
        node.settle()
    assert "ip link set dev web1.0 mtu 9000 master br0 up" in node.called()


def migrate(node: FakeNode, moving: str) -> None:
    node.settle()
    node.facts({"local/running/web1": "", f"local/outgoing/{moving}": "go", "plan": f"migrate:{moving}",
                f"migration/{moving}": "110 MiB/s"})
    make_old(node.run / "local/running/web1")


@pytest.mark.parametrize("moving", ["web1", "web2"])
def test_paused_guest_is_reported_during_a_migration(node: FakeNode, moving: str) -> None:
    migrate(node, moving)
    with node.qemu(status="paused"):
        node.call("kc-housekeeping")
    assert "! web1: the guest is halted, QEMU reports paused" in node.call("kc-status").stdout


def test_last_step_of_a_migration_is_reported_only_if_it_lasts(node: FakeNode) -> None:
    migrate(node, "web1")
    with node.qemu(status="finish-migrate"):
        node.call("kc-housekeeping")
        assert "[halted]" not in node.call("kc-status").stdout
        make_old(node.run / "silent/web1")
        node.facts({"watched/web1": None})
        node.call("kc-housekeeping")
    output = node.call("kc-status").stdout
    assert "! web1: its QEMU hangs" in output and "110 MiB/s" not in output


@pytest.mark.parametrize(("seconds", "shown"), [(60, False), (301, True)])
def test_occupied_monitor_excuses_a_silent_qemu_for_five_minutes(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch, seconds: int, shown: bool) -> None:
    monkeypatch.setattr("kisscluster.hypervisor.sockets.attached", lambda _: "socat")
    monkeypatch.setattr("kisscluster.hypervisor.qemu.Process.gone", lambda *_: False)
    node.facts({"local/running/web1": "", "silent/web1": ""})
    then = (node.run / "silent/web1").stat().st_mtime - seconds
    os.utime(node.run / "silent/web1", (then, then))
    node.settle()
    assert ("occupied its monitor" in node.call("kc-status").stdout) is shown
