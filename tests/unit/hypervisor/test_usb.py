"""Which USB devices a guest would lack on this node."""

import grp
import os
from pathlib import Path

import pytest

from kisscluster.base.config import Vm
from kisscluster.hypervisor import usb

VM = Vm("web1", "node1", 64, 1, (), (), 50, 120.0, "scsi", "kvm", "socket", "utc", "", hardware=8)
DONGLE = {"idVendor": "0529", "idProduct": "0001", "busnum": "1", "devnum": "12", "devpath": "2.1"}
FILE = "/dev/bus/usb/001/012"


@pytest.fixture
def dongle(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    for folder in ("sys/bus/usb/devices/1-2.1", "sys/bus/usb/devices/1-2.1:1.0", "dev/bus/usb/001"):
        (tmp_path / folder).mkdir(parents=True)
    for name, value in DONGLE.items():
        (tmp_path / "sys/bus/usb/devices/1-2.1" / name).write_text(f"{value}\n")
    file = tmp_path / FILE[1:]
    file.touch()
    file.chmod(0o666)
    return file


def refusal(selectors: str) -> str:
    """QEMU cannot start without a device that is named by its address or its file."""
    vm = VM._replace(extra=f"-device usb-tablet -device usb-host,{selectors},id=dongle")
    fatal = "hostaddr" in selectors or "hostdevice" in selectors
    assert not usb.refusal(vm, not fatal)
    return usb.refusal(vm, fatal).text


@pytest.mark.parametrize("selectors", ["vendorid=0x0529,productid=0x0001", "vendorid=0X529", "vendorid=1321",
                                       "hostbus=1,hostport=2.1", "hostbus=1,hostaddr=12", f"hostdevice={FILE}"])
def test_usb_device_is_found_by_qemus_selectors_and_checked_for_permissions(dongle: Path, selectors: str) -> None:
    assert refusal(selectors) == ""
    dongle.chmod(0o664)  # udev's default
    assert refusal(selectors) == f"QEMU's user may not open {FILE}"


@pytest.mark.usefixtures("dongle")
@pytest.mark.parametrize("selectors", ["vendorid=0x0529,productid=0x0002", "vendorid=0529", "hostbus=1,hostport=2",
                                       "hostbus=1,hostaddr=012", "hostdevice=/dev/dongle"])
def test_usb_device_that_is_not_plugged_in_is_reported(selectors: str) -> None:
    assert refusal(selectors) == f"no USB device with {selectors} is plugged in"


@pytest.mark.needs("root")
def test_usb_device_of_the_group_kvm_counts_as_usable_by_qemu(dongle: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(grp, "getgrnam", lambda name: grp.struct_group((name, "x", 104, [])))
    os.chown(dongle, 0, 104)
    dongle.chmod(0o660)
    assert refusal("vendorid=0x0529") == ""
