"""A guest's virtual hardware: its devices never move, and the real QEMU accepts its command line."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path
from typing import Any

import pytest

from kisscluster.base.config import MAX_NICS, Vm
from kisscluster.base.exits import Exit, Failure
from kisscluster.hypervisor import hardware, qemu
from kisscluster.hypervisor.hardware import Volumes, arguments, classify_volumes
from tests.lab.pair import wait
from tests.unit.hypervisor.machine import VM, assert_qemu_starts, needs_qemu


def devices(vm: Vm, disks: int = 1) -> dict[str, str]:
    """The guest's devices by their PCI slots."""
    taps = [f"tap{index}" for index in range(len(vm.mac))]
    argv = arguments(vm, "/run", taps, Volumes([""] * disks))
    pairs = zip(argv, argv[1:], strict=False)
    placed = (argument for option, argument in pairs if option == "-device" and "addr=" in argument)
    return {argument.split("addr=")[1].split(",")[0]: re.sub(r",?addr=\w+", "", argument) for argument in placed}


def test_adding_devices_to_a_guest_changes_no_existing_pci_address() -> None:
    """Linux names its network cards by their slots, and Windows takes a card that moved for a new one."""
    plain = devices(VM)
    assert len(plain) == 4
    more = VM._replace(vnc="socket", watchdog="yes", bridge=("br0", "br1"), mac=(*VM.mac, "02:00:00:00:00:02"))
    later = devices(more, 3)
    assert len(later) == 4 + 3 + 1 + 2 and plain.items() <= later.items()


@needs_qemu
@pytest.mark.parametrize("kind", ["scsi", "virtio", "pvscsi"])
def test_qemu_starts_a_guest_with_forty_disks_and_the_maximum_of_network_cards(kind: str, tmp_path: Path) -> None:
    """All other devices are present too, and an added disk moves no other."""
    macs = tuple(f"02:00:00:00:00:{index:02x}" for index in range(MAX_NICS))
    vm = VM._replace(disk=kind, vnc="socket", watchdog="yes", mac=macs, bridge=("br0",) * MAX_NICS)
    if kind == "pvscsi":
        vm = vm._replace(nic="vmxnet3", slot=tuple(range(192, 192 + MAX_NICS)))
    argv = arguments(vm, str(tmp_path), [f"tap{index}" for index in range(MAX_NICS)], Volumes([""] * 40))
    assert_qemu_starts([re.sub(r"tap(,id=net\d+),.*", r"user\1", argument) for argument in argv])
    few, many = (devices(vm, disks) for disks in (5, 40))
    assert few.items() <= many.items()


def places(vm: Vm, disks: list[str | None], folder: Path) -> set[tuple[str, ...]]:
    """Where QEMU has put each disk and each other device: the addresses on the way there, and the serial number."""
    command = ["qemu-system-x86_64", *arguments(vm, str(folder), [], Volumes(disks)), "-S", "-monitor", "stdio"]
    tree = subprocess.run(command, input="info qtree\nquit\n", capture_output=True, text=True, check=True).stdout
    found, way = set(), dict[int, str]()
    for indent, kind, text in re.findall(r"^( +)dev: ([\w-]+)(.*?)(?=^ +(?:dev|bus):|\Z)", tree, re.M | re.S):
        address = " ".join(re.findall(r"^ +((?:addr|scsi-id|lun|serial|drive) = .*)", text, re.M))
        way = {depth: step for depth, step in way.items() if depth < len(indent)} | {len(indent): f"{kind} {address}"}
        found.add(tuple(way.values()))
    return found


@needs_qemu
@pytest.mark.parametrize("version", [1, 11])
@pytest.mark.parametrize("kind", ["scsi", "virtio", "pvscsi"])
def test_removed_disks_move_no_other_device(kind: str, version: int, tmp_path: Path) -> None:
    """With sixteen disks, some share a slot or a controller with a removed one."""
    vm = VM._replace(mac=(), bridge=(), disk=kind, hardware=version, watchdog="yes")
    before = places(vm, [""] * 16, tmp_path)
    after = places(vm, [None if number in (1, 14) else "" for number in range(16)], tmp_path)
    removed = {way for way in before if re.search('drive = "disk(1|14)"', way[-1])}
    assert len(removed) == 2 and removed <= before - after <= removed | {way[:-1] for way in removed}


@pytest.mark.parametrize("nic", ["vmxnet3", "virtio"])
def test_network_card_with_a_slot_number_sits_behind_a_pcie_root_port(nic: str) -> None:
    vm = VM._replace(nic=nic, bridge=("br0", "br1"), mac=(*VM.mac, "02:00:00:00:00:02"), slot=(192, 160))
    argv, placed = arguments(vm, "/run", ["tap0", "tap1"], Volumes([""])), devices(vm)
    assert placed["0x8"] == "pcie-root-port,id=port0,chassis=1,slot=192" and placed["0x9"].endswith("slot=160")
    assert f"{hardware.CARDS[nic]},netdev=net1,mac=02:00:00:00:00:02,romfile=,bus=port1" in argv
    assert hardware.NATIVE_HOTPLUG in argv
    assert hardware.NATIVE_HOTPLUG not in arguments(vm._replace(slot=()), "/run", ["tap0", "tap1"], Volumes([""]))


@needs_qemu
@pytest.mark.parametrize("changes", [
    {}, {"hardware": 1}, {"disk": "virtio", "vnc": "socket", "watchdog": "yes"}, {"disk": "ide", "cpu": "x86-64-v2"},
    {"hardware": 1, "disk": "pvscsi"}, {"hardware": 6}, {"cpu": "x86-64-v3", "nic": "e1000e"},
    {"clock": "localtime"}, {"hardware": 8}, {"hardware": 9, "cpu": "x86-64-v2"}], ids=str)
def test_qemu_starts_with_various_hardware_versions_disk_buses_and_cpu_levels(
        changes: dict[str, Any], tmp_path: Path) -> None:
    assert_qemu_starts(arguments(VM._replace(mac=(), bridge=(), **changes), str(tmp_path), [], Volumes(["", ""])))


def test_our_hardware_versions_6_and_7_add_only_a_vm_generation_id_to_4_and_5() -> None:
    """Otherwise they are the same as 4 and 5."""
    def argv(number: int) -> list[str]:
        return arguments(VM._replace(hardware=number), "/run", ["tap0"], Volumes([""]))

    assert not [number for number in range(1, 6) if "vmgenid" in " ".join(argv(number))]
    for number in (6, 7):
        assert argv(number) == [*argv(number - 2), "-device", f"vmgenid,guid={hardware.identity('web1')}"]


def test_vhost_is_used_if_the_node_has_it(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def carried() -> bool:
        return any(argument.endswith(",vhost=on") for argument in arguments(VM, "/run", ["tap0"], Volumes([""])))

    monkeypatch.setattr(hardware, "VHOST", str(tmp_path / "vhost-net"))
    assert not carried()
    (tmp_path / "vhost-net").touch()
    assert carried()


def test_virtio_network_card_gets_a_queue_per_cpu_up_to_four_from_our_hardware_version_4_on() -> None:
    """Older hardware and other models keep their single queue."""
    def card(**changes: Any) -> tuple[str, str, str]:
        vm = VM._replace(**changes)
        argv = arguments(vm, "/run", ["web1.0"], Volumes([""]))
        host, device = (next(argument for argument in argv if mark in argument) for mark in ("ifname=", "mac="))
        return qemu.taps(vm)[0].partition(" user ")[0], host.partition(",vhost")[0], device

    old = "tuntap add dev web1.0 mode tap", "tap,id=net0,ifname=web1.0,script=no,downscript=no"
    place = "netdev=net0,mac=02:00:00:00:00:01,romfile=,addr=0x8"
    for number in (2, 3):
        assert card(cpus=8, hardware=number) == (*old, f"virtio-net-pci,{place}")
    assert card(cpus=8, hardware=5, nic="e1000e") == (*old, f"e1000e,{place}")
    assert card(cpus=1, hardware=4) == (*old, f"virtio-net-pci,rx_queue_size=1024,{place}")
    for cpus, many in ((2, 2), (4, 4), (64, 4)):
        assert card(cpus=cpus, hardware=5) == (f"{old[0]} multi_queue", f"{old[1]},queues={many}",
                                               f"virtio-net-pci,rx_queue_size=1024,mq=on,{place}")


@needs_qemu
@pytest.mark.parametrize(("number", "offered"), [(6, {b"_S3_", b"_S4_", b"_S5_"}), (9, {b"_S5_"})])
def test_our_newest_hardware_version_offers_the_guest_no_acpi_sleep_states(
        number: int, offered: set[bytes], tmp_path: Path) -> None:
    """As the guest finds them in its ACPI tables. S5 is power off."""
    argv = arguments(VM._replace(hardware=number, memory=16, mac=(), bridge=()), str(tmp_path), [], Volumes([]))
    memory = tmp_path / "memory"
    shared = ["-object", f"memory-backend-file,id=ram,size=16M,mem-path={memory},share=on", "-M", "memory-backend=ram"]

    def states() -> set[bytes]:
        data = memory.read_bytes() if memory.exists() else b""
        head = re.search(rb"(?s)DSDT(....)..BOCHS BXPC", data)
        table = data[head.start():][:int.from_bytes(head[1], "little")] if head else b""
        return set(re.findall(rb"\x08(_S\d_)\x12", table))

    with subprocess.Popen(["qemu-system-x86_64", *argv, *shared]) as process:
        try:
            wait(lambda: b"_S5_" in states(), 60, "the ACPI tables", 0.1)
        finally:
            process.kill()
    assert states() == offered


def test_guest_without_vnc_has_a_graphics_card_from_our_hardware_version_9_on() -> None:
    old = devices(VM._replace(hardware=8))
    assert "0x1" not in old
    assert devices(VM._replace(hardware=9)) == devices(VM._replace(hardware=10)) == {**old, "0x1": "VGA"}


@needs_qemu
@pytest.mark.parametrize("bus", ["scsi", "virtio", "ide", "pvscsi"])
def test_our_hardware_versions_11_and_12_add_only_a_serial_number_for_each_disk(bus: str, tmp_path: Path) -> None:
    def argv(number: int) -> list[str]:
        return arguments(VM._replace(hardware=number, disk=bus), str(tmp_path), [""], Volumes([""] * 3))

    for number in (11, 12):
        assert re.findall(r",serial=(\w+)", " ".join(argv(number))) == ["disk0", "disk1", "disk2"]
        assert [word.partition(",serial=")[0] for word in argv(number)] == argv(number - 2)
    assert_qemu_starts(argv(11))


def test_command_line_avoids_the_deprecated_option_mon() -> None:
    line = " ".join(arguments(VM, "/run", ["tap0"], Volumes([""])))
    assert " -mon " not in line and " -qmp chardev:qmp " in line and " -qmp chardev:monitor " in line


def test_volumes_100_and_101_are_firmware_variables_and_tpm_state() -> None:
    files = [f"/dev/drbd/by-res/web1/{number}" for number in (0, 1, 100, 101)]
    both = VM._replace(firmware="uefi", tpm="yes")
    assert classify_volumes(both, files)[:3] == (files[:2], files[2], files[3])
    assert classify_volumes(VM, files)[:3] == (files[:2], "", "")
    assert classify_volumes(VM._replace(hardware=1), files)[:3] == (files, "", ""), "numbers were free for disks"
    with pytest.raises(Failure, match="web1: its DRBD resource has no volume 101, for its TPM state") as caught:
        classify_volumes(both, files[:3])
    assert caught.value.status == Exit.CONFIG


@needs_qemu
@pytest.mark.parametrize("slot", [(), (192, 224)])
@pytest.mark.parametrize("version", [1, 11])
def test_absent_card_moves_no_other_device(version: int, slot: tuple[int, ...], tmp_path: Path) -> None:
    def tree(first: str) -> list[str]:
        vm = VM._replace(hardware=version, slot=slot, watchdog="yes", bridge=(first, "br1"), mac=(*VM.mac, second))
        command = ["qemu-system-x86_64", *arguments(vm, str(tmp_path), ["", ""], Volumes([""])), "-S"]
        done = subprocess.run([*command, "-monitor", "stdio"], input="info qtree\nquit\n", capture_output=True,
                              text=True, check=True, timeout=300)
        return re.findall(r"(?m)^ *(?:mac = .*|addr = \w+\.\d|dev: (?:i6300|pcie-root|virtio-net-pci).*)", done.stdout)

    second = "02:00:00:00:00:02"
    before, after = tree("br0"), tree("absent")
    first = next(at for at, line in enumerate(before) if second in line) + 1  # the latest device is listed first
    assert after[:first] == before[:first] and VM.mac[0] in str(before) and VM.mac[0] not in str(after)
    assert sum("pcie-root" in line for line in after) == len(slot)
