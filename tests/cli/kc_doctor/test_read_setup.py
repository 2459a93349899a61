"""kc-doctor reads the node's setup. What it cannot read is reported as unknown."""

import json
import subprocess
from unittest.mock import ANY

import pytest

from tests.cli.doctor_node import SYSTEMCTL_SHOW, DoctorNode, interfaces
from tests.cli.node import HEALTHY

pytestmark = pytest.mark.long


@pytest.mark.parametrize("script", ["echo 1: lo: mtu 65536", "echo '[{}, {\"ifname\": \"lo\", \"addr_info\": [{}]}'"])
def test_doctor_reports_the_addresses_as_unknown_if_ip_prints_no_valid_json(script: str, doctor: DoctorNode) -> None:
    doctor.answer("ip", "-json", script)
    doctor.expect(112, "? ", "addresses")


def test_doctor_ignores_interfaces_without_a_name_or_an_address(doctor: DoctorNode) -> None:
    doctor.ip([{}, {"ifname": "tun0", "addr_info": [{}]}, *interfaces()])
    doctor.expect(0)


def test_doctor_reports_the_mtu_as_unknown_if_the_peer_answers_no_ping_at_all(doctor: DoctorNode) -> None:
    doctor.answer("ping", "-q", "exit 1")
    doctor.expect(112, "? node1: not known: mtu_lost")


def test_doctor_reports_its_checks_of_the_peer_as_unknown_while_the_heartbeat_is_stale(doctor: DoctorNode) -> None:
    """The old state files do not show whether a ping should succeed."""
    doctor.answer("ping", "-q", "exit 1")
    (doctor.run / "alive").write_text("1.0\n")
    done = subprocess.run(doctor.argv("kc-doctor", "--json"), env=doctor.environment(), capture_output=True)
    expected = {"findings": [], "unknown": ["same", "mtu_lost", "ssh"], "emptying": ANY}
    assert (done.returncode, json.loads(done.stdout)) == (112, expected)


def test_doctor_reports_the_mtu_as_unknown_while_the_storage_link_is_down(doctor: DoctorNode) -> None:
    doctor.answer("ping", "-q", "exit 1")
    doctor.links(HEALTHY.replace("storage=up", "storage=down"))
    doctor.expect(112, "? ", "mtu_lost")


@pytest.mark.parametrize(("program", "verb", "unknown"), [
    ("systemctl", "show", ["target", "drbd_service", "watchdog"]),
    ("timedatectl", "show", ["clock"]),
    ("ping", "-q", ["mtu_lost"]),
    ("ip", "-json", ["addresses", "mtu_lost"]),
    ("drbdadm", "dump", ["dump"]),
    ("drbdadm", "-d", ["web1", "web2"]),
])
def test_doctor_reports_a_check_as_unknown_if_the_program_for_it_fails(
        program: str, verb: str, unknown: list[str], doctor: DoctorNode) -> None:
    doctor.answer(program, verb, "echo not found >&2; exit 127")
    done = doctor.call("kc-doctor", "--json")
    assert (done.returncode, json.loads(done.stdout)["findings"]) == (112, [])
    assert sorted(json.loads(done.stdout)["unknown"]) == sorted(unknown)
    for name in unknown:
        assert f"? node1: not known: {name}\n" in doctor.expect(112)
    assert doctor.call("kc-doctor", "-q").stdout == ""


def test_doctor_reports_a_node_without_a_program_for_notifications(doctor: DoctorNode) -> None:
    """run-parts(8) skips names such as webhook.sh and mail.dpkg-old."""
    (doctor.base / "root/usr/sbin/sendmail").unlink()
    doctor.expect(1, "notifications cannot be sent")
    folder = doctor.etc / "notify.d"
    for name in ("mail", "mail.dpkg-old", "webhook.sh", "webhook"):
        (folder / name).write_text("#!/bin/sh\n")
        (folder / name).chmod(0o644 if name == "webhook" else 0o755)
    doctor.expect(1, "notifications cannot be sent")
    (folder / "webhook").chmod(0o755)
    doctor.expect(0)


def test_doctor_accepts_a_node_without_a_watchdog_device(doctor: DoctorNode) -> None:
    (doctor.base / "root/dev/watchdog0").unlink()
    doctor.answer("systemctl", "show", SYSTEMCTL_SHOW.replace("echo 30s", "echo 0"))
    doctor.expect(0)


def test_doctor_accepts_a_watchdog_that_the_ansible_inventory_has_switched_off(doctor: DoctorNode) -> None:
    """The playbook writes 0 for `kisscluster_watchdog: 0`."""
    doctor.answer("systemctl", "show", SYSTEMCTL_SHOW.replace("echo 30s", "echo 0"))
    for line, status in (("off", 1), ("0", 0), ("30", 1)):
        doctor.put("etc/systemd/system.conf.d/kisscluster.conf", f"# Written\n[Manager]\nRuntimeWatchdogSec={line}\n")
        doctor.expect(status, "systemd does not use the watchdog" if status else "")
