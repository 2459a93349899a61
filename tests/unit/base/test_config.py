"""The keys of the configuration. Each error is one line with file, section, key, value and what was expected."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from kisscluster.base.config import derived_mac, digest, load_vm, load_vms
from kisscluster.base.exits import Failure
from kisscluster.hypervisor.hardware import identity
from tests.unit.base.config_files import GOOD, VM, error_text, load_text

LIB = Path(__file__).parents[3] / "lib"


@pytest.mark.parametrize("line", [
    "from kisscluster.cluster.commands import kc_failover, kc_vm_start",
    "from kisscluster.monitoring.status import kc_status"])
def test_failover_vm_start_and_status_import_no_slow_python_modules(line: str) -> None:
    """Imports take most of a short command's time, and a failover waits for five commands in a row."""
    code = f"import sys; {line}; print(*sys.modules)"
    done = subprocess.run([sys.executable, "-S", "-c", code], env={"PYTHONPATH": str(LIB)}, capture_output=True,
                          text=True, check=True)
    assert "kisscluster.base.config" in done.stdout.split()
    assert not {"configobj", "inspect", "subprocess", "hashlib", "glob"} & set(done.stdout.split())


def test_minimal_kisscluster_conf_gets_the_defaults_and_identifies_this_node(tmp_path: Path) -> None:
    found = load_text(tmp_path)
    assert (found.port, found.interval, found.deadtime, found.settle) == (5324, 0.5, 3.0, 30)
    assert (found.failback, found.failback_after) == ("migrate", 600)
    assert (found.me.name, found.peer.name, found.second) == ("node1", "node2", False)
    assert found.me.fence == "ipmi -o off, node1"


@pytest.mark.parametrize(("old", "new", "named"), [
    ("cluster = demo\n", "", ["key cluster", "missing"]),
    ("cluster = demo", "cluster = a b", ["key cluster", "'a b'"]),
    ("ping = 192.0.2.1", "ping = switch", ["key ping", "'switch'", "IPv4"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.11", ["key production", "not that of ping"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\ndeadtime = 1", ["key deadtime", "four intervals"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\ndeadtime = soon", ["key deadtime", "'soon'", "seconds from 1 to 60"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\ndeadtime = nan", ["key deadtime", "'nan'", "seconds from 1 to 60"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nsettle = -inf", ["key settle", "'-inf'", "seconds from 0"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nport = 70000", ["key port", "'70000'", "65535"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nfailback = never", ["key failback", "'never'", "manual"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nPing = 192.0.2.1", ["key Ping", "no such key"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nping = 192.0.2.9", ["key ping is repeated"]),
    ("ping = 192.0.2.1", "ping 192.0.2.1", ["nvalid line"]),
    ("storage = 10.0.0.2", "storage = 10.0.0.1", ["section nodes/node2", "key storage", "node1's storage"]),
    ("storage = 10.0.0.2", "storage = 10.0.0.256", ["section nodes/node2", "key storage", "'10.0.0.256'"]),
    ("storage = 10.0.0.2", "storage = 127.0.0.1", ["section nodes/node2", "key storage"]),
    ("storage = 10.0.0.2", "storage = 10.0.0.2\n[[node3]]\nproduction=192.0.2.13\nstorage=10.0.0.3", ["exactly two"]),
    ("[nodes]", "[nodes]\n[others]", ["section nodes has no node: expected exactly two nodes", "[[HOSTNAME]]"]),
    ("[[node2]]", "[[node_2]]", ["section nodes", "'node_2'", "host name"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nbackup = srv", ["key backup,", "'srv'", "a folder such as /srv/backup"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nbackup = -oProxyCommand=x:/srv", ["key backup,", "a remote folder"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nbackup_at = 02:00, 2:0", ["key backup_at", "'2:0'", "as 02:00"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nbackup_at = 24:00", ["key backup_at", "'24:00'", "as 02:00"]),
    ("ping = 192.0.2.1", "ping = 192.0.2.1\nbackups = 0", ["key backups", "'0'", "from 1 to"]),
    ("[nodes]", "nodes = node1, node2\n[others]", ["section top, key nodes", "expected a [section]"]),
    ("[nodes]", "[nodes]\n  __many__ = x", ["section nodes, key __many__", "expected a [section]"]),
    ("[nodes]", "[nodes]\n  node3 = x", ["section nodes, key node3", "no such key"]),
    ("storage = 10.0.0.2", "storage = 10.0.0.2\nbackup = /srv", ["nodes/node2, key backup", "belong above [nodes]"]),
    ("[nodes]", "storage = 10.0.0.2\n[nodes]", ["section top, key storage", "expected it in another section"]),
    ("[nodes]\n", "[nodes]\n  [[__many__]]\n", ["section nodes"]),
    ("cluster = demo", "[cluster]", ["key cluster"]),
    ("[[node1]]", "[[node9]]", ["this host's name", "'node1'", "node9 or node2"]),
    ("    fence = \"ipmi -o off, node1\"", "    fence = ipmi, off", ["section nodes/node1", "key fence", "quote"]),
    ("    fence = \"ipmi -o off, node1\"", "    power_on = ipmi, on", ["key power_on, value not shown", "quote"]),
])
def test_error_in_kisscluster_conf_names_file_key_and_value(
        tmp_path: Path, old: str, new: str, named: list[str]) -> None:
    assert old in GOOD
    with pytest.raises(Failure) as raised:
        load_text(tmp_path, GOOD.replace(old, new, 1))
    for text in [str(tmp_path / "kisscluster.conf"), *named]:
        assert text in error_text(raised)


@pytest.mark.parametrize(("old", "new", "named"), [
    ("memory = 2048\n", "", ["key memory", "missing", "MiB"]),
    ("memory = 2048", "memory = lots", ["key memory", "'lots'"]),
    ("cpus = 2", "cpus = 0", ["key cpus", "'0'"]),
    ("node = node1", "node = node3", ["key node", "'node3'", "node1 or node2"]),
    ("bridge = br0", "bridge = br0\nmac = 03:00:00:00:00:01", ["key mac", "unicast"]),
    ("bridge = br0", "bridge = br0\nmac = 02:00:00:00:00:01, 02:00:00:00:00:02", ["key mac", "each bridge"]),
    ("node = node1", "node = Node1\nclock = x\nmac = 1", ["key node, value 'Node1'", "key clock", "key mac", "'x'"]),
    ("bridge = br0", "bridge = br0,\ndisk = floppy", ["key disk", "'floppy'", "scsi"]),
    ("bridge = br0", "bridge = br0\nstop_timeout = nan", ["key stop_timeout", "'nan'", "seconds from 1"]),
    ("bridge = br0", "bridge = br0\nextra = -smbios type=1;serial='Bob's PC'", ["key extra", "Bob's PC", "a shell"]),
    ("bridge = br0", "bridge = br0\nbackup = yes", ["key backup,", "'yes'", "a folder such as /srv/backup", "or no"]),
    ("bridge = br0", "bridge = br0\nbackup_at = noon", ["key backup_at", "'noon'", "as 02:00"]),
    ("bridge = br0", "bridge = br0\nbackup_keep = 12", ["key backup_keep", "'12'", "8 weeks, 12 months"]),
    ("bridge = br0", "bridge = br0\nbackup_keep = 1 week, 2 weeks", ["key backup_keep", "8 weeks, 12 months"]),
    ("bridge = br0", "bridge = br0\nbackup_skip = sdb", ["key backup_skip", "'sdb'", "counted from 0"]),
    ("bridge = br0", "bridge = br0\nbackup = restic:ssh:-oProxyCommand=x", ["key backup,", "directly after restic:"]),
    ("bridge = br0", "bridge = br0\nbackup = restic:pair", ["key backup,", "such as restic:/mnt/nas/pair"]),
    ("bridge = br0", "bridge = br0\nbackup = restic: /srv", ["key backup,", "directly after restic:"]),
    ("bridge = br0", "bridge = br0\nbackup = Restic:sftp:nas:pair", ["key backup,", "in lower case"]),
    ("bridge = br0", "bridge = br0\nbackup_keep = 8 weeks 12 months", ["key backup_keep,", "separated by commas"]),
    ("bridge = br0", "bridge = br0\nbackup_keep = 8w, 12m", ["key backup_keep, value '8w', '12m': "]),
    ("bridge = br0", "bridge = br0\nbackups = all", ["key backups", "'all'", "from 1 to"]),
    ("bridge = br0", "bridge = br0\nram = 5", ["key ram", "no such key"]),
    ("bridge = br0", "bridge = br0\n[disks]", ["section top, key disks"]),
])
def test_error_in_a_guest_file_names_file_key_and_value(tmp_path: Path, old: str, new: str, named: list[str]) -> None:
    found = load_text(tmp_path)
    (tmp_path / "vm/web1.conf").write_text(VM.replace(old, new, 1))
    with pytest.raises(Failure) as raised:
        load_vm(found, "web1")
    for text in [str(tmp_path / "vm/web1.conf"), *named]:
        assert text in error_text(raised)


def test_backup_keys_are_read_and_need_no_restart_of_the_guest(tmp_path: Path) -> None:
    found = load_text(tmp_path, GOOD.replace("ping =", "backup = nas:/srv\nbackup_at = 01:00, 13:00\nping =", 1))
    assert (found.backup, found.backup_at, found.backups) == ("nas:/srv", ("01:00", "13:00"), 14)
    (tmp_path / "vm/web1.conf").write_text(VM)
    before = load_vm(found, "web1")
    assert (before.backup, before.backup_at, before.backups) == ("", (), None)
    keys = "backup = /srv/it's here\nbackup_at = 22:00\nbackups = 3\nfreeze = no\n"
    (tmp_path / "vm/web1.conf").write_text(VM + keys)
    vm = load_vm(found, "web1")
    assert (before.freeze, vm.freeze) == ("yes", "no")
    assert (vm.backup, vm.backup_at, vm.backups) == ("/srv/it's here", ("22:00",), 3)
    assert vm.edition == before.edition


def test_guest_configuration_accepts_vmware_devices_and_pci_slots(tmp_path: Path) -> None:
    found, text = load_text(tmp_path), VM.replace("br0", "br0, br0, br1") + "disk = pvscsi\nnic = vmxnet3\n"
    (tmp_path / "vm/web1.conf").write_text(text)
    before = load_vm(found, "web1")
    (tmp_path / "vm/web1.conf").write_text(f"{text}slot = 192, 33, 1184\n")
    vm = load_vm(found, "web1")
    assert (vm.disk, vm.nic, vm.slot, before.slot) == ("pvscsi", "vmxnet3", (192, 33, 161), ())
    assert vm.edition != before.edition


@pytest.mark.parametrize(("lines", "named"), [
    *((f"slot = {slots}", "key slot") for slots in ("192", "1, 2, 3", "0, 1", "-1, 1", "a, 1", "5, 5", "161, 1184")),
    ("slot = 8192, 1", "key slot"), ("disk = pvscsi\nfirmware = uefi", "key disk, value 'pvscsi': expected scsi or"),
    ("disk = pvscsi\nfirmware = secureboot", "cannot boot from pvscsi")])
def test_invalid_vmware_devices_and_slots_are_refused(tmp_path: Path, lines: str, named: str) -> None:
    found = load_text(tmp_path)
    (tmp_path / "vm/web1.conf").write_text(f"{VM.replace('br0', 'br0, br1')}{lines}\n")
    vms, [line] = load_vms(found)
    assert not vms and named in line


@pytest.mark.parametrize("name", ["-web", "web 1", "100", "minor-1", "fence-web", "all", "home", "none", "hold",
                                  "a" * 49, "wéb"])
def test_invalid_and_reserved_guest_names_are_refused(tmp_path: Path, name: str) -> None:
    found = load_text(tmp_path)
    (tmp_path / f"vm/{name}.conf").write_text(VM)
    vms, lines = load_vms(found)
    assert not vms
    assert len(lines) == 1 and f"{name}.conf" in lines[0] and "another name" in lines[0]


def test_usual_guest_names_are_accepted_with_distinct_macs_and_a_renamed_guest_keeps_its_mac(tmp_path: Path) -> None:
    """Names of more than 15 characters get distinct identities too."""
    found = load_text(tmp_path)
    names = ["Web01", "a" * 48, "db.example.com", "nextcloud_production", "proxy", "web-01"]
    for name in names:
        (tmp_path / f"vm/{name}.conf").write_text(VM)
    (tmp_path / "vm/shop.conf").write_text(VM + "identity = mail\n")
    vms, lines = load_vms(found)
    assert not lines and [vm.name for vm in vms] == sorted([*names, "shop"])
    assert len({mac for vm in vms for mac in vm.mac}) == len({identity(vm.name) for vm in vms}) == len(vms)
    assert next(vm for vm in vms if vm.name == "shop").mac == (derived_mac("mail", 0),)
    (tmp_path / "vm/shop.conf").write_text(VM + "identity = ../mail\n")
    with pytest.raises(Failure, match="key identity, value '../mail': expected the guest's previous name"):
        load_vm(found, "shop")


def test_one_broken_guest_file_does_not_keep_the_others_from_loading(tmp_path: Path) -> None:
    found = load_text(tmp_path)
    (tmp_path / "vm/web1.conf").write_text(VM + "order = 60\n")
    (tmp_path / "vm/db.conf").write_text(VM)
    (tmp_path / "vm/bad.conf").write_text("node =")
    (tmp_path / "vm/web1.conf~").write_text("not read")
    vms, lines = load_vms(found)
    assert [vm.name for vm in vms] == ["db", "web1"]
    assert lines and all("bad.conf" in line for line in lines)


def test_original_guest_file_is_loaded_and_its_copy_with_the_same_mac_is_refused(
        tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """web1.conf was copied to bak-web1.conf. The guest that has a DRBD resource stays."""
    monkeypatch.setenv("KC_ROOT", str(tmp_path))
    (tmp_path / "etc/drbd.d").mkdir(parents=True)
    (tmp_path / "etc/drbd.d/web1.res").touch()
    found = load_text(tmp_path)
    for name in ("bak-web1", "web1"):
        (tmp_path / f"vm/{name}.conf").write_text(VM + "mac = 02:00:00:00:00:01\n")
    vms, lines = load_vms(found)
    assert [vm.name for vm in vms] == ["web1"] and "bak-web1.conf" in lines[0] and len(lines) == 1


def test_duplicate_mac_error_names_both_guests(tmp_path: Path) -> None:
    found = load_text(tmp_path)
    for name in ("web1", "web2"):
        (tmp_path / f"vm/{name}.conf").write_text(VM + "mac = 02:00:C0:FF:EE:04\n")
    vms, lines = load_vms(found)
    assert [vm.name for vm in vms] == ["web1"]
    assert len(lines) == 1 and "web2.conf" in lines[0] and "02:00:c0:ff:ee:04" in lines[0] and "web1" in lines[0]


def test_guest_without_the_key_hardware_gets_the_kisscluster_hardware_version_of_the_pair(tmp_path: Path) -> None:
    """If the pair has none either, the guest keeps its original hardware and edition."""
    found = load_text(tmp_path)
    (tmp_path / "vm/web1.conf").write_text(VM)
    (tmp_path / "vm/web2.conf").write_text(VM + "hardware = 3\n")
    old = load_vm(found, "web1")
    assert (old.hardware, old.edition, load_vm(found, "web2").hardware) == (1, "db6e114d", 3)
    found = load_text(tmp_path, f"hardware = 5\n{GOOD}")
    assert (load_vm(found, "web1").hardware, load_vm(found, "web2").hardware) == (5, 3)
    with pytest.raises(Failure, match="key hardware, value '13': expected a number from 1 to 12"):
        load_text(tmp_path, f"hardware = 13\n{GOOD}")


def test_mac_addresses_derived_from_the_guests_name_differ_for_each_card(tmp_path: Path) -> None:
    found = load_text(tmp_path)
    (tmp_path / "vm/web1.conf").write_text(VM.replace("br0", "br0, br1"))
    vm = load_vm(found, "web1")
    assert vm.bridge == ("br0", "br1")
    assert vm.mac == (derived_mac("web1", 0), derived_mac("web1", 1))
    assert len(set(vm.mac)) == 2 and all(mac.startswith("02:") for mac in vm.mac)


def test_checksum_of_the_configuration_changes_when_a_guest_file_is_added(tmp_path: Path) -> None:
    found = load_text(tmp_path)
    before = digest(found)
    (tmp_path / "vm/web1.conf").write_text(VM)
    assert digest(found) != before


def test_guest_file_whose_name_is_not_utf_8_is_reported(tmp_path: Path) -> None:
    found = load_text(tmp_path)
    before = digest(found)
    Path(os.fsdecode(os.fsencode(tmp_path / "vm") + b"/caf\xe9.conf")).write_text(VM)
    vms, lines = load_vms(found)
    assert digest(found) != before and not vms
    assert [line.encode("ascii", "replace") for line in lines] and "caf" in lines[0]
