"""What kc-import makes of a Proxmox guest."""

from __future__ import annotations

import pytest

from kisscluster.base.config import parse_vm
from kisscluster.hypervisor.hardware import Volumes, arguments
from kisscluster.importing import proxmox
from kisscluster.importing.draft import Foreign
from kisscluster.importing.proxmox import read_proxmox
from tests.unit.configure.planned import STORAGE, WEB, confs, planned
from tests.unit.importing.drafts import MAC, configure_errors, from_proxmox
from tests.unit.importing.samples import CONF, read


@pytest.mark.parametrize(("localtime", "clock"), [(0, "utc"), (1, "localtime")])
def test_imported_windows_guest_gets_hyper_v_flags_whether_its_clock_is_utc_or_local_time(
        localtime: int, clock: str) -> None:
    draft = read_proxmox(f"ostype: win11\nlocaltime: {localtime}\nmemory: 4096\n", ["br0"])
    text = confs(planned({"win": {**WEB, **draft.values}}))["win"]
    vm = parse_vm("", "win", text.encode(), list(STORAGE), 1)
    words = arguments(vm, "/run", ["win.0"], Volumes([""]))
    assert vm.clock == clock and ",hv-stimer," in words[words.index("-cpu") + 1]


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
def test_import_turns_an_unsupported_proxmox_setting_into_a_comment(line: str, comment: str) -> None:
    text = from_proxmox(f"memory: 512\nscsi0: s:1,size=1G\n{line}\n")[1]
    assert comment in text and "Tr0ub4dor" not in text


def test_import_reads_the_options_of_a_proxmox_line_in_any_order() -> None:
    found, text = from_proxmox(f"ostype: win11\nlocaltime: 0\ncores: 4\nvcpus: 3\nscsi0: size=1.5G,file=/i/a.raw\n"
                             "onboot: 1\n"
                             f"net0: bridge=br0,e1000={MAC.upper()}\nstartup: 3,up=9,down=60\nwatchdog: action=reset\n"
                             "scsihw: virtio-scsi-pci\nmachine: q35\nserial0: socket\nvga: type=none\nkvm: on\n")
    assert found == {"memory": 512, "cpus": 3, "bridge": "br0", "mac": [MAC], "nic": "e1000e", "disk": "scsi",
                     "disks": ["1536M"], "import": ["/i/a.raw"], "order": 3, "stop_timeout": 60, "watchdog": "yes"}
    assert text.partition("Not imported:\n")[2] == "#   startup: up=9\n"


@pytest.mark.parametrize(("value", "freeze"), [("0", "no"), ("off", "no"), ("1", None)])
def test_import_keeps_proxmoxs_setting_not_to_freeze_the_guest_for_backups(value: str, freeze: str | None) -> None:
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
def test_import_warns_that_a_proxmox_guest_without_onboot_starts_automatically_here(
        lines: str, autostart: bool) -> None:
    text = from_proxmox(f"memory: 512\nscsi0: s:1,size=1G\n{lines}\n")[1]
    assert ("onboot: 0: here the guest starts automatically" in text) != autostart


def test_import_refuses_a_hibernated_proxmox_guest() -> None:
    with pytest.raises(Foreign, match="its disks are incomplete: start it and shut it down"):
        proxmox.read_proxmox("memory: 512\nscsi0: s:1,size=1G\nlock: suspended\nvmstate: s:vm-1-state\n", [])


def test_import_refuses_a_proxmox_guest_for_another_architecture() -> None:
    with pytest.raises(Foreign, match="a guest for aarch64"):
        proxmox.read_proxmox("arch: aarch64\nmemory: 512\n", [])


def test_import_keeps_the_x86_64_level_of_a_proxmox_cpu_type() -> None:
    found, text = from_proxmox("memory: 512\nscsi0: s:1,size=1G\ncpu: x86-64-v2-AES,flags=+pcid\n")
    assert found["cpu"] == "x86-64-v2" and "x86-64-v2-AES" not in text
    assert "cpu: Haswell" in from_proxmox("memory: 512\nscsi0: s:1,size=1G\ncpu: Haswell\n")[1]


def test_proxmox_disk_uefi_and_tpm_volumes_are_imported_as_placeholders_that_kc_configure_refuses() -> None:
    """The guest must not become a new, empty machine. Its UEFI variables and TPM state are imported too."""
    found = from_proxmox("memory: 512\nbios: ovmf\nscsi0: s:1,size=1G\nscsi1: /dev/sdb,size=1G\n"
                       "efidisk0: s:8,efitype=4m,pre-enrolled-keys=1,size=4M\ntpmstate0: s:9,size=4M,version=v2.0\n")[0]
    assert (found["import"], found["nvram"], found["tpm_state"]) == (["s:1", "there:/dev/sdb"], "s:8", "s:9")
    assert (found["firmware"], found["tpm"]) == ("secureboot", "yes")
    for key, value in (("import", "s:1"), ("import", "there:/dev/sdb"), ("nvram", "s:8"), ("tpm_state", "s:9")):
        expected = f"key {key}, value '{value}': expected a file's absolute path on the home node"
        assert expected in configure_errors(found)


def test_import_applies_pending_proxmox_changes_and_only_lists_proxmoxs_snapshots() -> None:
    """Proxmox would apply them at the guest's next start, which is the one here."""
    found, text = from_proxmox("memory: 512\nscsi0: s:1,size=1G\nscsi1: s:2,size=1G\nnet0: virtio,bridge=br0\n\n"
                             "[PENDING]\ndelete: scsi1\nmemory: 1024\n\n[special:cloudinit]\nname: a\n\n"
                             + "".join(f"[day{day}]\n#daily\nmemory: 16\nscsi0: s:1,size=1G\n" for day in range(100)))
    assert (found["memory"], found["disks"], found["bridge"]) == (1024, ["1G"], "br0")
    assert "includes pending changes: scsi1, memory\n" in text
    assert "the snapshots: day0, day1, " in text and "cloudinit" not in text and "daily" not in text


@pytest.mark.parametrize("line", [
    "root@pve:~# cat 100.conf", "memory was raised in May", "[to do] more disks", "hostpci*: none", "balloon: some",
    "Memory: too little", "  # cores: 7", "#a\u2028cores: 7", "keyboard = de",
])
def test_stray_or_irrelevant_line_in_a_proxmox_file_does_not_change_the_import(line: str) -> None:
    assert read(CONF.replace("\nname:", f"\n{line}\nname:", 1))[0] == read(CONF)[0]


def test_import_refuses_a_malformed_proxmox_line_for_a_setting_that_it_needs() -> None:
    assert read(CONF.replace("cores: 2", "Cores : 6", 1))[0]["cpus"] == 6
    for line in ("cores = 2", "cores 2", "- scsi5: a:1,size=1G"):
        with pytest.raises(Foreign, match=r"line \d+: expected `(cores|scsi5): VALUE`"):
            read(CONF.replace("cores: 2", line, 1))
    with pytest.raises(Foreign, match="a snapshot's settings have no heading"):
        read("scsi0: a:1\nbefore]\nscsi0: a:2\nsnaptime: 1\n")
