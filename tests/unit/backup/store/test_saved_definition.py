"""The definition in a backup. Anybody with access to the store may have written it."""

from __future__ import annotations

import re

import pytest
import yaml
from hypothesis import given, settings
from hypothesis import strategies as st

from kisscluster.backup.store.saved_definition import TAKEN, as_conf, definition, read
from kisscluster.base.exits import Exit, Failure
from tests.unit.backup.old_backup import OLD_DEFINITION

GIB = 1 << 30
TEXT = """\
# mail, as it was at 2026-11-30 02:00:00 +0100. To have it back: kc-restore(8)
node: node1
memory: 4G
cpus: 2
bridge: [br0, "br1"]  # the LAN, and the phones
mac:
  - "52:54:00:12:34:56"
  - 52:54:00:12:34:57
identity: 4dea22b3-1d52-48f3-a516-782e98ab3fa0
vnc: "127.0.0.1:1"
firmware: uefi
stop_timeout: 300
disks: [20G, 512M]
import: [/srv/backup/mail_2026-11-30_020000/disk0.qcow2, /srv/backup/mail_2026-11-30_020000/disk1.qcow2]
nvram: /srv/backup/mail_2026-11-30_020000/firmware.fd
"""
OTHERS = """\
extra: "-drive file=/\\u0064ev/sda"
was: web1
pool: /etc/cron.d
iso: /etc/shadow
backup: /etc
"""
PIECES = ["extra", "was", "pool", "iso", "import", "vnc", "node", "identity", "bridge", ":", ": ", "\n", "\n  ", "\r",
          "\u2028", "\x85", "\\n", "\\u0064", '"', "'", "'''", "[", "]", ",", "- ", "? ", "#", " ", "a",
          "{{ x }}", "/etc", "<<: *", "&a ", "!!python/object ", "=", ":1", "\x00"]


def test_restored_guest_definition_has_the_saved_settings_but_a_copy_gets_no_mac_or_identity() -> None:
    saved = read("mail.yml", "mail", TEXT)
    assert saved.when == "2026-11-30 02:00:00 +0100" and saved.identity == "4dea22b3-1d52-48f3-a516-782e98ab3fa0"
    assert saved.sizes == (20 * GIB, GIB // 2) and saved.planned.keys() == {0, 1, 100} and not saved.refused
    assert definition(saved, "/srv/it", "node2", ["node1", "node2"], False).splitlines() == [
        "# Made by kc-restore of /srv/it", "node: node1", "memory: 4096", "cpus: 2", "bridge: [br0, br1]",
        'mac: ["52:54:00:12:34:56", "52:54:00:12:34:57"]', "stop_timeout: 300", 'vnc: "127.0.0.1:1"',
        'identity: "4dea22b3-1d52-48f3-a516-782e98ab3fa0"', "firmware: uefi", "disks: [20G, 512M]"]
    second = definition(saved, "it", "new2", ["new1", "new2"], True)
    assert "node: new2\n" in second and "mac" not in second and "identity" not in second


@pytest.mark.parametrize("slots", ["[192]", "[192, 224]"])
def test_restored_guest_definition_keeps_the_vmware_disk_controller_nic_and_pci_slots(slots: str) -> None:
    lines = ["disk: pvscsi", "nic: vmxnet3", f"slot: {slots}"]
    saved = read("mail.yml", "mail", TEXT + "\n".join(lines))
    assert set(lines) < set(definition(saved, "it", "node1", ["node1", "node2"], True).splitlines())
    assert re.sub("[][]", "", lines[2]).replace(":", " =") in as_conf(saved, "node1").replace('"', "")


def test_restore_turns_saved_settings_that_name_host_files_or_other_guests_into_comments() -> None:
    saved = read("mail.yml", "mail", TEXT + OTHERS)
    assert saved.refused.keys() == {"extra", "was", "pool", "iso", "backup"}
    assert saved.values() == read("mail.yml", "mail", TEXT).values()
    assert "extra" not in as_conf(saved, "node1") and "was" not in as_conf(saved, "node1")
    made = definition(saved, "a\nwas: web1", "node1", ["node1", "node2"], False)
    mentions = [line for line in made.splitlines() if any(key in line for key in saved.refused)]
    assert len(mentions) == 7 and all(line.startswith("#") for line in mentions)


@pytest.mark.parametrize(("line", "taken"), [
    ("vnc: socket", True), ("vnc: '[::1]:5'", True),
    ("vnc: ':1'", False), ("vnc: 0.0.0.0:7", False), ("vnc: '[::]:7'", False), ("vnc: 192.0.2.1:7", False),
    ("vnc: 127.0.0.1:1,websocket=on", False), ("vnc: unix:/etc/x", False), ("vnc: unix:5", False),
])
def test_restore_keeps_a_saved_vnc_setting_only_for_a_local_display_without_options(line: str, taken: bool) -> None:
    saved = read("mail.yml", "mail", f"{line}\ndisks: [1M]")
    assert ("vnc" not in saved.refused) == taken
    assert saved.values()["vnc"] == (line[5:].strip("'") if taken else "socket")


@pytest.mark.parametrize("written", [
    "disks: [20G, 512M]", "disks: [ 20 GB,512MiB ]", 'disks: ["20G", \'512M\']', "disks:\n- 20G  # the system\n- 512M",
    "disks:\n  - 20G\n\n  - 512M\n", "disks: [20G,\n  512M]\r\n", "disks: [20G,\n512M\n]",
])
def test_disk_sizes_in_a_backups_guest_definition_are_read_from_inline_and_multi_line_yaml_lists(written: str) -> None:
    assert read("mail.yml", "mail", f"memory: 16\n{written}\ncpus: 1").sizes == (20 * GIB, GIB // 2)


@pytest.mark.parametrize(("line", "why"), [
    ("disks: 20", "key disks, value '20': expected a list of sizes"),
    ("disks: {size: 20G}", "key disks, value '{size: 20G}': expected a list of sizes"),
    ("# disks: [20G]", "key disks, missing: expected a list of sizes"),
    ('cpu: "\\ud800"', "key cpu"),
    ("memory: much", "key memory, value 'much': expected MiB"),
    ('memory: "16\\nextra = -S"', "key memory, value '16 extra = -S': expected MiB"),
    ("mac: ['a, b']", "key mac"), ("memory: 16\nmemory: 17", "key memory: expected it once"),
])
def test_invalid_value_in_a_backups_guest_definition_is_refused_and_its_key_is_named(line: str, why: str) -> None:
    text = line if "disks" in line else f"{line}\ndisks: [1M]"
    with pytest.raises(Failure) as found:
        read("mail.yml", "mail", text).values()
    assert found.value.status == Exit.CONFIG and str(found.value).startswith("mail.yml: ") and why in str(found.value)


@settings(derandomize=True, max_examples=300)
@given(st.lists(st.tuples(st.sampled_from(PIECES[:9]), st.lists(st.sampled_from(PIECES), max_size=6)), max_size=3))
def test_text_in_a_backups_guest_definition_cannot_inject_a_key_path_or_template_into_the_restored_one(
        lines: list[tuple[str, list[str]]]) -> None:
    """Whatever the backup holds, Ansible finds only known keys in the result, and none names a path."""
    text = "disks: [1M]\nmemory: 16\n" + "".join(f"{key}: {''.join(value)}\n" for key, value in lines)
    try:
        made = definition(read("mail.yml", "mail", text), text, "node1", ["node1", "node2"], False)
    except Failure as failure:
        assert failure.status == Exit.CONFIG and str(failure).startswith("mail.yml: ")
        return
    found = yaml.safe_load(made)
    assert found.keys() <= {*TAKEN, "disks"} and not {"/", "{{"} & {*str(found), *str(found).split()}


def test_guest_definition_in_a_backup_of_an_old_release_is_restored() -> None:
    old = read("mail.yml", "mail", OLD_DEFINITION)
    assert old.when == "2026-11-30 02:00:00 +0100"
    assert definition(old, "/srv/backup/mail", "node2", ["node1", "node2"], False).splitlines() == [
        "# Made by kc-restore of /srv/backup/mail", "node: node1", "memory: 2048", 'mac: ["52:54:00:12:34:56"]',
        'identity: "4dea22b3-1d52-48f3-a516-782e98ab3fa0"', "firmware: uefi", "disks: [20G, 512M]"]
    second = definition(old, "it", "new2", ["new1", "new2"], True)
    assert second == "# Made by kc-restore of it\nnode: new2\nmemory: 2048\nfirmware: uefi\ndisks: [20G, 512M]\n"
