"""The whole definition and the comments for each sample of VMware's and VirtualBox's formats."""

from __future__ import annotations

import re

import pytest
import yaml

from tests.unit.importing.samples import LAN, SAMPLES, TAIL, read

# Each sample's whole definition but `vnc`, and what its comments must name
WANTED: dict[str, tuple[str, list[str]]] = {
    "excerpt.vmx": (f"memory: 8192, cpus: 4, bridge: {LAN}, nic: vmxnet3, disk: ide, firmware: uefi, clock: localtime, "
                    "disks: [unknown, unknown], import: [/i/mail-000002.vmdk, /i/mail_1.vmdk]",
                    ["# mail, from VMware", "is a snapshot", "pvscsi becomes SATA", "no MAC address", "no UUID"]),
    "many-cards.vmx": (f"memory: 3072, cpus: 8, bridge: {[LAN] * 10}, nic: vmxnet3, disk: pvscsi, "
                       f"mac: {['00:50:56:01:00:00', *(f'00:50:56:81:00:0{card}' for card in range(1, 10))]}, "
                       "slot: [192, 34, 224, 256, 1184, 1216, 1248, 1280, 2208, 2240], "
                       f"identity: 42010203-0405-0607-{TAIL}01, disks: [unknown, unknown, unknown], "
                       "import: [/i/router.vmdk, /i/router_1.vmdk, 'there:/vmfs/volumes/datastore2/logs/logs.vmdk']",
                       ["01 was e1000: all cards", "rescue.iso", "independent-nonpersistent", "corespersocket=2"]),
    "esxi8-uefi.vmx": (f"memory: 2048, cpus: 1, bridge: {LAN}, mac: ['00:50:56:a0:00:02'], nic: vmxnet3, slot: [33], "
                       f"disk: ide, firmware: secureboot, identity: 03020142-0504-0706-{TAIL}02, disks: [unknown], "
                       "import: [/i/erp.vmdk]", ["was running", "pvscsi becomes SATA", "EFI/BOOT"]),
    "nvme.vmx": ("memory: 2048, cpus: 2, bridge: network=office, mac: ['00:50:56:83:00:03'], nic: vmxnet3, disk: ide, "
                 f"slot: [192], identity: 03020142-0504-0706-{TAIL}03, disks: [unknown, unknown], "
                 "import: [/i/wiki.vmdk, /i/wiki_1.vmdk]", ["nvme becomes SATA"]),
    "sata.vmx": (f"memory: 4096, cpus: 2, bridge: {LAN}, mac: ['00:50:56:9a:00:04'], nic: e1000e, "
                 f"disk: ide, clock: localtime, identity: 03020142-0504-0706-{TAIL}04, disks: [unknown], "
                 "import: [/i/files.vmdk]", ["activated again", "disk.enableuuid", "amount to copy is unknown"]),
    "fusion.vmx": ("memory: 3572, cpus: 2, bridge: [network=VMnet0, network=VMnet0], nic: rtl8139, "
                   "mac: ['00:0c:29:00:00:05', '00:0c:29:00:00:0f'], disk: ide, clock: localtime, disks: [unknown], "
                   f"identity: 03024d56-0504-0706-{TAIL}05, import: [/i/till.vmdk]",
                   ["was vlance", "buslogic becomes SATA", "sound"]),
    "old-uefi.vmx": (f"memory: 2048, cpus: 1, bridge: {LAN}, mac: ['00:0c:29:00:00:06'], nic: vmxnet3, slot: [192], "
                     f"disk: ide, firmware: uefi, identity: 564d0203-0405-0607-{TAIL}06, disks: [unknown], "
                     "import: [/i/Time sheets.vmdk]", ["pvscsi becomes SATA"]),
    "lsi-sas.vmx": (f"memory: 4096, cpus: 2, bridge: {LAN}, mac: ['00:0c:29:00:00:07'], nic: vmxnet3, "
                    f"disk: ide, firmware: secureboot, clock: localtime, identity: 03024d56-0504-0706-{TAIL}07, "
                    "disks: [unknown, unknown], import: [/i/dc.vmdk, /i/dc_1.vmdk]",
                    ["lsisas1068 becomes SATA", "names no boot disk", "setup.iso"]),
    "two-disks.ovf": ("memory: 2048, cpus: 1, bridge: network=bridged, nic: e1000e, disk: ide, clock: localtime, "
                      "disks: [40G, 1G], import: [/i/books-disk1.vmdk, /i/books-disk2.vmdk]",
                      ["up to 41.0 GiB: 7 min", "was e1000:", "serial0", "soundcard", "no MAC address", "by slot"]),
    "appliance.ovf": ("memory: 4096, cpus: 2, bridge: [network=Management, network=Workload], nic: vmxnet3, disk: ide, "
                      "slot: [160, 192], disks: [20G, 10G, 512M], import: [/i/proxy-disk1.vmdk]",
                      ["A load balancer", "also offers public", "Hard disk 2 has no image", "the properties"]),
    "vcloud.ovf": ("memory: 256, cpus: 1, bridge: network=Inside, mac: ['00:50:56:0e:00:0a'], nic: rtl8139, disk: ide, "
                   f"identity: 42010203-0405-0607-{TAIL}0a, disks: [8M, 4M], "
                   "import: [/i/tiny-disk1.vmdk, /i/tiny-disk2.vmdk]",
                   ["was pcnet32", "disk2.vmdk was on pvscsi", "GuestCustomizationSection", "up to 12 MiB"]),
    "hardened.vmx": ("memory: 4096, cpus: 2, bridge: network=Office, nic: vmxnet3, disk: pvscsi, disks: [unknown], "
                     "import: [/i/ledger.vmdk]", ["# ledger, from VMware"]),
    "virtualbox.ovf": ("memory: 2048, cpus: 2, bridge: [network=eno1, 'network=backend,link=down'], nic: e1000e, "
                       "mac: ['08:00:27:11:22:33', '08:00:27:aa:bb:cc'], disk: ide, firmware: uefi, disks: [8G], "
                       f"identity: 04030201-0605-0847-{TAIL}0b, import: [/i/wiki-disk001.vmdk]",
                       ["from VirtualBox", "Secure Boot", "serial numbers", "shared folder docs", "cc was virtio"]),
}


@pytest.mark.parametrize("name", sorted(file.name for file in SAMPLES.glob("*.*")))
def test_import_of_each_vmx_and_ovf_sample_gives_the_expected_definition_and_comments(name: str) -> None:
    values, comments = WANTED[name]
    found, text = read((SAMPLES / name).read_text())
    assert found == {**yaml.safe_load(f"{{{values}}}"), "vnc": "socket"}
    assert [comment for comment in comments if comment not in text] == []
    assert not re.search("Tr0ub4dor|pcibridge|sched|vmci|tools", text), "secrets and VMware's own settings"
