"""kc-doctor asks QEMU which machine types are deprecated."""

import pytest

from tests.cli.doctor_node import DoctorNode
from tests.unit.hypervisor.machine import LISTINGS


def install_qemu(doctor: DoctorNode, script: str) -> None:
    program = doctor.base / "bin/qemu-system-x86_64"
    program.unlink()
    program.write_text(f"#!/bin/sh\n{script}\n")
    program.chmod(0o755)


@pytest.mark.parametrize(("qemu", "status", "parts"), [
    (10, 0, ()),
    (11, 1, ("! web1: QEMU has deprecated pc-q35-7.2, the machine type of hardware 1", "set hardware 12")),
    (14, 1, ("! web2: QEMU has deprecated pc-q35-10.0", "upgrade KISScluster"))])
def test_doctor_names_the_guests_with_a_deprecated_machine_type(
        doctor: DoctorNode, qemu: int, status: int, parts: tuple[str, ...]) -> None:
    install_qemu(doctor, f"echo '{LISTINGS[qemu]}'")
    doctor.edit("vm/web2.conf", "cpus = 1", "cpus = 1\nhardware = 7")
    assert doctor.expect(status, *parts).count("deprecated") == status


def test_doctor_reports_that_qemu_could_not_be_asked(doctor: DoctorNode) -> None:
    install_qemu(doctor, "exit 1")
    assert "? node1: not known: machine types" in doctor.call("kc-doctor").stdout
