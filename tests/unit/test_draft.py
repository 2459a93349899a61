"""What kc-import understands of the forms that libvirt and Proxmox know, and what it tells of the others."""

from __future__ import annotations

import re
from typing import Any

import pytest
from configobj.validate import ValidateError

from kisscluster.base.config_parser import VALIDATOR
from kisscluster.hypervisor.windows_flags import FROM_8, ON_INTEL
from kisscluster.importing import kc_import, libvirt, proxmox
from kisscluster.importing.draft import Draft, Foreign
from tests.unit.configure.planned import definition_errors

yaml: Any = pytest.importorskip("yaml")  # what Ansible reads definitions with
MAC = "52:54:00:aa:00:01"
DISK = "<disk type='file'><source file='/i/a.img'/><target dev='vda' bus='virtio'/></disk>"


def definition(found: Draft) -> tuple[dict[str, Any], str]:
    """The values and the text of a draft. kc-configure must accept it once sizes and paths are filled in."""
    text = found.text()
    values = yaml.safe_load(text)
    completed: dict[str, Any] = {"disks": ["1G" if size == "unknown" else size for size in values["disks"]]}
    if "import" in values:
        completed["import"] = [image if isinstance(image, dict) else "/i/a" for image in values["import"]]
    completed |= {key: "/i/b" for key in ("nvram", "tpm_state") if key in values}
    assert not definition_errors(values | completed)
    return values, text


def configure_errors(values: dict[str, Any]) -> str:
    """Why kc-configure refuses this definition."""
    return definition_errors(values)


def from_libvirt(devices: str = DISK, more: str = "<memory unit='gib'>2</memory>") -> tuple[dict[str, Any], str]:
    kind = "<os><type machine='q35'>hvm</type></os>" if "<os" not in more else ""
    text = f"<domain type='kvm' xmlns:qemu='urn:q'>{more}{kind}<devices>{devices}</devices></domain>"
    return definition(kc_import.read_xml(text, "", ["br0"]))


def from_proxmox(text: str) -> tuple[dict[str, Any], str]:
    return definition(proxmox.read_proxmox(text, ["br0"]))


@pytest.mark.parametrize(("devices", "comment"), [
    ("<hostdev type='pci'><source><address bus='0x0b' slot='0x07'/></source><address type='pci' bus='0x33'/></hostdev>",
     "hostdev type=pci source address bus=0x0b slot=0x07\n"),
    (f"<interface type='direct'><mac address='{MAC}'/><source dev='lan0' mode='vepa'/><mtu size='9000'/></interface>",
     f"{MAC}: mtu size=9000"),
    ("<interface type='bridge'><source bridge='br0'/><bandwidth><inbound average='9'/></bandwidth></interface>",
     "a network card: bandwidth inbound average=9"),
    (f"<interface><mac address='{MAC}'/><source bridge='br0'/><boot order='1'/></interface>", "network boot: "),
    ("<input type='evdev'><source dev='/dev/input/event5'/></input>", "input type=evdev source dev=/dev/input/event5"),
    ("<serial type='pty'><target port='1'/></serial>", "serial type=pty target port=1"),
    ("<serial type='file'><source path='/log'/></serial>", "serial type=file source path=/log"),
    ("<watchdog model='i6300esb' action='pause'/>", "watchdog model=i6300esb action=pause"),
    ("<video><model type='qxl'/></video>", "the graphics card qxl"),
    ("<tpm><backend type='passthrough'><device path='/dev/tpm0'/></backend></tpm>", "path=/dev/tpm0: with BitLocker"),
    ("<graphics type='vnc' port='5907' passwd='hidden'/>", "port=5907 with a password"),
    ("<disk device='floppy'><source file='/i/f.img'/></disk>", "a floppy with /i/f.img"),
    ("<controller type='scsi'/><disk><source file='/i/b'/><target dev='sda'/></disk>", "the disk controller lsilogic"),
    (DISK.replace("<target", "<backingStore><source file='/i/base'/></backingStore><serial>S7</serial><target"),
     "/i/a.img depends on /i/base"),
    (DISK.replace("<target", "<backingStore><source file='/i/b'/><backingStore><source file='/i/c'/><backingStore/>"
                  "</backingStore></backingStore><target"), "/i/a.img depends on /i/b, /i/c: copy these too"),
    (DISK.replace("<target", "<serial>S7</serial><target"), "/i/a.img: serial S7"),
    (DISK.replace("virtio", "usb"), "/i/a.img was on usb: not supported"),
    (DISK.replace("virtio", "ide"), "need the AHCI driver"),
    (DISK.replace("virtio", "sata") * 7, "`ide` has room for 6 disks"),
    ("<disk type='volume'><source pool='p' volume='v'/></disk>", "`virsh vol-path --pool p v`"),
    (DISK.replace("/></disk>", "/><encryption format='luks'/></disk>"), "encrypted:/i/a.img: libvirt has its key"),
])
def test_unsupported_device_becomes_a_comment(devices: str, comment: str) -> None:
    """Settings at any depth are shown, but not libvirt's own addresses, and no password."""
    text = from_libvirt(devices)[1]
    assert comment in text and "0x33" not in text and "hidden" not in text


@pytest.mark.parametrize(("more", "comment"), [
    ("<sysinfo><system><entry name='serial'>A-17</entry></system></sysinfo>", "entry name=serial A-17"),
    ("<os><type machine='pc-i440fx-9'>hvm</type></os>", "the machine pc-i440fx-9"),
    ("<os><acpi><table type='slic'>/slic</table></acpi></os>", "os/acpi table type=slic /slic"),
    ("<os><boot dev='network'/><boot dev='hd'/></os>", "network boot: "),
    ("<os><loader>/firmware</loader></os>", "# replace this path with bios or uefi\nfirmware: /firmware\n"),
    ("<clock offset='timezone' timezone='Europe/Rome'/>", "was offset=timezone timezone=Europe/Rome"),
    ("<on_reboot>destroy</on_reboot>", "on_reboot destroy"),
    ("<qemu:commandline><qemu:arg value='-name'/><qemu:arg value='a b'/><qemu:env name='E'/></qemu:commandline>",
     "put into `extra`: -name 'a b'\n#   env name=E"),
    ("<qemu:commandline><qemu:env name='E'/></qemu:commandline>", "Not imported:\n#   env name=E\n"),
    ("<currentMemory unit='GiB'>1</currentMemory>", "grow to 2048 MiB; ballooning is not supported\nmemory: 1024\n"),
    ("<cpu mode='custom'><model>Haswell</model><feature policy='disable' name='hle'/><feature name='vmx'/></cpu>",
     "cpu: Haswell -hle +vmx\n"),
    ("<cpu mode='host-model'><topology sockets='2' cores='1'/></cpu>", "cpu/topology sockets=2 cores=1\n"),
    ("<vcpu current='2' cpuset='4-7'>4</vcpu>", "vcpu cpuset=4-7"),
    ("<uuid>abc</uuid>", "the invalid UUID abc"),
])
def test_unsupported_machine_setting_becomes_a_comment(more: str, comment: str) -> None:
    assert comment in from_libvirt(more=f"<memory>2097152</memory>{more}")[1]


@pytest.mark.parametrize(("system", "firmware"), [
    ("<os><loader type='rom'>/usr/share/ovmf/OVMF.fd</loader></os>", "uefi"), ("<os firmware='bios'/>", None),
    ("<os><loader>/home/stefi/bios-256k.bin</loader></os>", None), ("<os firmware='efi'/>", "uefi"),
    ("<os><loader type='pflash' secure='yes'>/a.fd</loader></os>", "secureboot"),
    ("<os><loader type='pflash'>/x/OVMF_CODE_4M.ms.fd</loader></os>", "secureboot"),
    ("<os firmware='efi'><firmware><feature enabled='no' name='secure-boot'/></firmware></os>", "uefi"),
    ("<os firmware='efi'><firmware><feature enabled='yes' name='secure-boot'/></firmware></os>", "secureboot"),
])
def test_firmware_type_is_recognised(system: str, firmware: str | None) -> None:
    assert from_libvirt(more=f"<memory>2097152</memory>{system}")[0].get("firmware") == firmware


def test_uefi_variables_default_to_libvirts_path() -> None:
    """An older libvirt does not name the file, and the guest may need the boot entries in it."""
    more = "<name>web</name><memory>2097152</memory><os firmware='efi'><loader stateless='no'/></os>"
    assert from_libvirt(more=more)[0]["nvram"] == "/var/lib/libvirt/qemu/nvram/web_VARS.fd"
    assert "nvram" not in from_libvirt(more=more.replace("'no'", "'yes'"))[0]


@pytest.mark.parametrize(("guest", "screen"), [
    ("<hostdev type='pci'><source><address bus='0x0b'/></source></hostdev>", "socket"),
    ("<hostdev type='usb'><source><vendor id='0x0b05'/></source></hostdev>", None),
    ("vga: none\nhostpci0: 0b:00,x-vga=1", "socket"), ("vga: none\nusb0: host=1-1", None), ("vga: serial1", None),
])
def test_guest_with_a_passed_through_graphics_card_gets_vnc(guest: str, screen: str | None) -> None:
    found, text = from_libvirt(guest) if "<" in guest else from_proxmox(f"memory: 512\n{guest}\n")
    assert found.get("vnc") == screen and ("may have been on a card" in text) == bool(screen)


def test_hyper_v_flags_that_a_guest_gets_anyway_need_no_comment() -> None:
    flags = "".join(f"<{name} state='on'/>" for name in (*libvirt.HYPERV, "vendor_id")) + "<avic state='off'/>"
    more = f"<memory>2097152</memory><features><hyperv mode='custom'>{flags}</hyperv></features>"
    assert "hyperv mode=custom vendor_id state=on\n" in from_libvirt(more=f"{more}<clock offset='localtime'/>")[1]
    assert "relaxed" not in from_libvirt(more=more)[1], "a new guest has these with either clock"
    assert "tlbflush state=on" in from_libvirt(more=more.replace("<ipi ", "<tlbflush "))[1]
    assert {f"hv-{name}" for name in libvirt.HYPERV} <= {flag.partition("=")[0] for flag in (*FROM_8, ON_INTEL)}


@pytest.mark.parametrize(("device", "name"), [
    ("<hostdev type='pci'><source><address bus='0x07'/></source><boot order='1'/></hostdev>",
     "type=pci address bus=0x07"),
    ("<hostdev type='scsi'><source><adapter name='scsi_host1'/></source></hostdev>",
     "type=scsi adapter name=scsi_host1"),
    ("boot: order=hostpci0;net0\nhostpci0: 0000:01:00.0,pcie=1\nhostpci1: 0000:02:00.0\n",
     "hostpci0:0000:01:00.0,pcie=1"),
])
def test_passed_through_boot_disk_must_be_replaced_by_an_image(device: str, name: str) -> None:
    """The guest must not get an empty disk instead."""
    found = from_libvirt(device)[0] if "<" in device else from_proxmox(f"memory: 512\n{device}")[0]
    assert (found["import"], found["disks"]) == ([name], ["unknown"])
    assert "expected a file's absolute path on the home node" in configure_errors({**found, "disks": ["1G"]})


def test_libvirts_defaults_are_applied_to_omitted_settings() -> None:
    """The bus follows from the disk's name, and a card without a model is an rtl8139."""
    devices = "<disk><source file='/i/a'/><target dev='sda'/></disk>"
    card = f"<interface><mac address='{MAC}'/><source bridge='br0'/></interface>"
    found = from_libvirt(devices + card,
                       "<memory unit='gib'>2</memory><uuid>4DEA22B31D52D8F32516782E98AB3FA0</uuid>"
                       "<vcpu current='2'>4</vcpu><clock offset='variable' basis='localtime'/>")[0]
    assert found == {"memory": 2048, "cpus": 2, "bridge": "br0", "mac": [MAC], "nic": "rtl8139", "disk": "scsi",
                     "disks": ["unknown"], "import": ["/i/a"], "clock": "localtime",
                     "identity": "4dea22b3-1d52-d8f3-2516-782e98ab3fa0"}


def test_all_disks_are_imported_and_the_boot_disk_comes_first() -> None:
    devices = ("<disk><source file='/i/data'/><target dev='hda' bus='ide'/><boot order='2'/></disk>"
               "<disk device='lun'><source dev='/dev/system'/><target dev='sda' bus='scsi'/><boot order='1'/></disk>")
    found, text = from_libvirt(devices)
    assert (found["import"], found["disk"]) == (["there:/dev/system", "/i/data"], "scsi")
    assert "/dev/system comes first" in text and "passed through as a lun" in text
    found, text = from_libvirt("<disk><source protocol='http' name='/i/a'><host name='h'/></source></disk>")
    assert found["import"] == ["http:/i/a"] and "http:/i/a: host name=h" in text


@pytest.mark.parametrize(("form", "name", "image"), [
    ("qcow2", "/i/a.qcow2", "/i/a.qcow2"), ("raw", "/i/a.raw", "/i/a.raw"), ("", "/i/a.img", "/i/a.img"),
    ("raw", "/i/a.qcow2", {"file": "/i/a.qcow2", "format": "raw"}),
    ("qcow2", "/i/a.img", {"file": "/i/a.img", "format": "qcow2"}),
])
def test_image_format_is_taken_from_the_source_configuration(form: str, name: str, image: object) -> None:
    """The format cannot be guessed, because the guest writes the first bytes of a raw disk."""
    driver = f"<driver name='qemu' type='{form}'/>" if form else "<driver name='qemu'/>"
    found = from_libvirt(DISK.replace("<source", f"{driver}<source").replace("/i/a.img", name))[0]
    assert found["import"] == [image]
    if form:
        assert from_proxmox(f"memory: 512\nscsi0: {name},format={form},size=1G\n")[0]["import"] == [image]


def test_missing_disk_missing_card_and_duplicate_mac_get_comments() -> None:
    found, text = from_libvirt("")
    assert (found["disks"], found["bridge"], "import" in found) == (["unknown"], "none", False)
    assert "guest had no disk" in text and "guest had no virtual network card" in text
    assert "expected a list of" in configure_errors(found)
    found, text = from_libvirt(f"<interface><mac address='{MAC}'/><source bridge='br0'/></interface>" * 2)
    assert (found["bridge"], "mac" in found) == (["br0", "br0"], False)
    assert f"new addresses replace {MAC}, {MAC}:" in text


@pytest.mark.parametrize(("card", "bridge"), [
    ("type='bridge'><source bridge='br0'/>", "br0"), ("type='bridge'><source bridge='wan'/>", "wan"),
    ("type='network'><source network='default' portid='4d' bridge='virbr0'/>", "network=default"),
    ("type='network'><source network='ovs' portgroup='lan'/>", "network=ovs,portgroup=lan"),
    ("type='direct'><source dev='enp3s0' mode='bridge'/>", "dev=enp3s0,mode=bridge"),
    ("type='user'>", "type=user"), ("type='bridge'><source bridge='br0'/><link state='down'/>", "br0,link=down"),
    ("type='bridge'><source bridge='br0'/><link state='up'/>", "br0"),
    ("type='bridge'><source bridge='br0'/><vlan><tag id='7'/></vlan>", "br0,tag=7"),
    ("type='hostdev'><source><address type='pci' bus='0x03'/></source>", "type=hostdev address type=pci bus=0x03"),
    ("virtio,bridge=vmbr0", "vmbr0"), ("virtio,bridge=vmbr0,tag=20", "vmbr0,tag=20"), ("virtio", "no bridge"),
    ("virtio,bridge=vmbr0,link_down=1", "vmbr0,link_down=1"), ("virtio,bridge=vmbr0,link_down=0", "vmbr0"),
    ("virtio,bridge=vmbr0,trunks=2;3", "vmbr0,trunks=2;3"),
])
def test_unknown_network_becomes_a_placeholder_with_a_comment(card: str, bridge: str) -> None:
    """Anything but a plain bridge gets a name that no bridge can have, so it cannot be applied by mistake."""
    if "type=" in card:
        found, text = from_libvirt(f"<interface {card}</interface>")
    else:
        found, text = from_proxmox(f"memory: 512\nnet0: {card}\n")
    assert found["bridge"] == bridge
    assert (f"replace `{bridge}` with a bridge of both nodes (this machine has br0)" in text) == (bridge != "br0")
    if re.search("[= ]", bridge):
        with pytest.raises(ValidateError):
            VALIDATOR.check("interfaces", bridge)


@pytest.mark.parametrize(("more", "why"), [
    ("", "no <memory>"), ("<memory>9</memory>", "guest has 0 MiB of memory: expected 16 to"),
    ("<memory>99999</memory><vcpu>0</vcpu>", "guest has 0 processors: expected 1 to"),
    ("<memory>99999</memory>" + "<a>" * 5000 + "</a>" * 5000, "too deeply"),
    ("<memory unit='pages'>9</memory>", "<memory> 9, unit pages: expected"),
    ("<memory>99999</memory><vcpu>two</vcpu>", "<vcpu> two: expected a number"),
])
def test_invalid_memory_and_processor_counts_are_refused(more: str, why: str) -> None:
    with pytest.raises(Foreign, match=why):
        from_libvirt(more=more)


@pytest.mark.parametrize(("line", "comment"), [
    ("acpi: 0", "acpi: 0"), ("kvm: 0", "`accel: tcg`"), ("keyboard: fr", "keyboard: fr"),
    ("balloon: 256", "was 256 to 512 MiB; ballooning is not supported\nmemory: 512\n"),
    ("bios: ovmf.", "\nfirmware: ovmf.\n"), ("balloon: 256\nshares: 0", "\nmemory: 256\n"),
    ("cores: 3\nsmp: 2", "\ncpus: 6\n"),
    ("cpu: host,hidden=1,flags=+pcid;-svm", "cpu: hidden=1\n#   cpu: flags=+pcid;-svm\n"),
    ("hookscript: local:snippets/a.pl", "hookscript: local:snippets/a.pl"), ("unused0: s:9", "unused0: s:9"),
    ("serial1: /dev/ttyS0", "serial1: /dev/ttyS0"), ("vmgenid: 4d", "vmgenid: 4d"),
    ("net0: virtio,bridge=br0,firewall=1", "net0: the Proxmox firewall rules"),
    ("machine: q35,viommu=intel", "machine: viommu=intel"), ("vga: virtio", "the graphics card virtio"),
    ("smbios1: uuid=4dea22b3-1d52-d8f3-2516-782e98ab3fa0,serial=QQ", "smbios1: serial=QQ"),
    ("watchdog: action=pause", "watchdog: action=pause"), ("args: -name a", "put into `extra`: -name a"),
    ("ide2: s:vm-7-cloudinit,media=cdrom", "touch /etc/cloud/cloud-init.disabled"),
    ("cdrom: s:iso/a.iso", "the CD s:iso/a.iso: insert it with kc-monitor"),
    ("tpmstate0: s:3,size=4M", "a TPM 1.2, s:3: with BitLocker"),
    ("cipassword: Tr0ub4dor", "a password for cloud-init"), ("description: a%3Ab%0Ac", "# a:b\n# c\n"),
    ("boot: order=net0;scsi0\nnet0: virtio", "network boot: "),
    ("net0: virtio,bridge=br0", "the file has no MAC address"), ("scsi1: s:2,size=0", "enter the size of s:2:"),
    ("scsi1: s:2,size=1T,backup=no", "scsi1: backup=0: to leave it out here, set backup_skip"),
    ("agent: enabled=1,type=isa", "#   agent: type=isa\n"),
    ("boot: nc\nbootdisk: scsi0\nnet0: virtio", "network boot: "),
    ("boot: cdn\nbootdisk: scsi1\nscsi1: s:2,size=1G", "s:2 comes first because it is the boot disk"),
])
def test_unsupported_setting_becomes_a_comment(line: str, comment: str) -> None:
    text = from_proxmox(f"memory: 512\nscsi0: s:1,size=1G\n{line}\n")[1]
    assert comment in text and "Tr0ub4dor" not in text


def test_options_are_read_in_any_order() -> None:
    found, text = from_proxmox(f"ostype: win11\nlocaltime: 0\ncores: 4\nvcpus: 3\nscsi0: size=1.5G,file=/i/a.raw\n"
                             "onboot: 1\n"
                             f"net0: bridge=br0,e1000={MAC.upper()}\nstartup: 3,up=9,down=60\nwatchdog: action=reset\n"
                             "scsihw: virtio-scsi-pci\nmachine: q35\nserial0: socket\nvga: type=none\nkvm: on\n")
    assert found == {"memory": 512, "cpus": 3, "bridge": "br0", "mac": [MAC], "nic": "e1000e", "disk": "scsi",
                     "disks": ["1536M"], "import": ["/i/a.raw"], "order": 3, "stop_timeout": 60, "watchdog": "yes"}
    assert text.partition("Not imported:\n")[2] == "#   startup: up=9\n"


@pytest.mark.parametrize(("value", "freeze"), [("0", "no"), ("off", "no"), ("1", None)])
def test_disabled_freeze_on_backup_is_kept(value: str, freeze: str | None) -> None:
    found, text = from_proxmox(f"memory: 512\nscsi0: s:1,size=1G\nagent: 1,freeze-fs-on-backup={value}\n")
    assert found.get("freeze") == freeze and "freeze-fs-on-backup" not in text


def test_settings_that_matter_only_to_proxmox_get_no_comment() -> None:
    text = from_proxmox("memory: 512\nscsi0: s:1,size=1G\nscsihw: virtio-scsi-single\nmachine: q35\nautostart: 0\n"
                      "onboot: 1\nagent: 1,fstrim_cloned_disks=1\n#qmdump#map:scsi0:drive-scsi0:s:raw:\n")[1]
    assert "Not imported" not in text and "qmdump" not in text


@pytest.mark.parametrize(("lines", "autostart"), [
    ("", False), ("onboot: 0", False), ("onboot: 1", True), ("[PENDING]\nonboot: 1", True),
    ("onboot: 1\n[PENDING]\ndelete: onboot", False),
])
def test_missing_onboot_means_no_automatic_start(lines: str, autostart: bool) -> None:
    text = from_proxmox(f"memory: 512\nscsi0: s:1,size=1G\n{lines}\n")[1]
    assert ("onboot: 0: here the guest starts automatically" in text) != autostart


def test_hibernated_guest_is_refused() -> None:
    with pytest.raises(Foreign, match="its disks are incomplete: start it and shut it down"):
        proxmox.read_proxmox("memory: 512\nscsi0: s:1,size=1G\nlock: suspended\nvmstate: s:vm-1-state\n", [])


def test_guest_for_another_architecture_is_refused() -> None:
    with pytest.raises(Foreign, match="a guest for aarch64"):
        proxmox.read_proxmox("arch: aarch64\nmemory: 512\n", [])


def test_cpu_level_is_kept() -> None:
    found, text = from_proxmox("memory: 512\nscsi0: s:1,size=1G\ncpu: x86-64-v2-AES,flags=+pcid\n")
    assert found["cpu"] == "x86-64-v2" and "x86-64-v2-AES" not in text
    assert "cpu: Haswell" in from_proxmox("memory: 512\nscsi0: s:1,size=1G\ncpu: Haswell\n")[1]


def test_definition_is_refused_until_volumes_are_replaced_by_local_files() -> None:
    """The guest must not become a new, empty machine. Its UEFI variables and TPM state are imported too."""
    found = from_proxmox("memory: 512\nbios: ovmf\nscsi0: s:1,size=1G\nscsi1: /dev/sdb,size=1G\n"
                       "efidisk0: s:8,efitype=4m,pre-enrolled-keys=1,size=4M\ntpmstate0: s:9,size=4M,version=v2.0\n")[0]
    assert (found["import"], found["nvram"], found["tpm_state"]) == (["s:1", "there:/dev/sdb"], "s:8", "s:9")
    assert (found["firmware"], found["tpm"]) == ("secureboot", "yes")
    for key, value in (("import", "s:1"), ("import", "there:/dev/sdb"), ("nvram", "s:8"), ("tpm_state", "s:9")):
        expected = f"key {key}, value '{value}': expected a file's absolute path on the home node"
        assert expected in configure_errors(found)


def test_pending_changes_are_applied_and_snapshots_are_only_named() -> None:
    """Proxmox would apply them at the guest's next start, which is the one here."""
    found, text = from_proxmox("memory: 512\nscsi0: s:1,size=1G\nscsi1: s:2,size=1G\nnet0: virtio,bridge=br0\n\n"
                             "[PENDING]\ndelete: scsi1\nmemory: 1024\n\n[special:cloudinit]\nname: a\n\n"
                             + "".join(f"[day{day}]\n#daily\nmemory: 16\nscsi0: s:1,size=1G\n" for day in range(100)))
    assert (found["memory"], found["disks"], found["bridge"]) == (1024, ["1G"], "br0")
    assert "includes pending changes: scsi1, memory\n" in text
    assert "the snapshots: day0, day1, " in text and "cloudinit" not in text and "daily" not in text
