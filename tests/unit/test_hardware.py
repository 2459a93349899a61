"""The machine that a guest sees: what must never move, and that QEMU knows every word of it."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from kisscluster.act.hardware import newest
from kisscluster.base.config import HARDWARE, MAX_NICS, Vm
from kisscluster.base.cpu_levels import LEVELS
from kisscluster.base.cpu_model import ARCH_CAPABILITIES, PROTECTIONS, CpuFeatures, Processor, common
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.run import Runner
from kisscluster.hypervisor import firmware, hardware, qemu, windows_flags
from kisscluster.hypervisor.hardware import VARIABLES, Volumes, arguments, classify_volumes, supported
from kisscluster.hypervisor.kvm_cpu import supported_features
from tests.lab.pair import wait

VM = Vm("web1", "node1", 64, 1, ("br0",), ("02:00:00:00:00:01",), 50, 120.0, "scsi", "tcg", "", "utc", "", hardware=2)
needs_qemu = pytest.mark.skipif(not shutil.which("qemu-system-x86_64"), reason="no QEMU")


def devices(vm: Vm, disks: int = 1) -> dict[str, str]:
    """The guest's devices by their PCI slots."""
    taps = [f"tap{index}" for index in range(len(vm.mac))]
    argv = arguments(vm, "/run", taps, Volumes([""] * disks))
    pairs = zip(argv, argv[1:], strict=False)
    placed = (argument for option, argument in pairs if option == "-device" and "addr=" in argument)
    return {argument.split("addr=")[1].split(",")[0]: re.sub(r",?addr=\w+", "", argument) for argument in placed}


def test_added_devices_move_no_existing_device() -> None:
    """Linux names its network cards by their slots, and Windows takes a card that moved for a new one."""
    plain = devices(VM)
    assert len(plain) == 4
    more = VM._replace(vnc="socket", watchdog="yes", bridge=("br0", "br1"), mac=(*VM.mac, "02:00:00:00:00:02"))
    later = devices(more, 3)
    assert len(later) == 4 + 3 + 1 + 2 and plain.items() <= later.items()


@needs_qemu
@pytest.mark.parametrize("kind", ["scsi", "virtio", "pvscsi"])
def test_forty_disks_and_the_most_cards_fit(kind: str, tmp_path: Path) -> None:
    """All other devices are present too, and an added disk moves no other."""
    macs = tuple(f"02:00:00:00:00:{index:02x}" for index in range(MAX_NICS))
    vm = VM._replace(disk=kind, vnc="socket", watchdog="yes", mac=macs, bridge=("br0",) * MAX_NICS)
    if kind == "pvscsi":
        vm = vm._replace(nic="vmxnet3", slot=tuple(range(192, 192 + MAX_NICS)))
    argv = arguments(vm, str(tmp_path), [f"tap{index}" for index in range(MAX_NICS)], Volumes([""] * 40))
    assert_qemu_starts([re.sub(r"tap(,id=net\d+),.*", r"user\1", argument) for argument in argv])
    few, many = (devices(vm, disks) for disks in (5, 40))
    assert few.items() <= many.items()


@pytest.mark.parametrize("nic", ["vmxnet3", "virtio"])
def test_card_with_a_slot_number_sits_behind_a_root_port(nic: str) -> None:
    vm = VM._replace(nic=nic, bridge=("br0", "br1"), mac=(*VM.mac, "02:00:00:00:00:02"), slot=(192, 160))
    argv, placed = arguments(vm, "/run", ["tap0", "tap1"], Volumes([""])), devices(vm)
    assert placed["0x8"] == "pcie-root-port,id=port0,chassis=1,slot=192" and placed["0x9"].endswith("slot=160")
    assert f"{hardware.CARDS[nic]},netdev=net1,mac=02:00:00:00:00:02,romfile=,bus=port1" in argv
    assert hardware.NATIVE_HOTPLUG in argv
    assert hardware.NATIVE_HOTPLUG not in arguments(vm._replace(slot=()), "/run", ["tap0", "tap1"], Volumes([""]))


def assert_qemu_starts(argv: list[str], *before: str) -> None:
    """Start QEMU paused, and quit. It exits with 1 if it rejects a device."""
    command = [*before, "qemu-system-x86_64", *argv, "-S", "-qmp", "stdio"]
    commands = '{"execute": "qmp_capabilities"} {"execute": "quit"}'
    done = subprocess.run(command, input=commands, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    assert '"SHUTDOWN"' in done.stdout and "doesn't support" not in done.stderr


@needs_qemu
@pytest.mark.parametrize("changes", [
    {}, {"hardware": 1}, {"disk": "virtio", "vnc": "socket", "watchdog": "yes"}, {"disk": "ide", "cpu": "x86-64-v2"},
    {"hardware": 1, "disk": "pvscsi"}, {"hardware": 6}, {"cpu": "x86-64-v3", "nic": "e1000e"},
    {"clock": "localtime"}, {"hardware": 8}], ids=str)
def test_qemu_accepts_each_hardware_variant(changes: dict[str, Any], tmp_path: Path) -> None:
    assert_qemu_starts(arguments(VM._replace(mac=(), bridge=(), **changes), str(tmp_path), [], Volumes(["", ""])))


def test_hardware_6_and_7_add_a_generation_id() -> None:
    """Otherwise they are the same as 4 and 5."""
    def argv(number: int) -> list[str]:
        return arguments(VM._replace(hardware=number), "/run", ["tap0"], Volumes([""]))

    assert not [number for number in range(1, 6) if "vmgenid" in " ".join(argv(number))]
    for number in (6, 7):
        assert argv(number) == [*argv(number - 2), "-device", f"vmgenid,guid={hardware.identity('web1')}"]


@needs_qemu
def test_qemu_knows_every_cpu_flag() -> None:
    """That includes the flags that only KVM can offer."""
    done = subprocess.run(["qemu-system-x86_64", "-device", "max-x86_64-cpu,help"], capture_output=True, text=True)
    known = set(re.findall(r"(?m)^ +([\w.-]+)=", done.stdout))
    flags = (*windows_flags.UP_TO_7, *windows_flags.FROM_8, windows_flags.ON_AMD, windows_flags.ON_INTEL)
    wanted = {argument.split("=")[0] for argument in flags}.union(*LEVELS.values(), PROTECTIONS)
    assert len(known) > 100 and wanted <= known


def test_vhost_is_used_if_the_node_has_it(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def carried() -> bool:
        return any(argument.endswith(",vhost=on") for argument in arguments(VM, "/run", ["tap0"], Volumes([""])))

    monkeypatch.setattr(hardware, "VHOST", str(tmp_path / "vhost-net"))
    assert not carried()
    (tmp_path / "vhost-net").touch()
    assert carried()


def test_virtio_card_gets_several_queues_from_hardware_4_on() -> None:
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
@pytest.mark.skipif(os.geteuid() != 0, reason="needs root, for a network of its own")
@pytest.mark.parametrize("cpus", [1, 8])
def test_qemu_opens_the_tap_devices_with_their_queues(cpus: int, tmp_path: Path) -> None:
    vm = VM._replace(hardware=4, cpus=cpus, bridge=("br0", "br0"), mac=(*VM.mac, "02:00:00:00:00:02"))
    argv = arguments(vm, str(tmp_path), ["web1.0", "web1.1"], Volumes([""]))
    made = "\n".join(["link add br0 type bridge", *qemu.taps(vm)])
    assert_qemu_starts(argv, "unshare", "--net", "sh", "-ec", f"echo '{made}' | ip -batch - && exec \"$@\"", "sh")


@needs_qemu
@pytest.mark.parametrize(("number", "offered"), [(6, {b"_S3_", b"_S4_", b"_S5_"}), (HARDWARE, {b"_S5_"})])
def test_the_newest_hardware_offers_no_sleep_states(number: int, offered: set[bytes], tmp_path: Path) -> None:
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


def test_both_debian_releases_support_hardware_8() -> None:
    assert supported("QEMU emulator version 7.2.22") == [1, 2, 4, 6, 8]
    assert supported("QEMU emulator version 10.0.13") == [1, 2, 3, 4, 5, 6, 7, 8]


def test_released_collections_see_the_newest_hardware_that_they_know() -> None:
    assert newest("QEMU emulator version 7.2.22 (Debian 1:7.2+dfsg-7+deb12u18)\n") == 6
    assert newest("QEMU emulator version 10.0.13 (Debian 1:10.0.13+ds-0+deb13u1)\n") == 7
    assert newest("QEMU emulator version 11.1.2") == 7
    assert newest("") == 6


def test_each_guest_gets_a_user_id_of_its_own() -> None:
    """systemd's UIDS-GIDS lists 1879048192 to 2147483647 as unused."""
    users = {qemu.user(VM._replace(name=f"vm{index}")) for index in range(500)}
    assert len(users) == 500 and all(1879048192 <= int(user) <= 2147483647 for user in users)
    assert qemu.user(VM._replace(hardware=1)) == "_kisscluster-vm"


# Volumes that are no disks


def test_volumes_100_and_101_are_firmware_variables_and_tpm_state() -> None:
    files = [f"/dev/drbd/by-res/web1/{number}" for number in (0, 1, 100, 101)]
    both = VM._replace(firmware="uefi", tpm="yes")
    assert classify_volumes(both, files)[:3] == (files[:2], files[2], files[3])
    assert classify_volumes(VM, files)[:3] == (files[:2], "", "")
    assert classify_volumes(VM._replace(hardware=1), files)[:3] == (files, "", ""), "numbers were free for disks"
    with pytest.raises(Failure, match="web1: its DRBD resource has no volume 101, for its TPM state") as caught:
        classify_volumes(both, files[:3])
    assert caught.value.status == Exit.CONFIG


def test_uefi_variables_are_written_once_and_never_over_foreign_data(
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


# Processors


def cpuinfo(name: str, *flags: str, maker: str = "GenuineIntel") -> str:
    lines = {"processor": "0", "vendor_id": maker, "model name": name, "flags": f"fpu {' '.join(flags)}"}
    return "".join(f"{key}\t: {value}\n" for key, value in lines.items()) + "\nprocessor\t: 1\n"


def processor(*given: str, maker: str = "GenuineIntel") -> Processor:
    found = Processor.from_cpuinfo(cpuinfo(*given, maker=maker))
    assert found and Processor.parse(str(found)) == found
    return found


def test_common_cpu_model_of_two_processors_is_chosen() -> None:
    """The flags are spelt as in /proc/cpuinfo."""
    v2, v3 = (" ".join(LEVELS[level]).replace(".", "_").replace("-", "_") for level in ("x86-64-v2", "x86-64-v3"))
    old, new, plain = processor("Old, 2 GHz", v2), processor("New", v3), processor("Pentium")
    assert (old.level, new.level, plain.level) == ("x86-64-v2", "x86-64-v3", "plain")
    assert processor("New", v3.replace("bmi2", "")).level == "x86-64-v2"
    assert common(old, new) == "x86-64-v2" and common(new, new) == "host" and common(new, plain) == ""
    assert common(new, processor("New", v3, "rtm")) == "x86-64-v3", "another microcode takes something away"
    assert common(new, processor("New", v3, "nopl rep_good")) == "host", "another kernel lists other flags"
    assert common(new, processor("New", v3, maker="AuthenticAMD")) == ""
    assert Processor.from_cpuinfo("") is None and Processor.parse(None) == Processor.parse("Old (1)") == Processor()


def test_cpu_protections_are_read_from_registers_and_intersected() -> None:
    """The registers are those of a Cascade Lake and of an Epyc, which has no ARCH_CAPABILITIES."""
    registers = {1: (0x50657, 0, 1 << 17, 0), 7: (0, 1 << 7, 0, 1 << 10 | 1 << 26), ARCH_CAPABILITIES: (0b100011, 1)}
    found = CpuFeatures.from_registers(registers)
    argv = ["spec-ctrl", "md-clear", "smep", "pcid", "arch-capabilities", "rdctl-no", "ibrs-all", "mds-no"]
    assert found.words == ["family=6", "model=85", "stepping=7", *(f"{argument}=on" for argument in argv)]
    epyc = CpuFeatures.from_registers({1: (0x830F10, 0, 0, 0), 7: (0, 1 << 7, 0, 1 << 26),
                                       0x80000008: (0, 1 << 12, 0, 0)})
    assert epyc.words == ["family=23", "model=49", "stepping=0", "spec-ctrl=on", "ibpb=on", "smep=on"]
    both = found.common(epyc)
    assert both.words == [*found.words[:4], "smep=on"] and both.beyond(epyc) == "" and found.common(None) == found
    assert found.beyond(epyc) == "md-clear, pcid, arch-capabilities, rdctl-no, ibrs-all, mds-no"
    assert CpuFeatures.parse(str(found)) == found and len(str(found)) < 30
    assert [CpuFeatures.parse(wrong) for wrong in (None, "", "6.85.7", "6.85.7.x", "6.85.7.1,+avx")] == [None] * 5


@needs_qemu
@pytest.mark.skipif(supported_features() is None, reason="no KVM")
def test_features_read_from_kvm_equal_those_that_qemu_reports() -> None:
    shown = supported_features()
    assert shown
    kvm = ["qemu-system-x86_64", "-machine", "none,accel=kvm", "-nodefaults", "-display", "none", "-qmp", "stdio"]
    question = {"execute": "query-cpu-model-expansion", "arguments": {"type": "full", "model": {"name": "host"}}}
    commands = f'{{"execute": "qmp_capabilities"}} {json.dumps(question)} {{"execute": "quit"}}'
    answers = map(json.loads, subprocess.run(kvm, input=commands, capture_output=True, text=True).stdout.splitlines())
    host = next(answer["return"]["model"]["props"] for answer in answers if "model" in answer.get("return", {}))
    names = [name for name in PROTECTIONS if host[name]]
    if not host["vendor"].startswith("GenuineIntel"):
        names = [name for name in names if PROTECTIONS[name][0] != ARCH_CAPABILITIES]
    identity = [f"{key}={host[key]}" for key in ("family", "model", "stepping")]
    assert shown.words == [*identity, *(f"{name}=on" for name in names)]
    assert_qemu_starts(["-machine", "none,accel=kvm", "-nodefaults", "-display", "none"])
    assert_qemu_starts([*"-machine pc-q35-7.2,accel=kvm -nodefaults -display none -cpu".split(),
             ",".join(["qemu64", "pni=off", "enforce", *shown.words])])
