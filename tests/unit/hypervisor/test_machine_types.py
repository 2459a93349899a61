"""Which hardware versions a QEMU offers."""

import subprocess

from kisscluster.base.config import HARDWARE
from kisscluster.hypervisor.machine_types import LIST, supported
from tests.unit.hypervisor.machine import LISTINGS, needs_qemu


def test_hardware_versions_follow_the_machine_types_that_qemu_lists() -> None:
    assert supported(LISTINGS[7]) == [1, 2, 4, 6, 8, 9, 11]
    assert supported(LISTINGS[10]) == supported(LISTINGS[11]) == list(range(1, HARDWARE + 1))
    assert supported(LISTINGS[14]) == [3, 5, 7, 10, 12]
    assert supported("") == []


@needs_qemu
def test_listing_of_the_real_qemu_is_understood() -> None:
    assert 9 in supported(subprocess.check_output(LIST, text=True))
