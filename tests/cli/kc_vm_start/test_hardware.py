"""The devices and processor flags that kc-vm-start gives a guest."""

import subprocess

import pytest

from kisscluster.base.config import HARDWARE
from kisscluster.hypervisor import qemu
from kisscluster.hypervisor.hardware import Volumes
from tests.cli.kc_vm_start.direct_start import direct_start
from tests.cli.node import FakeNode, put
from tests.cli.serial_guest import VM, qemu_command, vm_folder
from tests.lab.host import require

NEWEST = f"hardware = {HARDWARE}\n"
OLD_FLAGS = ("host,hv-relaxed,hv-vapic,hv-spinlocks=0x1fff,hv-vpindex,hv-runtime,hv-synic,hv-stimer,hv-reset,hv-time,"
             "hv-ipi,hv-tlbflush")
AMD, INTEL = {"kvm_amd": "1"}, {"kvm_intel": "Y"}


def cpu_option(node: FakeNode, modules: dict[str, str], keys: str) -> str:
    """`modules`: KVM's module, with its parameter `nested`."""
    for module, nested in modules.items():
        put(node.base / f"root/sys/module/{module}/parameters/nested", nested)
    done = direct_start(node, keys)
    assert done.returncode == 0, done.stderr
    return node.called()[-1].partition(" -cpu ")[2].partition(" -smp ")[0]


@pytest.mark.parametrize("cpu", ["host", "x86-64-v3"])
@pytest.mark.parametrize("clock", ["utc", "localtime"])
def test_guest_gets_the_hyper_v_flags_with_a_utc_or_a_local_clock(node: FakeNode, clock: str, cpu: str) -> None:
    flags = set(cpu_option(node, AMD, f"{NEWEST}clock = {clock}\ncpu = {cpu}\n").split(","))
    assert {"hv-relaxed", "hv-time", "hv-stimer", "hv-stimer-direct", "hv-frequencies"} <= flags
    assert "hv-tlbflush" not in flags
    assert "hv-vendor-id=Linux KVM Hv" in flags, "Linux must not take the machine for Hyper-V"


@pytest.mark.parametrize(("modules", "cpu", "wanted"), [
    (AMD, "host", {"arch-capabilities=off"}), (INTEL, "host", {"hv-evmcs"}), ({"kvm_intel": "N"}, "host", set()),
    (INTEL, "x86-64-v3", set()), ({}, "host", set())], ids=str)
def test_vendor_specific_processor_flags_follow_the_nodes_kvm_module(
        node: FakeNode, modules: dict[str, str], cpu: str, wanted: set[str]) -> None:
    flags = set(cpu_option(node, modules, f"{NEWEST}cpu = {cpu}\n").split(","))
    assert flags & {"arch-capabilities=off", "hv-evmcs"} == wanted


@pytest.mark.parametrize("modules", [AMD, INTEL], ids=str)
def test_guest_with_emulation_or_an_older_kisscluster_hardware_version_gets_no_new_processor_flags(
        node: FakeNode, modules: dict[str, str]) -> None:
    assert cpu_option(node, modules, "hardware = 7\nclock = localtime\n") == OLD_FLAGS
    assert cpu_option(node, modules, "hardware = 7\n") == "host"
    assert cpu_option(node, modules, "hardware = 1\nclock = localtime\n") == "host"
    assert cpu_option(node, modules, f"{NEWEST}accel = tcg\n") == "max"


@pytest.mark.parametrize(("keys", "wanted"), [(NEWEST, True), ("hardware = 9\n", True), ("hardware = 8\n", False),
                                              (f"{NEWEST}accel = tcg\n", False)])
def test_processor_level_has_paravirtual_spinlocks_on_new_hardware(node: FakeNode, keys: str, wanted: bool) -> None:
    assert ("kvm-pv-unhalt=on" in cpu_option(node, AMD, f"{keys}cpu = x86-64-v2\n").split(",")) == wanted


def test_guest_has_two_cd_drives_unless_ide_disks_need_their_ports() -> None:
    def drives(disk: str, count: int) -> list[str]:
        command = qemu.command(VM._replace(disk=disk), "/run", Volumes(["/dev/null"] * count))
        return [word for word in command if word.startswith("ide-cd")]

    both = ["ide-cd,bus=ide.5,id=cd0", "ide-cd,bus=ide.4,id=cd1"]
    assert drives("scsi", 6) == drives("ide", 4) == both
    assert (drives("ide", 5), drives("ide", 6)) == (both[:1], [])


def test_guest_panic_makes_qemu_exit_with_an_error(node: FakeNode) -> None:
    """By default QEMU ends with 0 when its guest panics, and systemd would not start it again."""
    require("qemu-system-x86_64")
    vm_folder(node)
    disk = node.base / "disk"
    code = b"\xba\x05\x05\xb0\x01\xee\xf4\xeb\xfd"  # mov dx,505; mov al,1; out dx,al; hlt; again
    disk.write_bytes((code.ljust(510, b"\0") + b"\x55\xaa").ljust(1 << 20, b"\0"))
    command = qemu_command(node, VM._replace(watchdog="yes"), disk)
    assert subprocess.run(command, stdin=subprocess.DEVNULL, timeout=60).returncode == 1


@pytest.mark.parametrize(("disk", "device"), [("virtio", "virtio-blk-pci,drive=disk0"), ("scsi", "scsi-hd,bus=scsi.0"),
                                              ("ide", "ide-hd,bus=ide.0")])
def test_disk_type_clock_and_extra_options_reach_the_qemu_command(node: FakeNode, disk: str, device: str) -> None:
    file = node.etc / "vm/web1.conf"
    file.write_text(file.read_text() + f"disk = {disk}\nclock = localtime\nextra = \"-device 'usb-ehci,id=a b'\"\n")
    lines = node.call("kc-vm-start", "--direct", "--dry-run", "web1").stdout.splitlines()
    assert lines[:2] == [f"install -d -m 0750 -o _kisscluster-vm -g _kisscluster-vm {node.run}/vm/web1",
                         f"chown _kisscluster-vm {node.base}/by-res/web1/0"]
    assert "--reuid=_kisscluster-vm" in lines[-1]
    assert device in lines[-1] and "base=localtime" in lines[-1]
    assert lines[-1].endswith("-device pvpanic -action panic=exit-failure -device 'usb-ehci,id=a b'")
    assert node.called() == []


def test_watchdog_setting_appends_its_device_to_qemus_command_and_rejects_bad_values(node: FakeNode) -> None:
    file = node.etc / "vm/web1.conf"
    file.write_text(file.read_text() + "watchdog = yes\n")
    line = node.call("kc-vm-start", "--direct", "--dry-run", "web1").stdout.splitlines()[-1]
    assert line.endswith("romfile= -device pvpanic -action panic=exit-failure -device i6300esb -action watchdog=reset")
    file.write_text(file.read_text().replace("yes", "perhaps"))
    done = node.call("kc-vm-start", "--direct", "web1")
    assert done.returncode == 78 and "key watchdog, value 'perhaps': expected no or yes" in done.stderr
