"""kc-doctor names a disk whose end DRBD may leave out of a resync."""

import pytest

from tests.cli.doctor_node import DoctorNode


def test_doctor_names_a_device_that_is_a_multiple_of_256_kib(doctor: DoctorNode) -> None:
    doctor.put("sys/class/block/drbd11/size", "32768\n")
    doctor.expect(1, "web1", "/dev/drbd11", "last 256 KiB")


@pytest.mark.parametrize("sectors", [32688, 0], ids=["usual", "detached"])
def test_doctor_accepts_other_sizes(doctor: DoctorNode, sectors: int) -> None:
    doctor.put("sys/class/block/drbd11/size", f"{sectors}\n")
    assert not doctor.expect(0)
