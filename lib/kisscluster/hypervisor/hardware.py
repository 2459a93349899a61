"""A guest's virtual hardware as a command line, the same for QEMU 7.2 and 10 (docs/dev/platform.md, "QEMU").

A guest keeps its configured hardware version: Windows licences are bound to the hardware, and Linux names NICs by their
slots. The default version is 1.
"""

import json
import os
import shlex
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from kisscluster.base.config import BIOS, SECURE, Vm
from kisscluster.base.cpu_levels import LEVELS
from kisscluster.base.definition_text import ABSENT
from kisscluster.base.exits import Exit, Failure
from kisscluster.base.state import is_uuid
from kisscluster.hypervisor import windows_flags
from kisscluster.hypervisor.machine_types import MACHINES

SOCKET = "socket"  # as a value of `vnc`
CARDS = {"virtio": "virtio-net-pci", "e1000e": "e1000e", "rtl8139": "rtl8139", "vmxnet3": "vmxnet3"}
PVSCSI_TARGETS = 16  # Linux looks for no more disks on one controller
# With ACPI hotplug, every port reports slot 0 to the guest (docs/dev/platform.md, "Slot numbers").
NATIVE_HOTPLUG = "ICH9-LPC.acpi-pci-hotplug-with-bridge-support=off"
SANDBOX = "on,obsolete=deny,elevateprivileges=deny,spawn=deny,resourcecontrol=deny"
NO_SUSPEND, NO_HIBERNATION = "ICH9-LPC.disable_s3=1", "ICH9-LPC.disable_s4=1"
# Fixed PCI slots from hardware 2 on, so that adding a device moves no other.
VGA, USB, SERIAL, RANDOM, WATCHDOG = range(1, 6)
NETWORK, DISKS = (*range(8, 16), 6, 7, 30, 29, 28), range(16, 28)
VHOST = "/dev/vhost-net"
MAX_QUEUES = 4  # more cost memory and interrupts, and help few guests
RX_QUEUE_SIZE = 1024  # packets buffered while a vCPU is descheduled; QEMU's default is 256
FIRMWARE = "/usr/share/OVMF/OVMF_"
VARIABLES = 540672  # bytes in a UEFI variable store
VARIABLES_NODE = "variables"
EMPTY = f"file.driver=null-co,file.size={VARIABLES},file.read-zeroes=on"
OVERLAY = ".overlay"  # suffix of throwaway qcow2 disks
FIRMWARE_VOLUME, TPM_VOLUME, END_OF_VOLUMES = 100, 101, 1 << 16  # volumes from 100 on are not disks


class Extra(NamedTuple):
    """A small volume for the state of the machine."""

    title: str
    key: str  # of the guest configuration, which asks for it
    image_key: str  # of a definition, which names a file to fill it from
    file: str  # in a backup
    used: int  # bytes, whatever the size of the volume


EXTRA_VOLUMES = {
    FIRMWARE_VOLUME: Extra("firmware variables", "firmware", "nvram", "firmware.fd", VARIABLES),
    TPM_VOLUME: Extra("TPM state", "tpm", "tpm_state", "tpm.state", 4 << 20),
}


class Volumes(NamedTuple):
    """The devices of a guest's DRBD resource, by purpose. "" means an empty dummy, and None a removed disk.

    `snap_to`: the socket that receives old data for a snapshot (backup/snapshot/old_blocks.py). `untrimmed`: the disks
    whose TRIM requests QEMU drops. The guest sees the same devices either way.
    """

    disks: Sequence[str | None]
    variables: str = ""
    tpm: str = ""
    snap_to: str = ""
    untrimmed: tuple[str, ...] = ()


def extra_volumes(vm: Vm) -> list[int]:
    """Return the numbers of the guest's firmware and TPM volumes."""
    wanted = {FIRMWARE_VOLUME: vm.firmware != BIOS, TPM_VOLUME: vm.tpm == "yes"}
    return [number for number in wanted if wanted[number]]


def volume_name(number: int) -> str:
    return EXTRA_VOLUMES[number].title if number in EXTRA_VOLUMES else f"disk {number}"


def classify_volumes(vm: Vm, devices: list[str], absent: Iterable[int] = ()) -> Volumes:
    """Sort the resource's devices by volume number. Raises Failure CONFIG if a volume is missing."""
    found = {int(os.path.basename(device)): device for device in devices}
    for number in extra_volumes(vm):
        if number not in found:
            why = f"its DRBD resource has no volume {number}, for its {volume_name(number)}"
            raise Failure(Exit.CONFIG, f"{vm.name}: {why}")
    variables, tpm = (found[number] if number in extra_volumes(vm) else "" for number in EXTRA_VOLUMES)
    # With hardware 1 and no extra volumes, every number is a disk.
    first = FIRMWARE_VOLUME if vm.hardware > 1 or extra_volumes(vm) else END_OF_VOLUMES
    return Volumes([found.get(number) for number in sorted({*found, *absent}) if number < first], variables, tpm)


def queues(vm: Vm) -> int:
    """Return the number of queue pairs per NIC: at most one per vCPU."""
    return min(vm.cpus, MAX_QUEUES) if vm.hardware > 3 and vm.nic == "virtio" else 1


def uuid_of(vm: Vm) -> str:
    return identity(vm.identity or vm.name)


def identity(name: str) -> str:
    """Keep a UUID, or derive one (RFC 9562, version 8) from a name or its hash, so that both nodes get the same."""
    if is_uuid(name):
        return name.lower()
    text = name.encode()
    if len(text) > 15:
        import hashlib  # loads OpenSSL, which would slow down every start

        text = hashlib.sha256(text).digest()[:15]
    digits = text.ljust(15, b"\0").hex()
    return f"{digits[:8]}-{digits[8:12]}-8{digits[12:15]}-8{digits[15:18]}-{digits[18:]}"


def arguments(vm: Vm, where: str, taps: list[str], volumes: Volumes, console_file: str = "") -> list[str]:
    """Return QEMU's arguments. `where` is the guest's socket folder."""
    return [
        *_machine(vm),
        *_firmware(vm, volumes.variables),
        *_sleep_states(vm),
        *_display(vm, where),
        *_sockets(where, console_file),
        *_disks(vm, volumes.disks, volumes.snap_to, volumes.untrimmed),
        *_drives(vm, len(volumes.disks)),
        *_interfaces(vm, taps),
        *_panic_and_watchdog(vm),
        *_pointer(vm),
        *_rng_and_agent(vm, where),
        *_tpm(vm, where),
        *_generation(vm),
        *shlex.split(vm.extra),
    ]


def _at(vm: Vm, slot: int) -> str:
    return f",addr={slot:#x}" if vm.hardware > 1 else ""


def _machine(vm: Vm) -> list[str]:
    machine = f"{MACHINES[vm.hardware]},accel={vm.accel}"
    flags = windows_flags.of_guest(vm)
    if flags:
        machine += ",hpet=off"
    if vm.firmware == SECURE:
        machine += ",smm=on"
    name = f"-name {vm.name},process=kc-{vm.name} -nodefaults -no-user-config -sandbox {SANDBOX}"
    rest = (
        f"-smp {vm.cpus} -m {vm.memory} -uuid {uuid_of(vm)} "
        f"-rtc base={vm.clock},driftfix=slew -boot strict=on"
    )
    return [*name.split(), "-machine", machine, "-cpu", ",".join([_processor(vm), *flags]), *rest.split()]


def _sleep_states(vm: Vm) -> list[str]:
    """A sleeping guest serves nobody. Resuming from S3 would also unlock what Secure Boot has locked."""
    if vm.hardware > 7:
        return ["-global", NO_SUSPEND, "-global", NO_HIBERNATION]
    return [] if vm.firmware == BIOS else ["-global", NO_SUSPEND]


def _processor(vm: Vm) -> str:
    """With a level, `enforce` makes QEMU refuse a node that lacks a feature. The rehearsal reports that in advance."""
    model = "host" if vm.accel == "kvm" else "max"
    if vm.cpu in LEVELS:
        from kisscluster.base.cpu_model import CpuFeatures  # few starts need it

        shown = CpuFeatures.parse(vm.shown)
        protections = shown.words if shown else []
        model = ",".join(["qemu64", "enforce", *(f"{name}=on" for name in LEVELS[vm.cpu]), *protections])
        if vm.hardware > 8 and vm.accel == "kvm":  # `host` includes it
            model += ",kvm-pv-unhalt=on"  # or Linux spins on a lock whose holder waits for a processor
    return model


def _firmware(vm: Vm, variables: str) -> list[str]:
    """The variables use the page cache, or each byte would wait for the mirror (docs/dev/platform.md)."""
    if vm.firmware == BIOS:
        return []
    code = "CODE_4M.secboot.fd" if vm.firmware == SECURE else "CODE_4M.fd"
    store = f"file.driver={_driver(variables)},file.filename={variables}"
    return [
        *("-blockdev", f"driver=raw,node-name=firmware,read-only=on,file.driver=file,file.filename={FIRMWARE}{code}"),
        *("-blockdev", f"driver=raw,node-name={VARIABLES_NODE},size={VARIABLES},{store if variables else EMPTY}"),
        *("-machine", f"pflash0=firmware,pflash1={VARIABLES_NODE}"),
        *("-global", f"driver=cfi.pflash01,property=secure,value={'on' if vm.firmware == SECURE else 'off'}"),
    ]


def _display(vm: Vm, where: str) -> list[str]:
    """Only root can reach a VNC socket. Every local user can reach a VNC address.

    A guest needs the graphics card even if nobody looks: without one, a cloud image's GRUB starts no kernel.
    """
    card = ["-device", f"VGA{_at(vm, VGA)}"] if vm.vnc or vm.hardware > 8 else []
    if not vm.vnc:
        return ["-display", "none", *card]
    return ["-vnc", f"unix:{where}/vnc" if vm.vnc == SOCKET else vm.vnc, *card]


def _pointer(vm: Vm) -> list[str]:
    """Add a tablet, so that the pointer follows the VNC viewer. It comes after the NICs, which keep their slots."""
    wanted = vm.vnc if vm.hardware > 1 else vm.vnc == SOCKET
    return f"-device qemu-xhci,id=usb{_at(vm, USB)} -device usb-tablet,bus=usb.0".split() if wanted else []


def _sockets(where: str, console_file: str) -> list[str]:
    out = ["-pidfile", f"{where}/pid"]
    log = f",logfile={console_file},logappend=on" if console_file else ""
    for name, option, more in (("qmp", "-qmp", ""), ("monitor", "-qmp", ""), ("serial", "-serial", log)):
        out += ["-chardev", f"socket,id={name},path={where}/{name},server=on,wait=off{more}", option, f"chardev:{name}"]
    return out


def _rng_and_agent(vm: Vm, where: str) -> list[str]:
    """Add an entropy source for the first boot, and the guest agent's port."""
    if vm.hardware == 1:
        return []
    return [
        *("-object", "rng-builtin,id=entropy", "-device", f"virtio-rng-pci,rng=entropy{_at(vm, RANDOM)}"),
        *("-chardev", f"socket,id=agent,path={where}/agent,server=on,wait=off"),
        *("-device", f"virtio-serial-pci,id=ports{_at(vm, SERIAL)}"),
        *("-device", "virtserialport,bus=ports.0,chardev=agent,name=org.qemu.guest_agent.0"),
    ]


def _tpm(vm: Vm, where: str) -> list[str]:
    if vm.tpm == "no":
        return []
    device = "-tpmdev emulator,id=tpm,chardev=tpm -device tpm-tis,tpmdev=tpm"
    return ["-chardev", f"socket,id=tpm,path={where}/tpm", *device.split()]


def _generation(vm: Vm) -> list[str]:
    """Never guid=auto: the guest would take each boot and each migration for a restore (docs/dev/platform.md).

    The ID may come from the peer, so only a UUID passes.
    """
    guid = vm.generation if is_uuid(vm.generation) else uuid_of(vm)
    return ["-device", f"vmgenid,guid={guid}"] if vm.has_generation else []


def _disks(vm: Vm, devices: Sequence[str | None], snap_to: str, untrimmed: tuple[str, ...]) -> list[str]:
    """Bypass the host's page cache, so that only DRBD holds the guest's data."""
    out = ["-device", "virtio-scsi-pci,id=scsi"] if vm.disk == "scsi" and vm.hardware == 1 else []
    for index, device in enumerate(devices):
        if device is None:
            out += _empty_place(vm, index, len(devices))
            continue
        discard = "ignore" if device in untrimmed else "unmap"
        real = (
            f"driver=raw,node-name=disk{index},cache.direct=on,cache.no-flush=off,discard={discard},"
            f"file.driver={_driver(device)},file.filename={device},file.aio=native,"
            f"file.cache.direct=on,file.cache.no-flush=off,file.discard={discard}"
        )
        if device.endswith(OVERLAY):
            real = f"driver=qcow2,node-name=disk{index},cache.no-flush=on,discard=unmap"
            real += f",file.driver=file,file.filename={device}"
        out += [
            "-blockdev",
            real if device else f"driver=null-co,node-name=disk{index},read-zeroes=on",
            *(_snapshot_nodes(index, snap_to) if snap_to else []),
            *_controller(vm, index, f"{'kc-kept' if snap_to else 'disk'}{index}", None in devices),
        ]
    return out


def _snapshot_nodes(index: int, snap_to: str) -> list[str]:
    from kisscluster.hypervisor import block_filters

    out = []
    for driver, kind, options in block_filters.snapshot_nodes(index, snap_to):
        out += ["-blockdev", json.dumps({"driver": driver, "node-name": f"{kind}{index}", **options})]
    return out


def _controller(vm: Vm, index: int, node: str, has_gaps: bool) -> list[str]:
    """From hardware 2 on each disk has its own I/O thread, so that a busy disk does not delay the others."""
    disk = f"drive={node},bootindex={index + 1}"
    if vm.hardware > 10:  # for /dev/disk/by-id, because Linux assigns sda and sdb in any order
        disk += f",serial=disk{index}"
    function, slot = divmod(index, len(DISKS))
    if vm.disk == "ide":
        return ["-device", f"ide-hd,bus=ide.{index},{disk}"]
    if vm.disk == "pvscsi":  # it cannot use an I/O thread
        number, target = divmod(index, PVSCSI_TARGETS)
        return [*_adapter(vm, index), "-device", f"scsi-hd,bus=scsi{number}.0,scsi-id={target},{disk}"]
    if vm.disk == "scsi" and has_gaps:  # QEMU would take the first free number
        disk += f",scsi-id={index if vm.hardware == 1 else function}"
    if vm.hardware == 1:
        return ["-device", f"{'scsi-hd,bus=scsi.0' if vm.disk == 'scsi' else 'virtio-blk-pci'},{disk}"]
    if vm.disk == "virtio":
        place = f"iothread=thread{index}{_at(vm, DISKS[slot])}.{function},multifunction=on"
        return ["-object", f"iothread,id=thread{index}", "-device", f"virtio-blk-pci,{place},{disk}"]
    return [*_adapter(vm, index), "-device", f"scsi-hd,bus=scsi{slot}.0,{disk}"]


def _adapter(vm: Vm, index: int) -> list[str]:
    """The SCSI controller that begins with this disk, if any."""
    if vm.disk == "pvscsi" and index % PVSCSI_TARGETS == 0:
        number = index // PVSCSI_TARGETS
        return ["-device", f"pvscsi,id=scsi{number}{_at(vm, DISKS[number])}"]
    if vm.disk == "scsi" and vm.hardware > 1 and index < len(DISKS):
        device = f"virtio-scsi-pci,id=scsi{index},iothread=thread{index}{_at(vm, DISKS[index])}"
        return ["-object", f"iothread,id=thread{index}", "-device", device]
    return []


def _empty_place(vm: Vm, index: int, places: int) -> list[str]:
    """An empty controller keeps other devices in their places.

    With hardware 1, each takes the next free slot. Later, a slot's further functions need its first one.
    """
    if vm.disk == "virtio" and vm.hardware == 1:
        return ["-device", "virtio-scsi-pci"]
    if vm.disk == "virtio" and index < len(DISKS) < places - index:
        return ["-device", f"virtio-scsi-pci{_at(vm, DISKS[index])}.0,multifunction=on"]
    return _adapter(vm, index)


def _drives(vm: Vm, disks: int) -> list[str]:
    """Add the empty CD drives cd0 and cd1 for kc-monitor. The machine has six ports, and IDE disks take priority."""
    taken = disks if vm.disk == "ide" else 0
    free = [(index, port) for index, port in enumerate((5, 4)) if port >= taken]
    return [word for index, port in free for word in ("-device", f"ide-cd,bus=ide.{port},id=cd{index}")]


def _driver(device: str) -> str:
    return "file" if os.path.isfile(device) else "host_device"


def _interfaces(vm: Vm, taps: list[str]) -> list[str]:
    """Use vhost-net if available. Otherwise QEMU moves the packets itself.

    An absent card keeps its port, or the later cards would get other bus numbers. With hardware 1, each device takes
    the next free slot, so an empty controller stands in for it.
    """
    host, card = "", CARDS[vm.nic]
    is_virtio = vm.nic == "virtio"
    if is_virtio and vm.hardware > 3:
        card += f",rx_queue_size={RX_QUEUE_SIZE}"
    if queues(vm) > 1:
        host += f",queues={queues(vm)}"
        card += ",mq=on"
    if is_virtio and vm.hardware > 1 and os.path.exists(VHOST):
        host += ",vhost=on"
    out = ["-global", NATIVE_HOTPLUG] if vm.slot else []
    for index, (mac, name) in enumerate(zip(vm.mac, taps, strict=True)):
        place = _at(vm, NETWORK[index]) if vm.hardware > 1 else ""
        if vm.slot:  # the port takes the card's place, and the card sits behind it
            out += ["-device", f"pcie-root-port,id=port{index},chassis={index + 1},slot={vm.slot[index]}{place}"]
            place = f",bus=port{index}"
        if ABSENT in vm.bridge[index : index + 1]:
            out += ["-device", "virtio-scsi-pci"] if vm.hardware == 1 and not vm.slot else []
            continue
        if name:
            out += ["-netdev", f"tap,id=net{index},ifname={name},script=no,downscript=no{host}"]
        else:
            out += ["-netdev", f"hubport,id=net{index},hubid={index}"]
            # Add a dummy port: a hub with one port accepts no packets, and the guest would wait.
            out += ["-netdev", f"hubport,id=nobody{index},hubid={index}"]
        out += ["-device", f"{card},netdev=net{index},mac={mac},romfile={place}"]
    return out


def _panic_and_watchdog(vm: Vm) -> list[str]:
    """Make a guest kernel panic count as a crash. By default QEMU would exit with 0, as after a shutdown.

    The watchdog comes last, so that enabling it does not move the NICs to other slots. It resets the guest in place,
    because QEMU has no watchdog action that exits with a failure.
    """
    out = ["-device", "pvpanic", "-action", "panic=exit-failure"]
    if vm.watchdog == "yes":
        out += ["-device", f"i6300esb{_at(vm, WATCHDOG)}", "-action", "watchdog=reset"]
    return out
