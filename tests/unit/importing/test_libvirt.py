"""What kc-import makes of libvirt's XML."""

from __future__ import annotations

import re

import pytest

from kisscluster.hypervisor.windows_flags import FROM_8, ON_INTEL
from kisscluster.importing import libvirt
from kisscluster.importing.draft import Foreign
from tests.unit.importing.drafts import DISK, MAC, from_libvirt
from tests.unit.importing.samples import SAMPLES, XML, read

CONVERTED = (SAMPLES.parent / "virt-v2v.xml").read_text()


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
def test_import_turns_an_unsupported_libvirt_device_into_a_comment(devices: str, comment: str) -> None:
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
def test_import_turns_an_unsupported_libvirt_machine_setting_into_a_comment(more: str, comment: str) -> None:
    assert comment in from_libvirt(more=f"<memory>2097152</memory>{more}")[1]


@pytest.mark.parametrize(("system", "firmware"), [
    ("<os><loader type='rom'>/usr/share/ovmf/OVMF.fd</loader></os>", "uefi"), ("<os firmware='bios'/>", None),
    ("<os><loader>/home/stefi/bios-256k.bin</loader></os>", None), ("<os firmware='efi'/>", "uefi"),
    ("<os><loader type='pflash' secure='yes'>/a.fd</loader></os>", "secureboot"),
    ("<os><loader type='pflash'>/x/OVMF_CODE_4M.ms.fd</loader></os>", "secureboot"),
    ("<os firmware='efi'><firmware><feature enabled='no' name='secure-boot'/></firmware></os>", "uefi"),
    ("<os firmware='efi'><firmware><feature enabled='yes' name='secure-boot'/></firmware></os>", "secureboot"),
])
def test_import_recognises_bios_uefi_and_secure_boot_in_libvirt_xml(system: str, firmware: str | None) -> None:
    assert from_libvirt(more=f"<memory>2097152</memory>{system}")[0].get("firmware") == firmware


def test_import_assumes_libvirts_default_path_if_the_xml_names_no_uefi_variables() -> None:
    """An older libvirt does not name the file, and the guest may need the boot entries in it."""
    more = "<name>web</name><memory>2097152</memory><os firmware='efi'><loader stateless='no'/></os>"
    assert from_libvirt(more=more)[0]["nvram"] == "/var/lib/libvirt/qemu/nvram/web_VARS.fd"
    assert "nvram" not in from_libvirt(more=more.replace("'no'", "'yes'"))[0]


def test_import_comments_on_a_hyper_v_flag_only_if_the_imported_guest_loses_it() -> None:
    flags = "".join(f"<{name} state='on'/>" for name in (*libvirt.HYPERV, "vendor_id")) + "<avic state='off'/>"
    more = f"<memory>2097152</memory><features><hyperv mode='custom'>{flags}</hyperv></features>"
    assert "hyperv mode=custom vendor_id state=on\n" in from_libvirt(more=f"{more}<clock offset='localtime'/>")[1]
    assert "relaxed" not in from_libvirt(more=more)[1], "a new guest has these with either clock"
    assert "tlbflush state=on" in from_libvirt(more=more.replace("<ipi ", "<tlbflush "))[1]
    assert {f"hv-{name}" for name in libvirt.HYPERV} <= {flag.partition("=")[0] for flag in (*FROM_8, ON_INTEL)}


def test_import_applies_libvirts_defaults_to_omitted_settings() -> None:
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


@pytest.mark.parametrize(("more", "why"), [
    ("", "no <memory>"), ("<memory>9</memory>", "guest has 0 MiB of memory: expected 16 to"),
    ("<memory>99999</memory><vcpu>0</vcpu>", "guest has 0 processors: expected 1 to"),
    ("<memory>99999</memory>" + "<a>" * 5000 + "</a>" * 5000, "too deeply"),
    ("<memory unit='pages'>9</memory>", "<memory> 9, unit pages: expected"),
    ("<memory>99999</memory><vcpu>two</vcpu>", "<vcpu> two: expected a number"),
])
def test_import_refuses_libvirt_xml_with_invalid_memory_or_processor_count_or_too_deep_nesting(
        more: str, why: str) -> None:
    with pytest.raises(Foreign, match=why):
        from_libvirt(more=more)


def test_import_of_a_uefi_guest_from_virt_v2v_names_no_variables_file() -> None:
    found, text = read((SAMPLES.parent / "virt-v2v.xml").read_text().replace("<os>", "<os firmware='efi'>"))
    assert found["firmware"] == "uefi" and "nvram" not in found and "libvirt's default" not in text


def test_import_explains_a_missing_mac_address_in_the_xml_of_virt_v2v() -> None:
    assert "virt-v2v drops a static MAC" in read(re.sub("<mac .*", "", CONVERTED))[1]
    assert "virt-v2v drops" not in read(CONVERTED)[1]


def test_xml_comment_or_empty_video_element_does_not_change_a_libvirt_import() -> None:
    for more in ("<!-- <!ENTITY -->", "<devices><video/></devices>"):
        assert read(XML.replace("</domain>", f"{more}</domain>"))[0] == read(XML)[0]
