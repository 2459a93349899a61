"""The volumes with a guest's UEFI variables and TPM state."""

from __future__ import annotations

from pathlib import Path

import pytest

from kisscluster.base.exits import Failure
from kisscluster.base.run import Runner
from kisscluster.hypervisor import firmware
from kisscluster.hypervisor.hardware import VARIABLES, Volumes
from tests.unit.hypervisor.machine import VM


def test_uefi_variables_are_initialised_once_and_a_uefi_or_tpm_volume_with_other_data_is_refused(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    disk, vm, runner = tmp_path / "100", VM._replace(firmware="uefi"), Runner(False, False, 5)
    template = bytes(40) + b"_FVH" + b"variables".ljust(VARIABLES - 44, b"\xff")
    (tmp_path / "OVMF_VARS_4M.fd").write_bytes(template)
    monkeypatch.setattr(firmware, "FIRMWARE", f"{tmp_path}/OVMF_")
    disk.write_bytes(bytes(4 << 20))
    firmware.first_variables(runner, vm, str(disk))
    assert disk.read_bytes() == template.ljust(4 << 20, b"\0")
    disk.write_bytes(kept := template[:-5].ljust(4 << 20, b"\1"))
    firmware.first_variables(runner, vm, str(disk))
    assert disk.read_bytes() == kept, "what the guest wrote there stays"
    for foreign in (bytes(65536) + b"_BHRfS_M".ljust(4 << 20, b"\0"), bytes(4096)):
        disk.write_bytes(foreign)
        with pytest.raises(Failure, match="100: expected a firmware's variables, or an empty volume"):
            firmware.first_variables(runner, vm, str(disk))
        assert disk.read_bytes() == foreign
    disk.write_bytes(bytes(4096) + template[4096:65536].ljust((4 << 20) - 4096, b"\0"))
    firmware.first_variables(runner, vm, str(disk))
    assert disk.read_bytes() == template.ljust(4 << 20, b"\0"), "an interrupted write is completed"
    disk.write_bytes(b"nilmptws".ljust(1 << 20, b"\1"))
    firmware.check_tpm_volume(vm, str(disk))
    disk.write_bytes(bytes(1 << 20))
    firmware.check_tpm_volume(vm, str(disk))
    disk.write_bytes(bytes(1024) + b"a disk".ljust(1 << 20, b"\0"))
    with pytest.raises(Failure, match="expected the state of a TPM"):
        firmware.check_tpm_volume(vm, str(disk))
    disk.write_bytes(bytes(4 << 20))
    with pytest.raises(Failure, match="OVMF_VARS_4M.ms.fd: No such file"):
        firmware.place_files(runner, vm._replace(firmware="secureboot"), str(tmp_path), Volumes([], str(disk)), False)
