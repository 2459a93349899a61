"""kc-rehearse reports what would keep a guest from starting on this node."""

import os
from unittest.mock import Mock

import pytest

from kisscluster.base.config import load
from kisscluster.base.finding import Finding
from kisscluster.base.state import State
from kisscluster.cluster.observe.state_files import LocalNode
from kisscluster.monitoring.rehearsal.kc_rehearse import note
from tests.cli.node import FakeNode, put
from tests.cli.situations import rehearsal_calls
from tests.lab import kernel_modules


def test_guest_created_while_kc_rehearse_runs_is_not_reported_as_unable_to_start(node: FakeNode) -> None:
    node.answer("systemctl", "show", f"cp {node.etc}/vm/web1.conf {node.etc}/vm/shop.conf")  # the files have been read
    node.call("kc-rehearse")
    assert (node.etc / "vm/shop.conf").exists() and not (node.run / "local/unready/shop").exists()


def test_kc_rehearse_reports_a_fence_command_that_needs_a_missing_file(node: FakeNode) -> None:
    """The problem is shown before the command is needed, and ends when the file appears."""
    node.configure(fence="ipmitool -f /etc/kisscluster/board power off")
    (node.base / "bin/ipmitool").symlink_to("/bin/true")
    node.call("kc-rehearse")
    output = node.call("kc-status").stdout
    command = "scp -p node2:/etc/kisscluster/board /etc/kisscluster/board"
    line = "! pair: node2's fence command would fail: it needs /etc/kisscluster/board, which is not there [fence]"
    assert f"{line}\n    {command}\n" in output
    node.tick()
    assert (node.run / "local/wrong/fence").exists(), "the tick leaves it alone"
    node.called()
    board = node.base / "root/etc/kisscluster/board"
    board.parent.mkdir(parents=True)
    board.write_text("geheim")
    assert rehearsal_calls(node)
    node.call("kc-rehearse")
    assert not (node.run / "local/wrong/fence").exists()


def test_kc_rehearse_reports_a_new_kernel_with_the_wrong_drbd_version_before_it_boots(node: FakeNode) -> None:
    """Both nodes may get it by unattended upgrades, and no guest would start on either."""
    kernel, root = "98.12.107+deb13-amd64", node.base / "root"
    kernel_modules.install(root, kernel, "9.3.3")
    kernel_modules.add_modinfo(node.base / "bin", root)
    node.call("kc-rehearse")
    node.tick()
    output = node.call("kc-status").stdout
    line = f"after a reboot node1 cannot start any guest: the kernel {kernel} has DRBD 9.3.3, and guests need 8.4"
    command = f"apt remove linux-image-{kernel} && apt-mark hold linux-image-amd64"
    assert f"! pair: {line} [kernel]\n    {command}\n" in output
    (root / f"boot/vmlinuz-{kernel}").unlink()
    node.call("kc-rehearse")
    assert "[kernel]" not in node.call("kc-status").stdout


def test_drbd_9_that_calls_itself_8_4_is_reported_and_gets_no_disk_and_no_guest(node: FakeNode) -> None:
    proc = node.base / "proc"
    put(proc, proc.read_text().replace("86-101)", "86-124) (compat 8.4) core: 9.3.5"))
    assert f"cannot start any guest: the kernel {os.uname().release} has DRBD 9.3.5" in node.call("kc-status").stdout
    node.called()
    assert node.call("kc-adjust", "web1").returncode == 69 and node.call("kc-promote", "web1").returncode
    assert not [line for line in node.called() if line.startswith(("drbdadm adjust", "drbdadm primary"))]


def test_drbd_9_in_the_kernel_is_reported_instead_of_errors_in_resource_files(node: FakeNode) -> None:
    """drbdadm is then the program for DRBD 9, and refuses correct files."""
    put(node.base / "proc", "version: 9.3.3 (api:2/proto:118-124)")
    for vm in ("web1", "web2"):
        (node.base / f"by-res/{vm}/0").unlink()
        node.facts({f"drbd/{vm}": None})
    for verb in ("sh-resources", "sh-dev", "dump", "-c"):
        node.answer("drbdadm", verb, "echo '/etc/drbd.d/web1.res:9: Parse error: expected a disk option' >&2; exit 10")
    before = node.call("kc-status").stdout
    assert node.call("kc-rehearse").returncode == 1
    for output in (before, node.call("kc-status").stdout):
        assert f"node1 cannot start any guest: the kernel {os.uname().release} has DRBD 9.3.3" in output, output
        assert "/etc/drbd.d" not in output and "kc-adjust" not in output, output


def test_kc_rehearse_reports_a_deleted_drbd_resource_file_while_the_disk_is_still_up(node: FakeNode) -> None:
    """The disk would be missing after the next boot. With an error in another file, drbdadm knows no resource."""
    node.answer("drbdadm", "sh-dev", "test $2 != web1 || { echo web1 not defined in your config >&2; exit 1; }")
    assert "web1: there is no DRBD resource" in node.call("kc-rehearse").stderr
    assert "scp -p node2:/etc/drbd.d/web1.res /etc/drbd.d/ && kc-adjust -v web1\n" in node.call("kc-status").stdout
    node.answer("drbdadm", "sh-resources", "echo drbd.d/web2.res:3: Parse error >&2; exit 10")
    assert "no DRBD resource" not in node.call("kc-rehearse").stderr


def test_missing_usb_device_is_a_warning_for_each_node(node: FakeNode) -> None:
    conf = node.etc / "vm/web1.conf"
    plain = conf.read_text()
    conf.write_text(f'{plain}extra = "-device usb-host,vendorid=0x1234,productid=0x5678"\n')
    reason = "no USB device with vendorid=0x1234,productid=0x5678 is plugged in"
    assert f"web1: {reason}" in node.call("kc-rehearse", "web1").stderr
    node.facts({"peer/local/usb/web1": "QEMU's user may not open /dev/bus/usb/001/004"})
    status = node.call("kc-status").stdout
    assert f"web1: on node1 it would lack its USB device: {reason}" in status
    assert "web1: on node2 it would lack its USB device: QEMU's user may not open" in status
    conf.write_text(plain)
    node.call("kc-rehearse", "web1")
    assert "on node1 it would lack" not in node.call("kc-status").stdout


def test_guest_that_passes_its_start_check_but_keeps_failing_is_retried_only_after_a_delay(
        node: FakeNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """Memory may run out only when it is used. Each retry ends in three failures and a notification."""
    monkeypatch.setenv("KC_NODE", "node1")
    place = LocalNode(State(str(node.run)), State(str(node.lib)), load(str(node.etc / "kisscluster.conf")))
    call = Mock(write=State.write, remove=State.remove)
    failure: dict[str, str | None] = {"local/unready/web1": "Cannot allocate memory", "local/failed/web1": ""}

    def stays_down() -> bool:
        node.facts(failure)
        note(call, place, "web1", Finding())
        return (node.run / "local/failed/web1").exists() and (node.run / "local/unready/web1").exists()

    assert not stays_down() and stays_down()
    os.utime(node.run / "retried/web1", (1, 1))
    assert not stays_down() and stays_down()
