"""kc-doctor's check of LVM's filters."""

import pytest

from tests.cli.doctor_node import DoctorNode

OURS, OPEN = '"r|^/dev/drbd|"', "no filter keeps node1's LVM out"


def configure(doctor: DoctorNode, shown: str, own: str = "") -> None:
    """`shown`: what lvmconfig prints. `own`: a line of lvm.conf."""
    doctor.put("usr/sbin/lvmconfig", "")
    doctor.put("etc/lvm/lvm.conf", f'devices {{\n\t# global_filter = [ "a|.*|" ]\n\t{own}\n}}\n')
    (doctor.base / "bin/lvmconfig").write_text(f"#!/bin/sh\necho '{shown}'\n")
    (doctor.base / "bin/lvmconfig").chmod(0o755)


@pytest.mark.parametrize("line", [
    f"global_filter={OURS}", f'global_filter=[{OURS},"r|^/dev/block/147:|","a|.*|"]', 'filter=["a|sda3$|","r/.*/"]'])
def test_doctor_accepts_any_filter_that_rejects_drbd(doctor: DoctorNode, line: str) -> None:
    configure(doctor, line, line)
    doctor.expect(0)


@pytest.mark.parametrize("rules", ['"r|^/dev/sdc|"', f'["a|.*|",{OURS}]', f'[{OURS},"a|.*|"]', '"r|drbd0|"'])
def test_doctor_reports_a_filter_that_lets_drbd_pass_and_offers_no_second_one(doctor: DoctorNode, rules: str) -> None:
    configure(doctor, f"global_filter={rules}", f"global_filter = {rules}")
    assert doctor.expect(1, OPEN, "begin your global_filter").endswith("    editor /etc/lvm/lvm.conf\n")


def test_doctor_reports_that_the_filter_for_drbd_hides_the_owners(doctor: DoctorNode) -> None:
    configure(doctor, f"global_filter={OURS}", 'global_filter = [  # multipath\n "r|^/dev/sd[cd]|" ]')
    doctor.expect(1, "LVM ignores your global_filter in /etc/lvm/lvm.conf")


def test_doctor_accepts_a_devices_file_only_if_it_exists(doctor: DoctorNode) -> None:
    configure(doctor, 'use_devicesfile=1\ndevicesfile="system.devices"')
    doctor.expect(1, OPEN)
    doctor.put("etc/lvm/devices/system.devices", "")
    doctor.expect(0)


def test_doctor_reports_that_lvm_scans_the_guests_volumes(doctor: DoctorNode) -> None:
    configure(doctor, f"global_filter={OURS}\nscan_lvs=1")
    doctor.expect(1, "with scan_lvs = 1")
