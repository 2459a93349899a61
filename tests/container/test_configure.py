"""kc-configure with Ansible's defaults: its output, and what it refuses before it writes anything."""

from __future__ import annotations

import re

import pytest

from kisscluster.base import config
from kisscluster.configure.decide.definitions import OWN_KEYS
from kisscluster.hypervisor.hardware import identity
from tests.container.definitions import DEFAULTS, DEFINITIONS, configure
from tests.container.preparation import set_up_ssh
from tests.lab import container_root
from tests.lab.container import DISK_MEBIBYTES, ContainerPair
from tests.lab.pair import NODES, VMS

pytestmark = pytest.mark.hours

WEB1, MAC = identity("web1"), config.derived_mac("web1", 0)
# For each key: wrong values as they stand in a file, and a part of the error message
WRONG: dict[str, list[tuple[str, str]]] = {
    "node": [("node3", "node1 or node2")],
    "memory": [("15", "at least 16"), ("4 apples", "at least 16")],
    "cpus": [("0", "from 1 to 1024")],
    "bridge": [("br7", "a bridge of node"), ("lo", "a bridge of node"), ("[br0, 'br 1']", "names of bridges")],
    "mac": [("'01:00:5e:00:00:01'", "unicast"), (f"'{MAC}'", "not that of web1")],
    "order": [("first", "from 0 to 1000000")],
    "stop_timeout": [("0", "from 1 to 86400")],
    "disk": [("sata", "scsi, virtio, ide or pvscsi")],
    "accel": [("xen", "kvm or tcg")],
    "vnc": [("'5901'", "socket, or an address"), ("localhost", "socket, or an address")],
    "clock": [("local", "utc or localtime")],
    "extra": [("-smbios type=1,serial=Bob's", "as typed in a shell")],
    "watchdog": [("i6300esb", "no or yes")],
    "identity": [("a b", "a UUID"), (WEB1, "not that of web1")],
    "nic": [("e1000", "virtio, e1000e, rtl8139 or vmxnet3")],
    "slot": [("[0]", "a different slot number")],
    "hardware": [("13", "a number from 1 to 12")],
    "cpu": [("EPYC", "x86-64-v3")],
    "firmware": [("efi", "bios, uefi or secureboot")],
    "tpm": [("2.0", "no or yes")],
    "backup": [("srv/backup", "a folder such as /srv/backup")],
    "backup_at": [("'25:00'", "times of day")],
    "backups": [("0", "a number from 1")],
    "backup_keep": [("[8 fortnights]", "numbers of days, weeks, months or years")],
    "backup_skip": [("[3]", "it has no disk 3"), ("[0]", "leaves out every disk")],
    "freeze": [("never", "yes or no")],
    "state": [("gone", "present or absent")],
    "disks": [("[20]", "a list of sizes"), ("[900T]", "MiB in total")],
    "pool": [("vg7", "no volume group vg7"), ("/srv/none", "no directory /srv/none"), ("a b", "a volume group")],
    "import": [("disk.img", "absolute path"), ("/root/none.img", "no such file on node1")],
    "nvram": [("/root/none.fd", "only with import")],
    "tpm_state": [("/root/none.state", "only with import")],
    "iso": [("cd.iso", "absolute path"), ("/root/none.iso", "no such file on node1")],
    "remove_disks": [("'no'", "true or false"), ("true", "only with state: absent")],
    "was": [("web7", "no guest of that name is known")],
}


@pytest.fixture
def pair(cluster: ContainerPair) -> ContainerPair:
    """Both guests are known to kc-configure."""
    if cluster.run("node1", f"test -e {DEFINITIONS}/.git", check=False).returncode:
        set_up_ssh(cluster)
        cluster.write("node1", f"{DEFINITIONS}/defaults.yml", f"{DEFAULTS}disks: [{DISK_MEBIBYTES - 1}M]\n")
        for vm, settings in VMS.items():
            define(cluster, vm, f"node: {settings.home}\n")
        configure(cluster, "node1")
    return cluster


def define(pair: ContainerPair, vm: str, text: str) -> None:
    pair.write("node1", f"{DEFINITIONS}/vm/{vm}.yml", text)


def written_state(pair: ContainerPair) -> list[str]:
    """All that kc-configure writes on both nodes, without the definitions themselves."""
    command = (f"cd {DEFINITIONS} && git log --format=%H && cksum numbers.yml; ls -s {container_root.DISKS}"
            " /var/lib/kisscluster; cksum /etc/kisscluster/*.conf /etc/kisscluster/vm/* /etc/drbd.d/*;"
            " drbdadm sh-resources; sed 's/ .*//' $KC_PROC_DRBD")
    return [pair.run(node, command).stdout for node in NODES]


def test_configure_prints_one_line_for_each_changed_guest_and_does_not_expand_jinja_in_values(
        pair: ContainerPair) -> None:
    """Ansible must not take a user's text for a template."""
    define(pair, "web1", "node: node1\nmemory: 64\n")
    define(pair, "erp", "node: node1\nextra: -smbios 'type=1,serial={{ 1/0 }}{% x'\n")
    output = pair.run("node1", "script -qec 'kc-configure >/dev/null' /dev/null </dev/null", timeout=600).stdout
    assert [line for line in output.splitlines() if line.strip() and not re.match(r"\[\d+:\d\d\] ", line)] == [
        "erp: created, runs on node1", "web1: memory 32M -> 64M (waiting for the next start: memory)"]
    assert re.search(r"\d\] [a-z ]+ of erp", output), "the progress line names the steps"
    assert "serial={{ 1/0 }}{% x" in pair.read("node2", "/etc/kisscluster/vm/erp.conf")
    define(pair, "erp", "node: node1\nclock: '{{ 1/0 }}'\n")
    assert pair.run("node1", "kc-configure", timeout=600, check=False).stderr == (
        "kc-configure: vm/erp.yml: key clock, value '{{ 1/0 }}': expected utc or localtime\n")
    pair.run("node1", f"git -C {DEFINITIONS} checkout vm/erp.yml")


def test_configure_prints_no_progress_into_a_pipe(pair: ContainerPair) -> None:
    define(pair, "web2", f"node: {VMS['web2'].home}\nmemory: 48\n")
    assert pair.run("node1", "kc-configure web2", timeout=600).stderr == (
        "web2: memory 32M -> 48M (waiting for the next start: memory)\n")


IMAGE = "yes IMAGE | head -c 1M > /srv/image.raw"
IMPORT = "node: {}\ndisks: [1M]\nimport: {{file: /srv/image.raw, format: raw}}\n"


def test_no_guest_starts_on_an_empty_disk_if_its_import_cannot_be_recorded(pair: ContainerPair) -> None:
    state = "/var/lib/kisscluster"
    pair.run("node2", f"{IMAGE} && mount --bind {state} {state} && mount -o remount,bind,ro {state}")
    define(pair, "empty", IMPORT.format("node2"))
    assert "vm/empty.yml: node2: " in pair.run("node1", "kc-configure empty", timeout=600, check=False).stderr
    pair.run("node2", f"umount {state}")
    configure(pair, "node1", "empty")
    for node in NODES:
        pair.run(node, f"{IMAGE} && cmp -n 1M /srv/image.raw {container_root.DISKS}/empty")


def test_size_in_the_place_of_a_removed_disk_is_refused_until_its_old_volume_is_deleted(pair: ContainerPair) -> None:
    old = f"{container_root.DISKS}/mail.1"
    define(pair, "mail", "node: node1\ndisks: [1M, 1M]\n")
    configure(pair, "node1", "mail")
    pair.run("node1", "kc-vm-stop --now mail")
    define(pair, "mail", "node: node1\ndisks: [1M, absent]\n")
    assert "disk 1 removed" in configure(pair, "node1", "mail")
    define(pair, "mail", "node: node1\ndisks: [1M, 1M]\n")
    assert "its volume still has the old data" in configure(pair, "node1", "mail", expect=1)
    for node in NODES:
        pair.run(node, f"rm {old}")
    assert "new empty disk 1" in configure(pair, "node1", "mail")
    define(pair, "mail", "node: node1\ndisks: [3M, 1M]\n")
    assert "disk 0 grown to 3M" in configure(pair, "node1", "mail")
    define(pair, "mail", "state: absent\nremove_disks: true\n")
    configure(pair, "node1", "mail")


ENDLESS_COPY = """#!/bin/sh
test "$1" = convert && echo $$ > /run/copying && exec sleep 600
exec /usr/bin/qemu-img "$@"
"""
# A shell would start it with SIGINT ignored
AT_A_TERMINAL = "systemd-run --unit=typed -p StandardError=file:/run/typed -p KillMode=process kc-configure cut"


@pytest.mark.rare
def test_ctrl_c_during_an_import_prints_one_line_and_leaves_no_disk_primary(pair: ContainerPair) -> None:
    pair.run("node1", IMAGE)
    pair.write("node1", "/usr/local/bin/qemu-img", ENDLESS_COPY, mode=0o755)
    define(pair, "cut", IMPORT.format("node1"))
    pair.run("node1", AT_A_TERMINAL)
    pair.wait(lambda: not pair.run("node1", "test -s /run/copying", check=False).returncode, 300, "the copy runs")
    pair.run("node1", "kill -INT -$(systemctl show -P MainPID typed); rm /usr/local/bin/qemu-img")
    idle = "test ! -d /sys/fs/cgroup/system.slice/typed.service -a ! -d /proc/$(cat /run/copying)"
    pair.wait(lambda: not pair.run("node1", idle, check=False).returncode, 30, "no process is left")
    assert pair.read("node1", "/run/typed").splitlines()[1:] == ["kc-configure: interrupted"]
    assert pair.run("node1", "drbdadm role cut").stdout == "Secondary/Secondary\n"
    define(pair, "cut", "state: absent\nremove_disks: true\n")
    assert "/cut deleted" in configure(pair, "node1", "cut")


@pytest.mark.rare
def test_configure_check_reports_an_empty_guest_yml_file_and_more_than_500_guests(pair: ContainerPair) -> None:
    pair.run("node1", f"cd {DEFINITIONS} && mv defaults.yml /root && touch vm/blank.yml")
    lines = pair.run("node1", "kc-configure --check blank", timeout=600, check=False).stderr.splitlines()
    pair.run("node1", f"cd {DEFINITIONS} && mv /root/defaults.yml . && rm vm/blank.yml")
    assert lines == ["kc-configure: vm/blank.yml: keys node, memory, cpus, bridge, disks: missing"]
    pair.run("node1", f"for n in $(seq 501); do echo 'node: node1' > {DEFINITIONS}/vm/many$n.yml; done")
    done = pair.run("node1", "kc-configure --check many1", timeout=600, check=False)
    pair.run("node1", f"rm {DEFINITIONS}/vm/many*")
    assert done.returncode == 1 and done.stderr.endswith("expected at most 500 guests\n")


@pytest.mark.rare
def test_wrong_value_of_any_key_is_refused_before_anything_is_written(pair: ContainerPair) -> None:
    """All wrong files exist at once. Each run's reported files are removed, until none is left."""
    assert set(WRONG) == {*config.VM, *OWN_KEYS}, "a key that is new needs a value that is wrong"
    files = {f"{key}-{number}": (key, value, expected)
             for key, values in WRONG.items() for number, (value, expected) in enumerate(values)}
    before = written_state(pair)
    for name, (key, value, _) in files.items():
        define(pair, name, "".join(f"{left}: {right}\n" for left, right in {"node": "node1", key: value}.items()))
    for _ in range(4):
        output = configure(pair, "node1", expect=1)
        for name, (key, _, expected) in list(files.items()):
            if found := re.search(rf"^.*vm/{name}\.yml: key {key}, value .*$", output, re.M):
                assert expected in found[0], found[0]
                pair.run("node1", f"rm {DEFINITIONS}/vm/{name}.yml")
                del files[name]
        if not files:
            break
    assert not files and written_state(pair) == before


@pytest.mark.rare
def test_rename_is_refused_if_the_old_name_is_not_given_or_the_guest_runs(pair: ContainerPair) -> None:
    """Otherwise it would become a new guest with empty disks."""
    before = written_state(pair)
    pair.run("node1", f"cd {DEFINITIONS} && mv vm/web1.yml vm/shop.yml")
    assert "vm/shop.yml: key was, missing: web1 has the same settings" in configure(pair, "node1", expect=1)
    define(pair, "shop", "node: node1\nidentity: web1\ncpus: 2\n")
    output = configure(pair, "node1", expect=1)
    assert "key identity, value 'web1'" in output and "if you renamed it, add this to its new file: was: web1" in output
    define(pair, "shop", "node: node1\nwas: web1\n")
    assert "key was, value 'web1': web1 runs on node1, and must be stopped" in configure(pair, "node1", expect=1)
    assert written_state(pair) == before
    pair.run("node1", f"cd {DEFINITIONS} && rm vm/shop.yml && git checkout vm/web1.yml")


@pytest.mark.rare
def test_invalid_yml_file_of_one_guest_does_not_keep_others_from_being_configured(pair: ContainerPair) -> None:
    """It reaches the peer only once it is corrected. Names on the command line limit the run to those guests."""
    define(pair, "bad", "node: node1\nclock: local\n")
    assert len(configure(pair, "node1", expect=1).splitlines()) == 2, "the result, and the error"
    define(pair, "good", "node: node1\n")
    define(pair, "later", "node: node1\n")
    pair.run("node1", f"git -C {DEFINITIONS} add vm/bad.yml")
    before = written_state(pair)
    wrong = "kc-configure: vm/bad.yml: key clock, value 'local': expected utc or localtime"
    assert configure(pair, "node1", "--check", expect=1).splitlines()[-1] == wrong and written_state(pair) == before
    assert configure(pair, "node1", "good", "bad", expect=1).splitlines()[-1] == wrong
    each = f"for vm in bad good later; do ls $vm.conf {DEFINITIONS}/vm/$vm.yml; done"
    there = f"cd /etc/kisscluster/vm; {each} 2>/dev/null || true"
    assert pair.run("node2", there).stdout.split() == [f"{DEFINITIONS}/vm/good.yml", "good.conf"]
    define(pair, "bad", "node: node1\nclock: localtime\nextra: |-\n  -smbios\n  'type=1,serial=a \"b\"'\n")
    configure(pair, "node1")
    assert not [node for node in NODES if "differ" in pair.run(node, "kc-status", check=False).stdout]
    assert len(pair.run("node2", there).stdout.split()) == 6
    pair.run("node1", f"git -C {DEFINITIONS} diff --quiet HEAD")
    bad = pair.run("node2", "drbdadm dstate bad && cat /etc/kisscluster/vm/bad.conf").stdout
    assert 'serial=a "b"' in bad and "clock = localtime" in bad


BAD_DISK = """#!/bin/sh
test "$1" = convert && echo "qemu-img: error while reading: Input/output error" >&2 && exit 1
exec /usr/bin/qemu-img "$@"
"""


@pytest.mark.rare
def test_failed_import_does_not_block_other_guests(pair: ContainerPair) -> None:
    """The guest does not start before its disk is complete. Both nodes have its definition, so either can finish it."""
    image, program = "/root/amiss.qcow2", "/usr/local/bin/qemu-img"
    pair.run("node2", f"qemu-img create -q -f qcow2 {image} 1M")
    pair.write("node2", program, BAD_DISK, mode=0o755)
    define(pair, "amiss", f"node: node2\nimport: {image}\n")
    define(pair, "behind", "node: node1\n")
    last = configure(pair, "node1", expect=1).splitlines()[-1]
    assert last.startswith("kc-configure: vm/amiss.yml: node2: ") and "Input/output error" in last, last
    command = "cd /etc/kisscluster/vm; ls amiss.conf behind.conf 2>/dev/null; drbdadm role amiss"
    assert [pair.run(node, command).stdout.split() for node in NODES] == [["behind.conf", "Secondary/Secondary"]] * 2
    pair.run("node2", f"rm {program}")
    configure(pair, "node2")
    for node in NODES:
        pair.run(node, f"test -e /etc/kisscluster/vm/amiss.conf && git -C {DEFINITIONS} diff --quiet HEAD")


@pytest.mark.rare
def test_configure_changes_existing_guests_but_postpones_new_ones_while_the_peer_is_off(pair: ContainerPair) -> None:
    """A wrong definition is still reported."""
    pair.power_off("node2")
    pair.wait(lambda: "alive" not in pair.run("node1", "kc-status", check=False).stdout.splitlines()[0], 10, "dead")
    define(pair, "web1", "node: node1\norder: 7\n")
    define(pair, "waits", "node: node1\n")
    define(pair, "wrong", "node: node1\ndisks: [unknown]\n")
    output = configure(pair, "node1", expect=1)
    assert "waits: only node1 is reachable" in output
    assert "vm/wrong.yml: key disks, value ['unknown']" in output.splitlines()[-1]
    pair.run("node1", "cd /etc/kisscluster/vm && grep 'order = 7' web1.conf && ! ls waits.conf")
    pair.run("node1", f"rm {DEFINITIONS}/vm/wrong.yml")
    pair.power_on("node2")
    back = "grep -q storage=up /run/kisscluster/links && ssh -o BatchMode=yes 10.0.0.2 true"
    pair.wait(lambda: pair.run("node1", back, check=False).returncode == 0, 30, "node2 is back")
    configure(pair, "node1")
    pair.run("node2", "cd /etc/kisscluster/vm && grep 'order = 7' web1.conf && ls waits.conf")


# Hand-written resources: one has external meta-data, and one uses a whole partition
RESOURCE = """resource {vm} {{
  protocol C;
  disk {{ {more}fencing resource-and-stonith; on-io-error detach; }}
  volume 0 {{ device minor {minor}; disk {disk}; meta-disk {meta}; }}
  on node1 {{ address 10.0.0.1:{port}; }}
  on node2 {{ address 10.0.0.2:{port}; }}
}}
"""
HAND_MADE = {
    "db": {"minor": 30, "port": 7830, "disk": "/dev/vg0/db", "meta": "/dev/vg0/db-meta", "more": "al-extents 257; "},
    "files": {"minor": 31, "port": 7831, "disk": "/dev/sdb1", "meta": "internal", "more": ""},
}


@pytest.fixture
def by_hand(pair: ContainerPair) -> ContainerPair:
    """Two guests' disks are mirrored, and have no definition yet."""
    for vm, keys in HAND_MADE.items():
        for node in NODES:
            pair.run(node, f"mkdir -p /dev/vg0 && truncate -s 4M {keys['disk']} && truncate -s 1M /dev/vg0/db-meta")
            pair.write(node, f"/etc/drbd.d/{vm}.res", RESOURCE.format(vm=vm, **keys))
            pair.run(node, f"drbdadm create-md --force {vm}/0 && drbdadm adjust {vm}")
        pair.wait(lambda vm=vm: "Connected" in pair.run("node1", f"drbdadm cstate {vm}").stdout, 10, "connected")
        pair.run("node1", f"drbdadm new-current-uuid --clear-bitmap {vm}/0")
    return pair


def test_hand_written_drbd_resources_are_adopted_unchanged(by_hand: ContainerPair) -> None:
    pair, command = by_hand, "cksum /etc/drbd.d/*.res; drbdadm dstate db files"
    before = [pair.run(node, command).stdout for node in NODES]
    for vm in HAND_MADE:
        define(pair, vm, "node: node1\ndisks: [4M]\n")
    configure(pair, "node1")
    for vm in HAND_MADE:
        pair.run("node2", f"test -e /etc/kisscluster/vm/{vm}.conf")
    for change, expected in {
        "disks: [5M]": "expected at most the 4 MiB of /dev/vg0/db",
        "disks: [4M, 1M]": "/etc/drbd.d/db.res has settings that kc-configure does not know"
                           " (disk al-extents 257; meta-disk",
        "disks: [4M]\nfirmware: uefi": "key firmware, value 'uefi': /etc/drbd.d/db.res has settings",
    }.items():
        define(pair, "db", f"node: node1\n{change}\n")
        assert expected in configure(pair, "node1", expect=1)
    assert [pair.run(node, command).stdout for node in NODES] == before
