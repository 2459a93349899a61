"""kc-doctor's checks of DRBD's version, resources and handlers."""

import pytest

from tests.cli.doctor_node import SPEED, DoctorNode, dump
from tests.lab import drbd_common


def test_doctor_reports_drbd_options_as_unknown_if_drbdadm_cannot_see_the_running_resource(doctor: DoctorNode) -> None:
    doctor.answer("drbdadm", "-d", "echo ./drbdsetup-84 new-resource web1")
    doctor.expect(112, "? ", "web1")


@pytest.mark.parametrize("version", ["version: 9.2.0 (api:2)", None])
def test_doctor_reports_a_kernel_without_drbd_8_4(version: str | None, doctor: DoctorNode) -> None:
    proc = doctor.base / "proc"
    proc.write_text(proc.read_text().replace("version: 8.4.11", version)) if version else proc.unlink()
    assert "refuses" not in doctor.expect(1, "the kernel's own DRBD 8.4 is not loaded")
    assert "drbdadm dump" not in doctor.called()  # DRBD 9 has another drbdadm, with another syntax


def test_doctor_reports_a_drbd_resource_that_is_misconfigured_missing_or_down(doctor: DoctorNode) -> None:
    doctor.dump(dump().replace("fencing resource-and-stonith", "fencing dont-care", 1))
    output = doctor.expect(1, "web1: DRBD's disk fencing is dont-care: expected resource-and-stonith")
    assert "editor /etc/drbd.d/web1.res && kc-adjust web1" in output and "web2" not in output
    doctor.dump(dump().partition("resource web2")[0])
    doctor.expect(1, "web2: there is no DRBD resource of that name")
    doctor.dump(dump())
    (doctor.base / "by-res/web2/0").unlink()
    assert "kc-adjust web2" in doctor.expect(1, "web2: its DRBD resource is not up")


def test_doctor_reports_a_drbd_handler_that_would_reboot_or_halt_the_node(doctor: DoctorNode) -> None:
    """Debian's global_common.conf had such handlers for years."""
    reboot = 'pri-on-incon-degr "notify.sh; echo b > /proc/sysrq-trigger ; reboot -f"; split-brain "mail.sh";'
    doctor.dump(f"common {{ handlers {{ {reboot} }} }}\n{dump()}")
    output = doctor.expect(1, "! node1: DRBD's handler pri-on-incon-degr would stop", "/etc/drbd.d/global_common.conf")
    assert "split-brain" not in output
    doctor.dump(dump().replace("handlers {", 'handlers { pri-lost-after-sb "halt -f";', 1))
    doctor.expect(1, "web1: DRBD's handler pri-lost-after-sb would stop", "/etc/drbd.d/web1.res")


def test_doctor_accepts_changed_drbd_options_during_a_migration(doctor: DoctorNode) -> None:
    doctor.answer("drbdadm", "-d", "test $3 = web2 || echo drbdsetup-84 net-options --set-defaults")
    doctor.expect(1, "web1: the kernel's DRBD options")
    doctor.facts({"local/outgoing/web1": "go"})
    doctor.expect(0)


def test_doctor_does_not_report_a_disconnected_resource_as_having_wrong_options(doctor: DoctorNode) -> None:
    doctor.answer("drbdadm", "-d", "echo drbdsetup-84 connect web1 ipv4:10.0.0.1:7790 --ping-int=1")
    doctor.expect(0)


def test_doctor_names_the_options_for_speed_that_the_playbook_of_0_3_removes(doctor: DoctorNode) -> None:
    resources = dump().replace(SPEED, "")
    doctor.dump(drbd_common.of_version_0_3() + resources)
    done = doctor.call("kc-doctor")
    assert done.returncode == 0 and "al-extents is not set" in done.stderr and "max-buffers is not set" in done.stderr
    doctor.dump(drbd_common.installed() + resources)
    doctor.expect(0)
    doctor.dump(resources.replace("handlers {", "disk { al-extents 257; } net { max-buffers 2048; } handlers {"))
    doctor.expect(0)


@pytest.mark.parametrize("section", ["common { %s }", "resource web1 { %s }", "resource web1 { volume 0 { %s } }"])
def test_doctor_reports_that_drbds_flushes_are_switched_off(section: str, doctor: DoctorNode) -> None:
    doctor.dump(dump() + section % "disk { disk-flushes no; md-flushes no; }")
    doctor.expect(1, "DRBD has `disk-flushes no` and `md-flushes no`: a power cut can lose confirmed writes")
    doctor.dump(dump() + section % "disk { disk-flushes yes; md-flushes; }")
    doctor.expect(0)
