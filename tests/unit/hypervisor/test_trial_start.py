"""Which options of a guest's `extra` may be tried while the guests run."""

from pathlib import Path

import pytest

from kisscluster.hypervisor.trial_start import missing_device, takes


@pytest.mark.parametrize(("extra", "taken"), [
    ("", False), ("-device virtio-rng-pci", False), ("-cdrom /srv/a.iso", False),
    ("-drive file=/srv/a.iso,media=cdrom", False), ("-drive if=pflash,readonly=on,file=/srv/code.fd", False),
    ("-drive file=/srv/data.qcow2,if=virtio", True), ("-hdb /srv/data.img", True),
    ("-blockdev driver=file,filename=/srv/data.img,node-name=a", True),
    ("-device vfio-pci,host=01:00.0", True), ("-chardev socket,path=/run/x.sock,id=a", True),
    ("-serial unix:/run/x.sock", True), ("-serial file:/tmp/log", True),
    ("-device usb-host,hostbus=1,hostaddr=4", True),
])
def test_extra_qemu_options_that_need_a_file_or_device_exclusively_are_recognised(extra: str, taken: bool) -> None:
    assert takes(extra) is taken


@pytest.mark.parametrize(("extra", "missing"), [
    ("-device vfio-pci,host=01:00.0", ""), ("-device vfio-pci,host=0000:02:00.0", "/sys/bus/pci/devices/0000:02:00.0"),
    ("-mem-path /dev/hugepages -object rng-random,filename=/dev/hwrng", "/dev/hwrng"), ("-name a:b", ""),
])
def test_trial_start_names_a_passed_through_device_that_the_node_lacks(
        extra: str, missing: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    for there in ("dev/hugepages", "sys/bus/pci/devices/0000:01:00.0"):
        (tmp_path / there).mkdir(parents=True)
    assert missing_device(extra) == missing
